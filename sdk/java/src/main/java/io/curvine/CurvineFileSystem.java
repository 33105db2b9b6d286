// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.EnumSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.concurrent.TimeUnit;

import org.apache.hadoop.HadoopIllegalArgumentException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.CommonPathCapabilities;
import org.apache.hadoop.fs.ContentSummary;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsStatus;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.XAttrSetFlag;
import org.apache.hadoop.fs.permission.FsAction;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.util.Progressable;

/**
 * Curvine as a Hadoop file system: {@code cv:///path}, or {@code cv://CLUSTER/path}. It acts for the user who was Hadoop's current
 * one when it was initialized. Any thread may use it. docs/guides/hadoop.md is the manual.
 */
public class CurvineFileSystem extends FileSystem {
    /** The scheme of its URIs. */
    public static final String SCHEME = "cv";

    /** The largest blocks that a cluster makes, and those that it makes by default. */
    private static final long BLOCK_BYTES = 64L << 20;
    /** The masters store files up to this length themselves. */
    private static final long INLINE_BYTES = 4096;
    private static final String TRASH = ".Trash-";
    private static final long NS_PER_MS = 1_000_000;
    /** The fields of struct curvine_counters. */
    private static final String[] COUNTERS = {"read_bytes", "written_bytes", "missed_bytes", "network_bytes", "name_hits",
        "name_misses", "master_requests", "errors"};

    private final Users users = new Users();
    private URI uri;
    private Namespace namespace;
    private volatile Path workingDirectory;

    /** Hadoop calls this, and then {@link #initialize}. */
    public CurvineFileSystem() {
    }

    @Override
    public void initialize(URI name, Configuration conf) throws IOException {
        initialize(name, conf, null);
    }

    /** user: null for Hadoop's current one. */
    void initialize(URI name, Configuration conf, int[] user) throws IOException {
        super.initialize(name, conf);
        setConf(conf);
        uri = URI.create(name.getScheme() + "://" + (name.getRawAuthority() == null ? "/" : name.getRawAuthority()));
        workingDirectory = getHomeDirectory();
        Settings settings = new Settings(name, conf);
        Native.load();
        int[] caller = user == null ? Users.caller(settings.fallbackUser) : user;
        namespace = new Namespace(Session.of(settings), caller);
    }

    /** Also closes the output streams that are still open, and throws their errors. Input streams go on working. */
    @Override
    public void close() throws IOException {
        try {
            super.close();
        } finally {
            if (namespace != null && namespace.close()) {
                IOException failure = namespace.session.closeWriters(this);
                namespace.session.letGo();
                if (failure != null) {
                    throw failure;
                }
            }
        }
    }

    /** The totals of this file system's session, which those with the same settings share. client/curvine.h explains them. */
    public Map<String, Long> getCounters() throws IOException {
        long[] values = new long[COUNTERS.length];
        Errors.check(namespace.session.call(cv -> Native.counters(cv, values)), "count for", uri);
        return named(COUNTERS, values);
    }

    static Map<String, Long> named(String[] names, long[] values) {
        Map<String, Long> counters = new LinkedHashMap<>();
        for (int i = 0; i < values.length; i++) {
            counters.put(names[i], values[i]);
        }
        return counters;
    }

    @Override
    public String getScheme() {
        return SCHEME;
    }

    @Override
    public URI getUri() {
        return uri;
    }

    /** There are no delegation tokens. Hadoop would take the cluster's name for a host, and look it up. */
    @Override
    public String getCanonicalServiceName() {
        return null;
    }

    @Override
    public Path getWorkingDirectory() {
        return workingDirectory;
    }

    @Override
    public void setWorkingDirectory(Path directory) {
        workingDirectory = makeQualified(directory);
    }

    @Override
    @SuppressWarnings("deprecation")
    public long getDefaultBlockSize() {
        return BLOCK_BYTES;
    }

    @Override
    public boolean hasPathCapability(Path path, String capability) throws IOException {
        switch (capability.toLowerCase(Locale.ROOT)) {
            case CommonPathCapabilities.FS_APPEND:
            case CommonPathCapabilities.FS_PERMISSIONS:
            case CommonPathCapabilities.FS_TRUNCATE:
            case CommonPathCapabilities.FS_XATTRS:
                return true;
            default:
                return super.hasPathCapability(path, capability);
        }
    }

    Path shown(String path) {
        return new Path(uri.getScheme(), uri.getAuthority(), path);
    }

    String absolute(Path path) {
        checkPath(path);
        String text = fixRelativePart(path).toUri().getPath();
        if (text.isEmpty()) {
            return "/";
        }
        return text.length() > 1 && text.endsWith("/") ? text.substring(0, text.length() - 1) : text;
    }

