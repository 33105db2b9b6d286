// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.contract.AbstractFSContract;
import org.apache.hadoop.fs.contract.ContractOptions;

/** What Curvine promises, in the words of Hadoop's contract tests. */
final class CurvineContract extends AbstractFSContract implements ContractOptions {
    private static final String[] PROMISES = {
        IS_CASE_SENSITIVE, METADATA_UPDATED_ON_HSYNC, REJECTS_SEEK_PAST_EOF, RENAME_RETURNS_FALSE_IF_DEST_EXISTS,
        RENAME_RETURNS_FALSE_IF_SOURCE_MISSING, SUPPORTS_APPEND, SUPPORTS_ATOMIC_RENAME, SUPPORTS_BLOCK_LOCALITY,
        SUPPORTS_GETFILESTATUS, SUPPORTS_HFLUSH, SUPPORTS_HSYNC, SUPPORTS_POSITIONED_READABLE, SUPPORTS_SEEK, SUPPORTS_SETTIMES,
        SUPPORTS_STRICT_EXCEPTIONS, SUPPORTS_UNBUFFER, SUPPORTS_UNIX_PERMISSIONS, TEST_ROOT_TESTS_ENABLED,
        VECTOR_IO_EARLY_EOF_CHECK, VECTOR_IO_OVERLAPPING_RANGES,
    };

    CurvineContract(Configuration conf) {
        super(conf);
        for (String promise : PROMISES) {
            conf.setBoolean(FS_CONTRACT_KEY + promise, true);
        }
    }

    @Override
    public FileSystem getTestFileSystem() throws IOException {
        return FileSystem.get(Cluster.ROOT, Cluster.conf());
    }

    @Override
    public String getScheme() {
        return CurvineFileSystem.SCHEME;
    }

    @Override
    public Path getTestPath() {
        return new Path("cv:///contract");
    }
}
