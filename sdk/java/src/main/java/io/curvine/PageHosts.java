// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

import org.apache.hadoop.fs.BlockLocation;

/** The locations of the large files in one page of a listing. All are fetched when the first is needed. */
final class PageHosts {
    private final Namespace namespace;
    private final String path;
    private final byte[] after;
    private final byte[] last;
    /** By inode and size. Null until they are fetched. */
    private Map<List<Long>, Blocks> files;
    private Blocks current;

    PageHosts(Namespace namespace, String path, byte[] after, byte[] last) {
        this.namespace = namespace;
        this.path = path;
        this.after = after;
        this.last = last;
    }

    /** Null: the file has to be asked for by itself. */
    synchronized BlockLocation[] of(Attributes file) throws IOException {
        if (files == null) {
            files = new HashMap<>();
            namespace.listHosts(path, after, last, this);
        }
        Blocks blocks = files.get(Arrays.asList(file.inode, file.size));
        return blocks == null ? null : blocks.upTo(file.size);
    }

    /** native.c calls this, and then the next two as for Blocks. */
    void addFile(long inode, long size) {
        current = new Blocks(0);
        files.put(Arrays.asList(inode, size), current);
    }

    void addHost(byte[] host) {
        current.addHost(host);
    }

    void addBlock(long offset, long length) {
        current.addBlock(offset, length);
    }
}