    private String toRead(Path path) {
        statistics.incrementReadOps(1);
        return absolute(path);
    }

    private String toWrite(Path path) {
        statistics.incrementWriteOps(1);
        return absolute(path);
    }

    // ---- looking ----

    private FileStatus describe(String path, Attributes found) {
        boolean isDirectory = found.isDirectory();
        return new FileStatus(isDirectory ? 0 : found.size, isDirectory, isDirectory ? 0 : 1, isDirectory ? 0 : BLOCK_BYTES,
                Math.floorDiv(found.mtimeNs, NS_PER_MS), Math.floorDiv(found.atimeNs, NS_PER_MS),
                new FsPermission((short) (found.mode & 01777)), users.name(false, found.uid), users.name(true, found.gid),
                shown(path));
    }

    @Override
    public FileStatus getFileStatus(Path path) throws IOException {
        String name = toRead(path);
        return describe(name, namespace.stat(name));
    }

    @Override
    public RemoteIterator<FileStatus> listStatusIterator(Path path) throws IOException {
        return new Listing(namespace, toRead(path), this::describe);
    }

    @Override
    public FileStatus[] listStatus(Path path) throws IOException {
        List<FileStatus> all = new ArrayList<>();
        for (RemoteIterator<FileStatus> listing = listStatusIterator(path); listing.hasNext();) {
            all.add(listing.next());
        }
        return all.toArray(new FileStatus[0]);
    }

    @Override
    public RemoteIterator<LocatedFileStatus> listLocatedStatus(Path path, PathFilter filter) throws IOException {
        Listing listing = new Listing(namespace, toRead(path), this::describe);
        return new RemoteIterator<LocatedFileStatus>() {
            private FileStatus next;

            @Override
            public boolean hasNext() throws IOException {
                while (next == null && listing.hasNext()) {
                    FileStatus status = listing.next();
                    next = filter.accept(status.getPath()) ? status : null;
                }
                return next != null;
            }

            @Override
            public LocatedFileStatus next() throws IOException {
                if (!hasNext()) {
                    throw new NoSuchElementException("no more entries in " + path);
                }
                LocatedFileStatus located = listing.locate(CurvineFileSystem.this, next);
                next = null;
                return located;
            }
        };
    }

    @Override
    public ContentSummary getContentSummary(Path path) throws IOException {
        String name = toRead(path);
        Attributes top = namespace.stat(name);
        // The slash follows a symlink.
        long[] sums = top.isDirectory() ? namespace.treeSize(name + "/") : new long[] {1, 0, top.size};
        return new ContentSummary.Builder().fileCount(sums[0]).directoryCount(sums[1]).length(sums[2]).spaceConsumed(sums[2]).build();
    }

    @Override
    public FsStatus getStatus(Path path) throws IOException {
        Request request = namespace.on("find", path == null ? "/" : toRead(path), new Request(Request.STATFS));
        return new FsStatus(request.totalBytes, request.totalBytes - request.freeBytes, request.freeBytes);
    }

    @Override
    public void access(Path path, FsAction action) throws IOException {
        Request request = new Request(Request.ACCESS);
        request.mode = action.ordinal();
        namespace.on("access", toRead(path), request);
    }

    @Override
    public BlockLocation[] getFileBlockLocations(FileStatus status, long start, long length) throws IOException {
        if (status == null) {
            return null;
        }
        if (start < 0 || length < 0) {
            throw new IllegalArgumentException("the range is negative: " + length + " bytes at " + start);
        }
        if (start >= status.getLen()) {
            return new BlockLocation[0];
        }
        long count = Math.min(Math.max(length, 1), status.getLen() - start);
        Blocks blocks = new Blocks(start);
        if (status.getLen() > INLINE_BYTES) {
            String name = toRead(status.getPath());
            // By inode: opening by path would fetch the first bytes from the bucket.
            Request open = new Request(Request.OPEN);
            open.inode = namespace.stat(name).inode;
            int result = namespace.run(open);
            if (result == Errors.EACCES) { // hosts are only a hint
                return blocks.upTo(start + count);
            }
            Errors.checkFound(result, "locate", name);
            if (open.file == 0) {
                throw new FileNotFoundException("cannot locate " + name + ": it is no file");
            }
            try (OpenFile file = namespace.fileOf(open, name)) {
                file.call("locate", handle -> Native.hosts(handle, start, count, blocks));
            }
        }
        return blocks.upTo(start + count);
    }

    // ---- content ----

