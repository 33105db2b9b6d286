// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.EnumSet;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.ContentSummary;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FSDataOutputStreamBuilder;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FileUtil;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.impl.OpenFileParameters;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.fs.s3a.S3AFileSystem;
import org.apache.hadoop.util.LambdaUtils;
import org.apache.hadoop.util.Progressable;

/**
 * S3A, with reads through the cache: name this class in {@code fs.s3a.impl}. It is a subclass because S3A's committers take no other
 * file system. docs/guides/unchanged.md is the manual.
 */
public class CachedS3AFileSystem extends S3AFileSystem {
    private Urls urls;

    /** Hadoop calls this, and then {@link #initialize}. */
    public CachedS3AFileSystem() {
    }

    @Override
    public void initialize(URI name, Configuration conf) throws IOException {
        super.initialize(name, conf);
        urls = new Urls(this, statistics, conf);
    }

    /** What this JVM has read by URLs with these settings. docs/guides/unchanged.md explains the numbers. */
    public Map<String, Long> getCounters() throws IOException {
        return urls.counters();
    }

    @Override
    public void close() throws IOException {
        try {
            super.close();
        } finally {
            if (urls != null) {
                urls.close();
            }
        }
    }

    @Override
    public FSDataInputStream open(Path path, int bufferSize) throws IOException {
        return urls.open(path, null, file -> super.open(file, bufferSize));
    }

    @Override
    public CompletableFuture<FSDataInputStream> openFileWithOptions(Path path, OpenFileParameters parameters) throws IOException {
        if (!urls.isAttached(path)) {
            return super.openFileWithOptions(path, parameters);
        }
        return LambdaUtils.eval(new CompletableFuture<>(),
                () -> urls.open(path, parameters.getStatus(), file -> super.open(file, parameters.getBufferSize())));
    }

    // ---- what mode fs takes from the connector ----

    /** The magic committer would find none of its uploads there, and commit nothing. */
    private CurvineFileSystem own(Path path) throws IOException {
        CurvineFileSystem own = urls.own(path);
        if (own != null && path.toString().contains("/__magic")) {
            throw new IOException(path + " is in an attachment in mode fs, where renames are atomic: set fs.s3a.committer.name=file");
        }
        return own;
    }

    @Override
    public boolean rename(Path source, Path target) throws IOException {
        FileSystem own = urls.ownOfBoth(source, target);
        return own == null ? super.rename(source, target) : own.rename(source, target);
    }

    @Override
    public FSDataOutputStreamBuilder<?, ?> createFile(Path path) {
        try {
            return urls.own(path) == null ? super.createFile(path) : createDataOutputStreamBuilder(this, path).create().overwrite(true);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    public FileStatus getFileStatus(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.getFileStatus(path) : own.getFileStatus(path);
    }

    @Override
    public FileStatus[] listStatus(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.listStatus(path) : own.listStatus(path);
    }

    @Override
    public RemoteIterator<FileStatus> listStatusIterator(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.listStatusIterator(path) : own.listStatusIterator(path);
    }

    @Override
    public RemoteIterator<LocatedFileStatus> listLocatedStatus(Path path, PathFilter filter) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.listLocatedStatus(path, filter) : own.listLocatedStatus(path, filter);
    }

    @Override
    public RemoteIterator<LocatedFileStatus> listFiles(Path path, boolean recursive) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.listFiles(path, recursive) : own.listFiles(path, recursive);
    }

    @Override
    public ContentSummary getContentSummary(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.getContentSummary(path) : own.getContentSummary(path);
    }

    @Override
    public FSDataOutputStream create(Path path, FsPermission permission, boolean overwrite, int bufferSize,
            short replication, long blockSize, Progressable progress) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.create(path, permission, overwrite, bufferSize, replication, blockSize, progress)
                : own.create(path, permission, overwrite, bufferSize, replication, blockSize, progress);
    }

    @Override
    public FSDataOutputStream createNonRecursive(Path path, FsPermission permission, EnumSet<CreateFlag> flags, int bufferSize,
            short replication, long blockSize, Progressable progress) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.createNonRecursive(path, permission, flags, bufferSize, replication, blockSize, progress)
                : own.createNonRecursive(path, permission, flags, bufferSize, replication, blockSize, progress);
    }

    @Override
    public FSDataOutputStream append(Path path, int bufferSize, Progressable progress) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.append(path, bufferSize, progress) : own.append(path, bufferSize, progress);
    }

    @Override
    public boolean mkdirs(Path path, FsPermission permission) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.mkdirs(path, permission) : own.mkdirs(path, permission);
    }

    @Override
    public boolean delete(Path path, boolean recursive) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.delete(path, recursive) : own.delete(path, recursive);
    }

    @Override
    public void copyFromLocalFile(boolean moves, boolean overwrite, Path source, Path path) throws IOException {
        if (own(path) == null) {
            super.copyFromLocalFile(moves, overwrite, source, path);
        } else {
            FileUtil.copy(getLocal(getConf()), source, this, path, moves, overwrite, getConf());
        }
    }

    @Override
    public boolean exists(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.exists(path) : own.exists(path);
    }

    @Override
    @SuppressWarnings("deprecation")
    public boolean isFile(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.isFile(path) : own.isFile(path);
    }

    @Override
    @SuppressWarnings("deprecation")
    public boolean isDirectory(Path path) throws IOException {
        CurvineFileSystem own = own(path);
        return own == null ? super.isDirectory(path) : own.isDirectory(path);
    }
}
