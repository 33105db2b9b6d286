// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.util.ArrayList;
import java.util.List;

import org.apache.hadoop.fs.BlockLocation;

/** Collects the locations of a range. They leave no gap, since input formats expect one for each offset: a hole has no hosts. */
final class Blocks {
    private final List<BlockLocation> locations = new ArrayList<>();
    private final List<String> hosts = new ArrayList<>();
    private long covered;

    Blocks(long start) {
        covered = start;
    }

    /** native.c calls this for each host of a block, then addBlock. */
    void addHost(byte[] host) {
        hosts.add(Native.text(host));
    }

    void addBlock(long offset, long length) {
        cover(offset);
        String[] names = hosts.toArray(new String[0]);
        locations.add(new BlockLocation(names, names, offset, length));
        hosts.clear();
        covered = offset + length;
    }

    BlockLocation[] upTo(long end) {
        cover(end);
        return locations.toArray(new BlockLocation[0]);
    }

    private void cover(long end) {
        if (covered < end) {
            locations.add(new BlockLocation(new String[0], new String[0], covered, end - covered));
        }
    }
}