    @Override
    public FSDataInputStream open(Path path, int bufferSize) throws IOException {
        String name = toRead(path);
        Attributes found = namespace.stat(name);
        if (found.isRegular() && found.size <= CurvineInputStream.SMALL_FILE_BYTES) {
            Request get = new Request(Request.GET);
            get.size = found.size + 1; // one more shows whether it has grown
            byte[] content = namespace.on("read", name, get).data;
            if (content.length <= found.size) {
                return new FSDataInputStream(new CurvineInputStream(name, statistics, content));
            }
        }
        Request open = new Request(Request.OPEN);
        open.flags = Request.ONE_STATE;
        namespace.on("open", name, open);
        return new FSDataInputStream(new CurvineInputStream(name, statistics, namespace.fileOf(open, name), open.attributes.size));
    }

    private FSDataOutputStream writer(OpenFile file, String name, long offset, boolean syncsAtClose) throws IOException {
        return writer(new CurvineOutputStream(this, namespace.session, file, name, syncsAtClose, null), offset);
    }

    private FSDataOutputStream writer(CurvineOutputStream stream, long offset) throws IOException {
        namespace.session.writers.add(stream);
        return new FSDataOutputStream(stream, statistics, offset);
    }

    private FSDataOutputStream append(String name, boolean syncsAtClose) throws IOException {
        Request open = new Request(Request.OPEN);
        open.flags = Request.O_WRONLY | Request.O_APPEND;
        namespace.on("append to", name, open);
        return writer(namespace.fileOf(open, name), name, open.attributes.size, syncsAtClose);
    }

    @Override
    public FSDataOutputStream append(Path path, int bufferSize, Progressable progress) throws IOException {
        return append(toWrite(path), false);
    }

    private int umask() {
        return FsPermission.getUMask(getConf()).toShort();
    }

    /** The master applies the umask, since a default ACL takes its place. So what Hadoop has masked already is unmasked. */
    private static int modeOf(FsPermission permission) {
        return (permission.getUnmasked() == null ? permission : permission.getUnmasked()).toShort();
    }

    private static int umaskOf(FsPermission permission) {
        return modeOf(permission) & ~permission.toShort();
    }

    private FSDataOutputStream create(Path path, FsPermission given, int umask, EnumSet<CreateFlag> flags, boolean makesParents)
            throws IOException {
        CreateFlag.validate(flags);
        String name = toWrite(path);
        FsPermission permission = given == null ? FsPermission.getFileDefault() : given;
        boolean syncs = flags.contains(CreateFlag.SYNC_BLOCK);
        Request create = new Request(Request.CREATE, name, 0);
        create.flags = Request.O_WRONLY | Request.O_EXCL;
        create.mode = modeOf(permission);
        create.umask = umask | umaskOf(permission);
        if (!flags.contains(CreateFlag.CREATE)) {
            namespace.stat(name);
        }
        if (!flags.contains(CreateFlag.APPEND) && namespace.isBucketFirst(name)) {
            create.pathFlags = makesParents ? Request.PARENTS | Request.PREFIXES : 0;
            Draft draft = namespace.draft(name, create, flags.contains(CreateFlag.OVERWRITE), umask() & ~0300);
            return writer(new CurvineOutputStream(this, namespace.session, draft.file, name, syncs, draft), 0);
        }
        int result = flags.contains(CreateFlag.CREATE) ? namespace.run(create) : Errors.EEXIST;
        if (result == Errors.ENOENT && makesParents) {
            Errors.check(namespace.makeParents(name, 0777, umask()), "create", name);
            result = namespace.run(create);
        }
        if (result == Errors.EEXIST && flags.contains(CreateFlag.APPEND)) {
            return append(name, syncs);
        }
        if (result == Errors.EEXIST && flags.contains(CreateFlag.OVERWRITE)) {
            return writer(namespace.replace(name, create.mode, create.umask), name, 0, syncs);
        }
        Errors.check("/".equals(name) ? Errors.EISDIR : result, "create", name);
        return writer(namespace.fileOf(create, name), name, 0, syncs);
    }

    @Override
    public FSDataOutputStream create(Path path, FsPermission permission, boolean overwrite, int bufferSize, short replication,
            long blockSize, Progressable progress) throws IOException {
        return create(path, permission, umask(),
                overwrite ? EnumSet.of(CreateFlag.CREATE, CreateFlag.OVERWRITE) : EnumSet.of(CreateFlag.CREATE), true);
    }

    @Override
    public FSDataOutputStream create(Path path, FsPermission permission, EnumSet<CreateFlag> flags, int bufferSize,
            short replication, long blockSize, Progressable progress, Options.ChecksumOpt checksum) throws IOException {
        return create(path, permission, umask(), flags, true);
    }

