// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/**
 * Counts the lines of the files in a directory, and writes the counts to a file.
 *
 * <pre>java -cp "curvine-hadoop-0.8.0.jar:$(hadoop classpath)" Lines.java cv:///data cv:///results/lines.txt</pre>
 */
public final class Lines {
    private Lines() {
    }

    public static void main(String[] args) throws IOException {
        Path input = new Path(args[0]);
        try (FileSystem fs = input.getFileSystem(new Configuration()); FSDataOutputStream out = fs.create(new Path(args[1]))) {
            for (FileStatus file : fs.listStatus(input)) {
                if (file.isFile()) {
                    String line = file.getPath().getName() + " " + count(fs, file.getPath()) + "\n";
                    out.write(line.getBytes(StandardCharsets.UTF_8));
                    System.out.print(line);
                }
            }
            out.hsync();
        }
    }

    private static long count(FileSystem fs, Path path) throws IOException {
        try (BufferedReader reader = new BufferedReader(new InputStreamReader(fs.open(path), StandardCharsets.UTF_8))) {
            return reader.lines().count();
        }
    }
}
