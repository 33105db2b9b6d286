// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.util.NoSuchElementException;
import java.util.function.BiFunction;

import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.security.AccessControlException;

/** The entries of a directory in the order of their bytes, a page at a time. A file lists itself. Symlinks are followed. */
final class Listing implements RemoteIterator<FileStatus> {
    private static final int PAGE_ENTRIES = 1024;

    private final Namespace namespace;
    private final String path;
    private final BiFunction<String, Attributes, FileStatus> describe;
    private Attributes[] page = new Attributes[0];
    private PageHosts hosts;
    private int taken;
    private boolean isLastPage;
    private FileStatus next;

    Listing(Namespace namespace, String path, BiFunction<String, Attributes, FileStatus> describe) throws IOException {
        this.namespace = namespace;
        this.path = path;
        this.describe = describe;
        int result = readPage(null);
        if (result == Errors.ENOTDIR) {
            next = describe.apply(path, namespace.stat(path));
            isLastPage = true;
        } else {
            Errors.check(result, "list", path);
        }
    }

    private int readPage(byte[] after) throws IOException {
        Request request = new Request(Request.READDIR, path, Request.FOLLOW);
        request.name = after;
        request.max = PAGE_ENTRIES;
        request.flags = Request.WITH_ATTRIBUTES;
        int result = namespace.run(request);
        if (result >= 0) {
            page = request.entries;
            hosts = page.length == 0 ? null : new PageHosts(namespace, path, after, page[page.length - 1].name);
            taken = 0;
            isLastPage = request.end || page.length == 0;
        }
        return result;
    }

    /** status is what next() has just returned. */
    LocatedStatus locate(FileSystem owner, FileStatus status) {
        return new LocatedStatus(owner, status, hosts, hosts == null ? null : page[taken - 1]);
    }

    /** Null if it leads nowhere, or where this user may not go. */
    private Attributes follow(String symlink) throws IOException {
        try {
            return namespace.find(symlink);
        } catch (AccessControlException e) {
            return null;
        }
    }

    @Override
    public boolean hasNext() throws IOException {
        while (next == null) {
            if (taken < page.length) {
                Attributes entry = page[taken];
                String child = Namespace.childOf(path, Native.text(entry.name));
                Attributes found = entry.isSymlink() ? follow(child) : entry;
                next = found == null ? null : describe.apply(child, found);
                taken++;
            } else if (isLastPage) {
                return false;
            } else {
                Errors.checkFound(readPage(page[taken - 1].name), "list", path);
            }
        }
        return true;
    }

    @Override
    public FileStatus next() throws IOException {
        if (!hasNext()) {
            throw new NoSuchElementException("no more entries in " + path);
        }
        FileStatus status = next;
        next = null;
        return status;
    }
}
