// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

import org.apache.hadoop.io.IOUtils;

/** The cluster as one user sees it, by absolute paths. Methods that return an int return a code of {@link Errors}. */
final class Namespace {
    /** Other programs may create and remove a name between two steps of ours. */
    private static final int ATTEMPTS = 5;

    final Session session;
    final int[] caller;
    /** By the paths that they will get. Programs set attributes of a file that they have just created. */
    final Map<String, Draft> drafts = new ConcurrentHashMap<>();
    private volatile boolean closed;

    Namespace(Session session, int[] caller) {
        this.session = session;
        this.caller = caller;
    }

    static String parentOf(String path) {
        return path.substring(0, Math.max(1, path.lastIndexOf('/')));
    }

    static String childOf(String directory, String name) {
        return directory.endsWith("/") ? directory + name : directory + "/" + name;
    }

    /** True the first time. */
    synchronized boolean close() {
        boolean first = !closed;
        closed = true;
        return first;
    }

    private void checkOpen() throws IOException {
        if (closed) {
            throw new IOException("Filesystem closed");
        }
    }

    int run(Request request) throws IOException {
        checkOpen();
        return session.run(caller, request);
    }

    /** Runs a request on a name that must exist. */
    Request on(String verb, String path, Request request) throws IOException {
        Draft draft = drafts.get(path);
        boolean sets = request.op == Request.SETATTR || request.op == Request.SETXATTR;
        if (draft != null && sets) {
            draft.keepAttributes();
        }
        if (draft != null && (sets || request.op == Request.GETATTR && find(path) == null)) {
            request.inode = draft.inode;
        } else {
            request.path = Native.string(path);
            request.pathFlags = Request.FOLLOW;
        }
        Errors.checkFound(run(request), verb, path);
        return request;
    }

    Attributes stat(String path) throws IOException {
        return on("find", path, new Request(Request.GETATTR)).attributes;
    }

    /** Null if it is missing, or a symlink that leads nowhere. */
    Attributes find(String path) throws IOException {
        Request request = new Request(Request.GETATTR, path, Request.FOLLOW);
        int result = run(request);
        if (Errors.isMissing(result) || result == Errors.ELOOP) {
            return null;
        }
        Errors.check(result, "find", path);
        return request.attributes;
    }

    boolean isDirectory(String path) throws IOException {
        Attributes found = find(path);
        return found != null && found.isDirectory();
    }

    OpenFile fileOf(Request opened, String path) throws IOException {
        return new OpenFile(session, caller, opened, path);
    }

    private int mkdir(String path, int mode, int umask, int pathFlags) throws IOException {
        Request request = new Request(Request.MKDIR, path, pathFlags);
        request.mode = mode;
        request.umask = umask;
        int result = run(request);
        boolean mayExist = result == Errors.EEXIST || result == Errors.EBUSY
                || result < 0 && (result == Errors.EACCES || -Native.errnoOf(result) == Errors.EROFS);
        return mayExist && isDirectory(path) ? 0 : result;
    }

    /** The owner may always write in them, or the rest of the path could not be made. */
    int makeParents(String path, int mode, int umask) throws IOException {
        return mkdir(parentOf(path), mode | 0300, umask & ~0300, Request.PARENTS);
    }

    int mkdirs(String path, int mode, int umask) throws IOException {
        int result = mkdir(path, mode, umask, 0);
        for (int attempt = 0; result == Errors.ENOENT && attempt < ATTEMPTS; attempt++) {
            result = makeParents(path, mode, umask);
            result = result < 0 ? result : mkdir(path, mode, umask, 0);
        }
        return result;
    }

    /** Is this path, which need not exist, below cv mount --rw? */
    boolean isBucketFirst(String path) throws IOException {
        Attributes parent = find(parentOf(path));
        return parent == null ? path.lastIndexOf('/') > 0 && isBucketFirst(parentOf(path)) : parent.isBucketFirst();
    }

    /** The request has the mode and umask of the file. */
    Draft draft(String path, Request create, boolean overwrites, int parentsUmask) throws IOException {
        Attributes found = find(path);
        if (found != null && found.isDirectory()) {
            Errors.check(Errors.EISDIR, "create", path);
        }
        Errors.check(!overwrites && (found != null || drafts.containsKey(path)) ? Errors.EEXIST : 0, "create", path);
        Draft draft = new Draft(this, path, create, overwrites, parentsUmask);
        drafts.put(path, draft);
        return draft;
    }

    /** Gives the name to a new, empty file in one step. Whoever still reads or writes the old file does not meet the new one. */
    OpenFile replace(String path, int mode, int umask) throws IOException {
        Request create = new Request(Request.CREATE, path, Request.UNNAMED);
        create.flags = Request.O_WRONLY;
        create.mode = mode;
        create.umask = umask;
        Errors.check(run(create), "overwrite", path);
        OpenFile file = fileOf(create, path);
        try {
            file.run("overwrite", new Request(Request.PUBLISH, path, 0));
            return file;
        } catch (IOException e) {
            IOUtils.closeStream(file);
            throw e;
        }
    }

    /** A file that is being written needs its name before it can lose it. */
    private void publishDraft(String path) throws IOException {
        Draft draft = drafts.get(path);
        if (draft != null) {
            draft.publish();
        }
    }

    int rename(String from, String to, int flags) throws IOException {
        publishDraft(from);
        Request request = new Request(Request.RENAME, from, 0);
        request.path2 = Native.string(to);
        request.flags = flags;
        return run(request);
    }

    int remove(String path, boolean recursive) throws IOException {
        publishDraft(path);
        int result = run(new Request(Request.UNLINK, path, 0));
        if (result != Errors.EISDIR) {
            return result;
        }
        byte[] name = Native.string(path);
        return recursive ? session.call(cv -> Native.removeTree(cv, caller, name)) : run(new Request(Request.RMDIR, path, 0));
    }

    /** Files, directories and bytes. */
    long[] treeSize(String path) throws IOException {
        checkOpen();
        long[] sums = new long[3];
        byte[] name = Native.string(path);
        Errors.checkFound(session.call(cv -> Native.treeSize(cv, caller, name, sums)), "count", path);
        return sums;
    }

    void listHosts(String path, byte[] after, byte[] last, PageHosts page) throws IOException {
        checkOpen();
        byte[] name = Native.string(path);
        Errors.checkFound(session.call(cv -> Native.listHosts(cv, caller, name, after, last, page)), "locate", path);
    }
}