    @Override
    public FSDataOutputStream createNonRecursive(Path path, FsPermission permission, EnumSet<CreateFlag> flags, int bufferSize,
            short replication, long blockSize, Progressable progress) throws IOException {
        EnumSet<CreateFlag> all = EnumSet.copyOf(flags);
        if (all.contains(CreateFlag.OVERWRITE)) {
            all.add(CreateFlag.CREATE); // as HDFS does
        }
        return create(path, permission, umask(), all, false);
    }

    /** For FileContext, which has its own umask and has looked at the parent. */
    @Override
    @SuppressWarnings("deprecation")
    protected FSDataOutputStream primitiveCreate(Path path, FsPermission permission, EnumSet<CreateFlag> flags, int bufferSize,
            short replication, long blockSize, Progressable progress, Options.ChecksumOpt checksum) throws IOException {
        return create(path, permission, 0, flags, true);
    }

    @Override
    public boolean truncate(Path path, long length) throws IOException {
        String name = toWrite(path);
        Attributes found = namespace.stat(name);
        if (found.isRegular() && (length < 0 || length > found.size)) {
            throw new HadoopIllegalArgumentException("cannot truncate " + name + " to " + length + " bytes: it has " + found.size);
        }
        Request request = new Request(Request.SETATTR);
        request.valid = Request.SET_SIZE;
        request.size = length;
        namespace.on("truncate", name, request);
        return true;
    }

    // ---- names ----

    private boolean mkdirs(Path path, FsPermission given, int umask) throws IOException {
        String name = toWrite(path);
        FsPermission permission = given == null ? FsPermission.getDirDefault() : given;
        Errors.check(namespace.mkdirs(name, modeOf(permission), umask | umaskOf(permission)), "make the directory", name);
        return true;
    }

    @Override
    public boolean mkdirs(Path path, FsPermission permission) throws IOException {
        return mkdirs(path, permission, umask());
    }

    @Override
    @SuppressWarnings("deprecation")
    protected boolean primitiveMkdir(Path path, FsPermission permission) throws IOException {
        return mkdirs(path, permission, 0);
    }

    /** As in HDFS: it moves into a directory, replaces nothing, and returns false where the names do not allow it. */
    @Override
    public boolean rename(Path source, Path target) throws IOException {
        String from = toWrite(source);
        String to = absolute(target);
        if ("/".equals(from) || to.startsWith(from + "/")) {
            return false;
        }
        if (from.equals(to)) {
            Attributes found = namespace.find(from);
            return found != null && !found.isDirectory();
        }
        int result = "/".equals(to) ? Errors.EEXIST : namespace.rename(from, to, Request.RENAME_NOREPLACE);
        if (result == Errors.EEXIST && namespace.isDirectory(to)) {
            to = Namespace.childOf(to, from.substring(from.lastIndexOf('/') + 1));
            if (from.equals(to)) {
                return namespace.find(from) != null;
            }
            result = namespace.rename(from, to, Request.RENAME_NOREPLACE);
        }
        if (result == Errors.EEXIST || Errors.isMissing(result)) {
            return false;
        }
        Errors.check(result, "rename " + from + " to", to);
        return true;
    }

    @Override
    @SuppressWarnings("deprecation")
    protected void rename(Path source, Path target, Options.Rename... options) throws IOException {
        renameExactly(source, target, options != null && Arrays.asList(options).contains(Options.Rename.OVERWRITE));
    }

    void renameExactly(Path source, Path target, boolean overwrite) throws IOException {
        String from = toWrite(source);
        String to = absolute(target);
        if (from.equals(to)) {
            namespace.stat(from);
            throw new FileAlreadyExistsException("cannot rename " + from + " to itself");
        }
        Errors.check(namespace.rename(from, to, overwrite ? 0 : Request.RENAME_NOREPLACE), "rename " + from + " to", to);
    }

    /** Never deletes the root, nor a directory with an attachment in it. */
    @Override
    public boolean delete(Path path, boolean recursive) throws IOException {
        String name = toWrite(path);
        if ("/".equals(name)) {
            Errors.check(!recursive && listStatusIterator(path).hasNext() ? Errors.ENOTEMPTY : 0, "delete", name);
            return false;
        }
        int result = namespace.remove(name, recursive);
        if (Errors.isMissing(result)) {
            return false;
        }
        if (result == Errors.EBUSY) {
            throw new IOException("cannot delete " + name + ": an attachment begins at or below it; see: cv mount");
        }
        Errors.check(result, "delete", name);
        return true;
    }

