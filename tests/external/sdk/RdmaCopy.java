// SPDX-License-Identifier: Apache-2.0
import java.io.File;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.util.Arrays;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** Writes a file and reads it back until the file "enough" exists. Then it needs the JVM's handlers of SIGSEGV and SIGTERM. */
public final class RdmaCopy {
    private static volatile int[] nothing;

    public static void main(String[] arguments) throws Exception {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> System.out.println("the hook ran")));
        byte[] content = Files.readAllBytes(new File(arguments[0]).toPath());
        Path path = new Path("cv:///copy");
        FileSystem fs = path.getFileSystem(new Configuration());
        while (!new File("enough").exists()) {
            try (OutputStream out = fs.create(path)) {
                out.write(content);
            }
            try (InputStream in = fs.open(path)) {
                if (!Arrays.equals(in.readAllBytes(), content)) {
                    throw new AssertionError("wrong bytes");
                }
            }
        }
        try {
            System.out.println(nothing.length);
        } catch (NullPointerException e) {
            System.out.println("the fault was caught");
        }
        Thread.sleep(Long.MAX_VALUE);
    }
}
