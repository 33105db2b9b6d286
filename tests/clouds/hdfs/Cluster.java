// SPDX-License-Identifier: Apache-2.0
// Hadoop's own two NameNodes and a DataNode, on loopback: Cluster DIR PORT PORT PORT PORT (HTTP and RPC of each NameNode).
// Prints "active N" whenever the NameNode that the file DIR/active names has taken over. The file /open/log stays open for
// writing, with more synced bytes than the NameNode knows of.
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.hdfs.MiniDFSCluster;
import org.apache.hadoop.hdfs.MiniDFSNNTopology;

public class Cluster {
    public static void main(String[] args) throws Exception {
        Configuration conf = new Configuration();
        conf.set("dfs.ls.limit", "3"); // listings come in batches
        conf.set("dfs.http.policy", "HTTP_AND_HTTPS"); // the keys are named in ssl-server.xml
        conf.set("dfs.namenode.https-address", "127.0.0.1:0");
        conf.set("dfs.datanode.https.address", "127.0.0.1:0");
        conf.set("dfs.datanode.hostname", "localhost");
        conf.set("dfs.replication", "1");
        conf.set("dfs.client.failover.sleep.base.millis", "10");
        conf.set("dfs.client.failover.proxy.provider.test", "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider");
        MiniDFSNNTopology.NSConf service = new MiniDFSNNTopology.NSConf("test");
        for (int i = 0; i < 2; i++)
            service.addNN(new MiniDFSNNTopology.NNConf("nn" + i)
                    .setHttpPort(Integer.parseInt(args[1 + i])).setIpcPort(Integer.parseInt(args[3 + i])));
        MiniDFSCluster cluster = new MiniDFSCluster.Builder(conf, Path.of(args[0], "data").toFile())
                .checkDataNodeHostConfig(true).nnTopology(new MiniDFSNNTopology().addNameservice(service)).build();
        System.out.println("tls " + cluster.getNameNode(0).getHttpsAddress().getPort());
        FSDataOutputStream log = null;
        for (String active = "";; Thread.sleep(100)) {
            String wanted = Files.readString(Path.of(args[0], "active")).trim();
            if (wanted.isEmpty() || wanted.equals(active))
                continue;
            active = wanted;
            cluster.transitionToStandby(1 - Integer.parseInt(active));
            cluster.transitionToActive(Integer.parseInt(active));
            cluster.triggerHeartbeats();
            if (log == null) {
                log = cluster.getFileSystem(0).create(new org.apache.hadoop.fs.Path("/open/log"));
                for (String word : new String[] {"first ", "second"}) {
                    log.writeBytes(word);
                    log.hsync();
                }
            }
            System.out.println("active " + active);
        }
    }
}