    // ---- Hadoop's trash. No rename leaves an attachment, so each has its own. ----

    private List<String> attachments() {
        List<byte[]> paths = new ArrayList<>();
        List<String> texts = new ArrayList<>();
        try {
            Errors.check(namespace.session.call(cv -> Native.attachments(cv, paths)), "list the attachments of", uri);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        paths.forEach(path -> texts.add(Native.text(path)));
        return texts;
    }

    private String trashName() {
        return TRASH + users.name(false, namespace.caller[0]);
    }

    @Override
    public Path getTrashRoot(Path path) {
        for (String top : attachments()) {
            if (path != null && absolute(path).startsWith(top + "/")) {
                return shown(Namespace.childOf(top, trashName()));
            }
        }
        return super.getTrashRoot(path);
    }

    @Override
    public Collection<FileStatus> getTrashRoots(boolean allUsers) {
        List<FileStatus> roots = new ArrayList<>(super.getTrashRoots(allUsers));
        for (String top : attachments()) {
            try {
                if (allUsers) {
                    roots.addAll(Arrays.asList(listStatus(shown(top), entry -> entry.getName().startsWith(TRASH))));
                } else {
                    roots.add(getFileStatus(shown(Namespace.childOf(top, trashName()))));
                }
            } catch (FileNotFoundException | AccessControlException e) {
                // This user has no trash there.
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
        return roots;
    }

    // ---- attributes ----

    @Override
    public void setPermission(Path path, FsPermission permission) throws IOException {
        Request request = new Request(Request.SETATTR);
        request.valid = Request.SET_MODE;
        request.mode = permission.toShort();
        namespace.on("set the permission of", toWrite(path), request);
    }

    @Override
    public void setOwner(Path path, String user, String group) throws IOException {
        Request request = new Request(Request.SETATTR);
        request.valid = (user == null ? 0 : Request.SET_UID) | (group == null ? 0 : Request.SET_GID);
        request.uid = user == null ? 0 : Users.id(false, user);
        request.gid = group == null ? 0 : Users.id(true, group);
        namespace.on("set the owner of", toWrite(path), request);
    }

    @Override
    public void setTimes(Path path, long mtimeMs, long atimeMs) throws IOException {
        Request request = new Request(Request.SETATTR);
        request.valid = (mtimeMs == -1 ? 0 : Request.SET_MTIME) | (atimeMs == -1 ? 0 : Request.SET_ATIME);
        request.mtimeNs = TimeUnit.MILLISECONDS.toNanos(mtimeMs);
        request.atimeNs = TimeUnit.MILLISECONDS.toNanos(atimeMs);
        namespace.on("set the times of", toWrite(path), request);
    }

    private static Request onXAttr(int op, String name) {
        Request request = new Request(op);
        request.name = Native.bytes(name);
        return request;
    }

    @Override
    public void setXAttr(Path path, String name, byte[] value, EnumSet<XAttrSetFlag> flags) throws IOException {
        Request request = onXAttr(Request.SETXATTR, name);
        request.value = value;
        if (flags.size() == 1) {
            request.flags = flags.contains(XAttrSetFlag.CREATE) ? Request.XATTR_CREATE : Request.XATTR_REPLACE;
        }
        namespace.on("set " + name + " of", toWrite(path), request);
    }

    @Override
    public byte[] getXAttr(Path path, String name) throws IOException {
        return namespace.on("get " + name + " of", toRead(path), onXAttr(Request.GETXATTR, name)).data;
    }

    @Override
    public Map<String, byte[]> getXAttrs(Path path) throws IOException {
        return getXAttrs(path, listXAttrs(path));
    }

    @Override
    public Map<String, byte[]> getXAttrs(Path path, List<String> names) throws IOException {
        Map<String, byte[]> values = new LinkedHashMap<>();
        for (String name : names) {
            values.put(name, getXAttr(path, name));
        }
        return values;
    }

    @Override
    public List<String> listXAttrs(Path path) throws IOException {
        String names = Native.text(namespace.on("list the attributes of", toRead(path), new Request(Request.LISTXATTR)).data);
        List<String> list = new ArrayList<>(Arrays.asList(names.split("\0")));
        // As in HDFS. The system's hold ACLs in a form that Hadoop does not know.
        list.removeIf(name -> name.isEmpty() || name.startsWith("system."));
        return list;
    }

    @Override
    public void removeXAttr(Path path, String name) throws IOException {
        namespace.on("remove " + name + " of", toWrite(path), onXAttr(Request.REMOVEXATTR, name));
    }
}
