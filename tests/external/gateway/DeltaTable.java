// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;

import io.delta.standalone.DeltaLog;
import io.delta.standalone.Operation;
import io.delta.standalone.actions.AddFile;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** Delta's Java library on the jar, for tables.py. Reads lines "add FILE" and "fetch DIRECTORY", and answers "ok" or the error. */
public class DeltaTable {
    private static final Path TABLE = new Path("cv:///data/table");

    private static void add(FileSystem fs, DeltaLog log, Path local) throws IOException {
        Path path = new Path(TABLE, local.getName());
        fs.copyFromLocalFile(local, path);
        AddFile file = AddFile.builder(local.getName(), Map.of(), fs.getFileStatus(path).getLen(), 0, true).build();
        log.startTransaction().commit(List.of(file), new Operation(Operation.Name.WRITE), "test");
    }

    private static void fetch(FileSystem fs, DeltaLog log, Path local) throws IOException {
        for (AddFile file : log.update().getAllFiles()) {
            fs.copyToLocalFile(false, new Path(TABLE, file.getPath()), new Path(local, file.getPath()), true);
        }
    }

    public static void main(String[] arguments) throws IOException {
        Configuration configuration = new Configuration();
        configuration.set("fs.AbstractFileSystem.cv.impl", "io.curvine.CurvineAbstractFileSystem");
        FileSystem fs = TABLE.getFileSystem(configuration);
        DeltaLog log = DeltaLog.forTable(configuration, TABLE);
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(words -> {
            try {
                if (words[0].equals("add")) {
                    add(fs, log, new Path(words[1]));
                } else {
                    fetch(fs, log, new Path(words[1]));
                }
                System.out.println("ok");
            } catch (Exception e) {
                System.out.println(e.toString().replace('\n', ' '));
            }
        });
    }
}
