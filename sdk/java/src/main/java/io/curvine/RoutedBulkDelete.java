// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.util.AbstractMap;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;

import org.apache.hadoop.fs.BulkDelete;
import org.apache.hadoop.fs.BulkDeleteUtils;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** S3A's bulk delete, but the cluster removes what is attached in mode fs. */
final class RoutedBulkDelete implements BulkDelete {
    private final BulkDelete usual;
    private final Urls urls;

    private RoutedBulkDelete(BulkDelete usual, Urls urls) {
        this.usual = usual;
        this.urls = urls;
    }

    /** With this result type, the JVM verifies the caller without the interface, which Hadoop lacks before 3.4.1. */
    static BulkDelete around(BulkDelete usual, Urls urls) {
        return new RoutedBulkDelete(usual, urls);
    }

    @Override
    public int pageSize() {
        return usual.pageSize();
    }

    @Override
    public Path basePath() {
        return usual.basePath();
    }

    @Override
    public List<Map.Entry<Path, String>> bulkDelete(Collection<Path> paths) throws IOException {
        BulkDeleteUtils.validateBulkDeletePaths(paths, pageSize(), basePath());
        List<Map.Entry<Path, String>> failures = new ArrayList<>();
        List<Path> others = new ArrayList<>();
        for (Path path : paths) {
            try {
                FileSystem own = urls.own(path);
                if (own == null) {
                    others.add(path);
                } else {
                    own.delete(path, false);
                }
            } catch (IOException e) {
                failures.add(new AbstractMap.SimpleEntry<>(path, e.toString()));
            }
        }
        failures.addAll(usual.bulkDelete(others));
        return failures;
    }

    @Override
    public void close() throws IOException {
        usual.close();
    }
}
