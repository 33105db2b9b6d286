// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** An attachment in mode fs under the URLs of its store. */
final class AttachedFileSystem extends CurvineFileSystem {
    private final FileSystem store;
    /** The attachment's top in the store and in the cluster, without a final slash. */
    private final String prefix;
    private final String directory;

    AttachedFileSystem(FileSystem store, String prefix, String directory) {
        this.store = store;
        this.prefix = prefix;
        this.directory = directory;
    }

    @Override
    public Path makeQualified(Path path) {
        return store.makeQualified(path);
    }

    @Override
    String absolute(Path path) {
        String key = Urls.keyOf(makeQualified(path));
        if (!(key + "/").startsWith(prefix + "/")) {
            throw new IllegalArgumentException(path + " is not in the attachment :" + directory);
        }
        return directory + key.substring(prefix.length());
    }

    @Override
    Path shown(String path) {
        String key = prefix + path.substring(directory.length());
        return new Path(store.getUri().getScheme(), store.getUri().getAuthority(), key.isEmpty() ? "/" : key);
    }
}
