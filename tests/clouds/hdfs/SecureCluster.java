// SPDX-License-Identifier: Apache-2.0
// Two NameNodes and a DataNode with Kerberos and a KDC of their own, on loopback: SecureCluster TOKEN_MS PORT PORT PORT PORT
// (HTTP and RPC of each NameNode). Writes etl.keytab, and prints "kdc PORT". Then it follows the file "active", as Cluster.java does.
import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hdfs.MiniDFSCluster;
import org.apache.hadoop.hdfs.MiniDFSNNTopology;
import org.apache.hadoop.minikdc.MiniKdc;
import org.apache.hadoop.security.UserGroupInformation;

public class SecureCluster {
    public static void main(String[] args) throws Exception {
        var settings = MiniKdc.createConf();
        settings.setProperty(MiniKdc.MIN_TICKET_LIFETIME, "1");
        MiniKdc kdc = new MiniKdc(settings, new File(".").getAbsoluteFile());
        File keytab = new File("keytab").getAbsoluteFile();
        kdc.start();
        kdc.createPrincipal(keytab, "hdfs/localhost", "HTTP/localhost");
        kdc.createPrincipal(new File("etl.keytab"), "etl");
        System.out.println("kdc " + kdc.getPort());
        Configuration conf = new Configuration();
        for (String role : new String[] {"namenode", "datanode"}) {
            conf.set("dfs." + role + ".kerberos.principal", "hdfs/localhost@" + kdc.getRealm());
            conf.set("dfs." + role + ".keytab.file", keytab.getPath());
        }
        for (String web : new String[] {"dfs.web", "hadoop.http"}) {
            conf.set(web + ".authentication.kerberos.principal", "HTTP/localhost@" + kdc.getRealm());
            conf.set(web + ".authentication.kerberos.keytab", keytab.getPath());
        }
        conf.set("hadoop.http.authentication.type", "kerberos");
        conf.set("hadoop.security.authentication", "kerberos");
        conf.set("hadoop.proxyuser.etl.hosts", "*");
        conf.set("hadoop.proxyuser.etl.users", "guest");
        conf.set("dfs.block.access.token.enable", "true");
        conf.set("dfs.namenode.delegation.token.renew-interval", args[0]);
        conf.set("dfs.replication", "1");
        conf.set("dfs.client.failover.sleep.base.millis", "10");
        conf.set("dfs.client.failover.proxy.provider.test", "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider");
        conf.set("ignore.secure.ports.for.testing", "true");
        UserGroupInformation.setConfiguration(conf);
        MiniDFSNNTopology.NSConf service = new MiniDFSNNTopology.NSConf("test");
        for (int i = 0; i < 2; i++)
            service.addNN(new MiniDFSNNTopology.NNConf("nn" + i)
                    .setHttpPort(Integer.parseInt(args[1 + i])).setIpcPort(Integer.parseInt(args[3 + i])));
        MiniDFSCluster cluster = new MiniDFSCluster.Builder(conf, new File("data"))
                .nnTopology(new MiniDFSNNTopology().addNameservice(service)).build();
        for (String active = "";; Thread.sleep(100)) {
            String wanted = Files.readString(Path.of("active")).trim();
            if (wanted.isEmpty() || wanted.equals(active))
                continue;
            int node = Integer.parseInt(active = wanted);
            cluster.transitionToStandby(1 - node);
            cluster.transitionToActive(node);
            cluster.triggerHeartbeats();
            cluster.getFileSystem(node).setOwner(new org.apache.hadoop.fs.Path("/"), "etl", null);
            System.out.println("active " + active);
        }
    }
}
