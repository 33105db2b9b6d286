// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.DelegateToFileSystem;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.util.ReflectionUtils;

/** Gives FileContext the file system of {@code fs.SCHEME.impl}: name this class in {@code fs.AbstractFileSystem.SCHEME.impl}. */
public class CachedAbstractFileSystem extends DelegateToFileSystem {
    /** Hadoop calls this. */
    public CachedAbstractFileSystem(URI uri, Configuration conf) throws IOException, URISyntaxException {
        super(uri, ReflectionUtils.newInstance(FileSystem.getFileSystemClass(uri.getScheme(), conf), conf), conf, uri.getScheme(), false);
    }
}
