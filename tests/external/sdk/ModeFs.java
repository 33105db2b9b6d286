// SPDX-License-Identifier: Apache-2.0
import java.net.URI;
import java.util.Arrays;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** For java.bats: prints what S3A shows above s3a://data/new/out, which has mode fs. Then it deletes its arguments in bulk. */
public final class ModeFs {
    public static void main(String[] args) throws Exception {
        Configuration conf = new Configuration();
        System.getProperties().forEach((name, value) -> conf.set((String) name, (String) value));
        FileSystem fs = FileSystem.get(URI.create("s3a://data"), conf);
        System.out.println("found " + fs.globStatus(new Path("/*/*/*"))[0].getPath());
        System.out.println("listed " + fs.listLocatedStatus(new Path("/new")).next().getPath());
        try {
            fs.delete(new Path("/new"), true);
        } catch (java.io.IOException e) {
            System.out.println(e.getMessage());
        }
        if (args.length > 0) {
            Path[] paths = Arrays.stream(args).map(Path::new).toArray(Path[]::new);
            System.out.println("failed " + fs.createBulkDelete(new Path("s3a://data/")).bulkDelete(Arrays.asList(paths)));
        }
    }
}
