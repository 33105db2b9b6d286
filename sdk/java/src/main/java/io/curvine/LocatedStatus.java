// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;

import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;

/** An entry of a listing with locations. Finding hosts takes requests, so only a large file does that, and only when it is asked. */
final class LocatedStatus extends LocatedFileStatus {
    private static final long serialVersionUID = 1;
    private static final long LARGE_BYTES = 16L << 20;

    /** Null when the locations are final. */
    private transient FileSystem owner;

    LocatedStatus(FileSystem owner, FileStatus status) {
        super(status, status.isFile() ? new Blocks(0).upTo(status.getLen()) : null);
        this.owner = status.getLen() >= LARGE_BYTES ? owner : null;
    }

    @Override
    public synchronized BlockLocation[] getBlockLocations() {
        FileSystem asked = owner;
        owner = null;
        try {
            if (asked != null) {
                setBlockLocations(asked.getFileBlockLocations(this, 0, getLen()));
            }
        } catch (IOException e) {
            // Hosts are only a hint. Whoever reads the file gets the error.
        }
        return super.getBlockLocations();
    }
}
