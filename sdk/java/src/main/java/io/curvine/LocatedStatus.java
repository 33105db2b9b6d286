// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;

import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;

/** An entry of a listing with locations. Only a large file has hosts, and finds them when it is asked. */
final class LocatedStatus extends LocatedFileStatus {
    private static final long serialVersionUID = 1;
    private static final long LARGE_BYTES = 16L << 20;

    /** Null when the locations are final. */
    private transient FileSystem owner;
    /** Null for a file that lists itself. */
    private final transient PageHosts page;
    private final transient Attributes entry;

    LocatedStatus(FileSystem owner, FileStatus status, PageHosts page, Attributes entry) {
        super(status, status.isFile() ? new Blocks(0).upTo(status.getLen()) : null);
        this.owner = status.getLen() >= LARGE_BYTES ? owner : null;
        this.page = page;
        this.entry = entry;
    }

    @Override
    public synchronized BlockLocation[] getBlockLocations() {
        FileSystem asked = owner;
        owner = null;
        try {
            if (asked != null) {
                BlockLocation[] listed = page == null ? null : page.of(entry);
                setBlockLocations(listed != null ? listed : asked.getFileBlockLocations(this, 0, getLen()));
            }
        } catch (IOException e) {
            // Hosts are only a hint. Whoever reads the file gets the error.
        }
        return super.getBlockLocations();
    }
}
