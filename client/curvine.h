/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libcurvine: the C library of the Curvine file cache, shared and static. Its error codes are in curvine_error.h.
 *
 *      struct curvine *cv;
 *      int r = curvine_open(NULL, &cv);
 *      struct curvine_attr attr;
 *      r = curvine_stat(cv, "/data/x", CURVINE_FOLLOW, &attr);
 *      curvine_close(cv);
 *
 * Every operation is a struct curvine_request, by path or by inode number: curvine_submit() starts it and calls back or
 * fills a queue, curvine_run() waits. The functions at the end of this header are short forms that wait. Any thread may
 * use all of them, any number at a time; one library handle holds one session with the cluster.
 * docs/reference/library.md is the guide.
 *
 * After fork(2), handles, files and queues belong to the parent. In the child their calls fail at once with -CV_FORKED,
 * closing them changes nothing for the parent, and their sockets are closed already. The child may open handles of its
 * own.
 *
 * Results are 0 (or a count) or a negative code: -errno, or a code of curvine_error.h; curvine_strerror() explains both
 * and curvine_errno() maps to errno. Every call ends, at the latest at its deadline (-CV_DEADLINE, ETIMEDOUT). A change
 * is executed exactly once while the session lives, even if connections and masters fail meanwhile. After a deadline
 * the outcome is unknown: the change may have happened.
 *
 * Programs keep working with later versions of the library without recompiling. So these structs keep their fields,
 * order and size. Two of them can grow: curvine_options at its end (curvine_open_sized()), and curvine_request, where
 * new fields replace its last reserved words.
 */
#ifndef CURVINE_H
#define CURVINE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct curvine; /* opaque, any thread */
struct curvine_file;
struct curvine_queue;

#define CURVINE_ROOT 1 /* inode number of "/" */

struct curvine_options {
    const char *masters;     /* addresses, comma-separated: "host:port" or "unix:/path"; NULL: see config */
    uint32_t timeout_ms;     /* default deadline of each call; 0: 30000 */
    const char *program;     /* the program's name in session lists; NULL: the process's name */
    const char *mount_point; /* the mount point that session lists show; may be NULL */
    /* The memory for read-ahead and writes, all files together; writes take half at most. 0: 128 MiB, and more with
     * over two busy data threads. */
    uint64_t memory_bytes;
    /* The curvine.yaml that names the masters, if `masters` is NULL. NULL: $CURVINE_MASTERS, else the file that cv
     * reads: $CURVINE_CONFIG, the installed one, that of cv local up, $CURVINE_CONF_FILE. */
    const char *config;
    uint64_t features; /* enum curvine_feature */
    /* The key for a closed cluster: its text ID:SECRET, or a file with that. A file is read again when it changes. Both
     * NULL: $CURVINE_KEY, $CURVINE_KEY_FILE, or the files that cv finds (docs/operating/security.md). */
    const char *key, *key_file;
    /* New options are added here, 8 bytes each, so that there is no padding. An option's value 0 keeps the behaviour
     * from before it existed. */
};

enum curvine_feature {
    /* Serve calls by path from names and attributes under leases. They still show every change that has returned on any
     * host. In exchange, a change elsewhere waits up to 3.3 s for this process if it is stopped or cut off. */
    CURVINE_CACHE_NAMES = 1,
    /* Acknowledge writes at the end of a file before a worker has them. An error may then come from a later write,
     * fsync or close. */
    CURVINE_GATHER_WRITES = 2,
    /* Acknowledge changes in directories that this handle has made before the master has them. A process that dies
     * loses the changes of its last 50 ms; curvine_sync(), curvine_fsync() and curvine_close() wait for them.
     * Includes CURVINE_CACHE_NAMES. */
    CURVINE_OWN_DIRECTORIES = 4,
    /* A path that lies below a Curvine mount of this host means that file (curvine_mount_path()). ":/x" and "cv:///x"
     * are always paths of the namespace. Errors: -CV_WHICH_FILE the namespace has that name too, or the mount is of
     * another cluster. */
    CURVINE_MOUNT_PATHS = 8,
    /* If the cluster has attachments, a request with CURVINE_PARENTS makes no top-level directory, but fails with
     * -CV_NEW_TOP. So a mistyped path cannot save data where no bucket gets it. */
    CURVINE_GUARD_TOP = 16,
};

/* Open a session. Waits up to timeout_ms for the leading master. Close with curvine_close(). options may be NULL.
 * Errors: -CV_CONFIG_BAD, with the reasons in the log; -EINVAL bad address; -CV_UNREACHABLE (EHOSTUNREACH) no master
 * responds; -CV_WRONG_CLUSTER; -ENOMEM; -CV_KEY_NEEDED, -CV_KEY_WRONG, -CV_KEY_REVOKED and their like (EACCES);
 * -CV_KEY_BAD. */
int curvine_open(const struct curvine_options *options, struct curvine **ret);

/* As curvine_open(), but the caller gives the size of its options. Programs compiled today call this one when they
 * write curvine_open(). The function above only knows the options of version 0.1. Errors: -E2BIG an option is set that
 * this version of the library does not know. */
int curvine_open_sized(const struct curvine_options *options, size_t options_size, struct curvine **ret);

static inline int curvine_open_now(const struct curvine_options *options, struct curvine **ret)
{
    return curvine_open_sized(options, sizeof(*options), ret);
}
#define curvine_open curvine_open_now

/* End the session and free everything. No request may be in flight. NULL is fine. */
void curvine_close(struct curvine *cv);

/* Text for a code, and the errno an application should see (positive). Static or thread-local storage.
 * For -CV_WHICH_FILE and -CV_NEW_TOP it names the paths of the last such request that this thread has seen end. That
 * text is also the request's data. */
const char *curvine_strerror(int code);
int curvine_errno(int code);

const char *curvine_version(void); /* the library's version, such as "0.3.0" */

enum curvine_log_level { CURVINE_LOG_ERROR, CURVINE_LOG_WARN, CURVINE_LOG_INFO, CURVINE_LOG_DEBUG };

/* Give the library's log lines up to a level to write(), for all handles of the process; NULL: to stderr, as at the
 * start. write() runs on any thread, also on the library's: it must not block or call the library. A line has no line
 * break. */
void curvine_set_log(enum curvine_log_level level, void (*write)(enum curvine_log_level level, const char *line));

/* Totals since the handle was opened. Later versions add fields at the end. */
struct curvine_counters {
    uint64_t read_bytes, written_bytes; /* bytes that the program has read and written */
    uint64_t missed_bytes;           /* bytes that workers fetched from a bucket for this handle, read-ahead included */
    uint64_t network_bytes;          /* bytes read by messages, not from the files of a worker on this host */
    uint64_t name_hits, name_misses; /* hits and misses of path components in the name cache (CURVINE_CACHE_NAMES) */
    uint64_t master_requests;        /* requests sent to a master, retries included */
    uint64_t errors;                 /* failures of the cluster; -ENOENT and its like do not count */
};

/* Copy the counters to *ret, which has `size` bytes. Returns how many of those bytes this library knows; it sets the
 * others to 0. */
int curvine_get_counters(struct curvine *cv, struct curvine_counters *ret, size_t size);

/* ---- requests --------------------------------------------------------------------------------------------------- */

/* The user who makes a request. The master checks permissions with it. */
struct curvine_caller {
    uint32_t uid, gid, pid;
    uint32_t group_count;
    const uint32_t *groups; /* the supplementary group ids */
};

struct curvine_attr {
    uint64_t inode;
    uint64_t size, blocks; /* blocks of 512 bytes */
    uint64_t rdev;
    /* Nanoseconds since 1970; earlier times are negative, in two's complement. */
    uint64_t atime_ns, mtime_ns, ctime_ns, btime_ns;
    uint64_t version; /* the version changes whenever the content does */
    uint32_t mode;    /* type and permission bits as stat(2) */
    uint32_t nlink, uid, gid;
    uint32_t flags; /* CURVINE_HAS_XATTR and the flags after it; other bits are internal */
};

#define CURVINE_HAS_XATTR       1u    /* there are extended attributes; without this flag there are none to fetch */
#define CURVINE_UNLISTED        96u   /* either bit: a listing of this directory has to ask its store */
#define CURVINE_HAS_ACL         512u  /* the inode has the attribute system.posix_acl_access */
#define CURVINE_HAS_DEFAULT_ACL 1024u /* the inode has the attribute system.posix_acl_default */
#define CURVINE_IMMUTABLE       2048u /* chattr +i */
#define CURVINE_APPEND_ONLY     4096u /* chattr +a */
#define CURVINE_BUCKET_FIRST    0x08000000u /* below cv mount --rw: a change of a name reaches the bucket first */
#define CURVINE_READ_ONLY       0x80000000u /* the inode belongs to an attachment that takes no writes */

/* Bytes with a length: names need no zero at the end. */
struct curvine_text {
    const char *p;
    uint32_t n;
};

enum curvine_op {
    /* Each line: the fields that the operation reads -> the fields that it fills */
    CURVINE_LOOKUP = 1, /* inode (parent), name -> attr */
    CURVINE_WALK,       /* inode (start), name (path) -> attr, rest, data (symlink target): see messages_meta.def */
    CURVINE_GETATTR,    /* inode -> attr */
    CURVINE_SETATTR,    /* inode, valid (enum curvine_valid), mode, uid, gid, size, atime_ns, mtime_ns -> attr */
    CURVINE_ACCESS,     /* inode, mode (R_OK | W_OK | X_OK) */
    CURVINE_MKDIR,      /* inode (parent), name, mode, umask -> attr, parent */
    CURVINE_MKNOD,      /* inode (parent), name, mode, umask, rdev -> attr, parent */
    CURVINE_SYMLINK,    /* inode (parent), name, value (target) -> attr, parent */
    CURVINE_LINK,       /* inode2 (the existing file), inode (parent), name -> attr, parent */
    CURVINE_UNLINK,     /* inode (parent), name -> attr (of the removed inode), parent */
    CURVINE_RMDIR,      /* inode (parent), name -> attr, parent */
    CURVINE_RENAME,   /* inode (parent), name, inode2 (new parent), value (new name), flags -> attr, parent, parent2 */
    CURVINE_READLINK, /* inode -> data */
    CURVINE_READDIR, /* inode, name (after), max (entries), size (bytes), flags (enum curvine_list_flag) -> entries, end, attr (its own), data */
    CURVINE_SETXATTR,    /* inode, name, value, flags */
    CURVINE_GETXATTR,    /* inode, name -> data */
    CURVINE_LISTXATTR,   /* inode -> data (names, each with a zero) */
    CURVINE_REMOVEXATTR, /* inode, name */
    CURVINE_STATFS,      /* inode -> statfs */
    CURVINE_CREATE,      /* inode (parent), name, mode, umask, flags -> attr, parent, handle, created, file */
    CURVINE_OPEN,        /* inode, flags -> attr, handle, file */
    /* Close a file. RELEASE waits for the file's earlier requests on content, even past its own deadline. A waiting
     * LOCK and a PUBLISH must have ended before it is submitted. No request on the file may follow. */
    CURVINE_RELEASE, /* file -> result: its last write error. Frees file. Or, without file: inode, handle */
    /* Content of an open file. Many requests may run on one file at once; overlapping writes have no order. */
    CURVINE_READ, /* file, offset, length, buffer -> result: bytes read, less than length only at the end of the file */
    CURVINE_WRITE, /* file, offset, value (stays until done), flags (enum curvine_where) -> result: bytes written */
    /* Sync a file; flags 1: only its content. Everything written so far, size included, then survives a power cut
     * and the loss of a minority of the masters. Without file, inode is a directory or 0, and the same holds for all
     * changes of names and attributes that this handle has made. Errors: CV_ACK_LOST (EIO), once: the leader
     * acknowledged some changes early and is gone, so they may be lost. */
    CURVINE_FSYNC,
    CURVINE_FLUSH, /* file: whoever opens it now sees everything written so far; reports write errors */
    /* file, offset, size (bytes from there), flags (enum curvine_how): reserve space or free it. */
    CURVINE_ALLOCATE,
    /* file, offset, flags (enum curvine_whence) -> offset. Errors: -ENXIO: at or after the end, or no data follows. */
    CURVINE_SEEK,
    /* Take, release or test a lock that counts on all hosts. file, inode2 (the owner: any number but 0), mode (F_RDLCK,
     * F_WRLCK or F_UNLCK), offset, size (0: up to the end), max (a process id, for others to see), flags (enum
     * curvine_lock_flag) -> created 1: others have written to the file since our last lock.
     * RELEASE ends the locks that were taken through its file; FLUSH with inode2 ends the byte-range locks of that
     * owner.
     * Errors: -EAGAIN another owner holds it; -EDEADLK; -ENOLCK too many; -CV_LOCK_LOST. */
    CURVINE_LOCK,
    /* file, offset, size (0: up to the end), flags (enum curvine_advice). Does not wait for content. */
    CURVINE_ADVISE,
    /* Open, read and close. path, offset, length, buffer -> result: bytes read; attr */
    CURVINE_GET,
    /* Sync a file that was made with CURVINE_UNNAMED, and give it its name: readers find all of it or what was there
     * before. file, path, flags (enum curvine_condition), if_inode, if_version -> attr. The file stays open.
     * Errors: -EEXIST, -CV_CONFLICT the condition is not met; -EXDEV the path is in another attachment; -EISDIR. */
    CURVINE_PUBLISH,
    /* As UNLINK or RMDIR, if the name still has if_inode and if_version. Errors: -CV_CONFLICT it has not; -EOPNOTSUPP
     * for a directory below cv mount --rw. */
    CURVINE_UNLINK_SAME,
    /* Remove the next few hundred names below a directory, each as UNLINK or RMDIR would. inode -> end (it is empty;
     * otherwise repeat the request); without a path also offset (how many). After an error, remove the rest name by
     * name: that tells which name has the error, and it also works where this does not (-EOPNOTSUPP below cv mount
     * --rw; -ELOOP deeper than 128 levels). */
    CURVINE_REMOVE_BELOW,
    /* May this name be removed with all below it? It changes nothing, and does not check the permissions of deeper
     * directories. inode, name -> attr. Errors: those of UNLINK and RMDIR; -EBUSY an attachment begins at or below
     * it. */
    CURVINE_REMOVE_CHECK,
    CURVINE_OP_COUNT
};

enum curvine_list_flag {
    CURVINE_LIST_ATTRS = 1,
    /* With attributes, and size 0 or at least 1024. data has a text for each entry, each with a zero at its end: the
     * ETag of the file's object in the bucket. It is empty if the master knows none, or the file has unsaved
     * changes. */
    CURVINE_LIST_TAGS = 2,
    /* With attributes, for a first page: only the names with a prefix are wanted, which may spare the listing of a
     * large directory in its bucket. name is the prefix with its last byte lowered by one, filled up to 255 bytes with
     * 0xff. Other names may follow those, and `end` may only mean that no more have the prefix. */
    CURVINE_LIST_PREFIX = 4,
};

enum curvine_advice {
    CURVINE_ADVISE_NORMAL = 0,   /* read ahead of sequential reads; applies to the whole open file */
    CURVINE_ADVISE_RANDOM = 1,   /* never read ahead; applies to the whole open file */
    CURVINE_ADVISE_WILLNEED = 3, /* begin to fetch the range, as far as read-ahead may go */
};

enum curvine_condition {
    CURVINE_ALWAYS = 0,
    CURVINE_IF_ABSENT = 1,
    /* The name still has if_inode and if_version, as in its curvine_attr. */
    CURVINE_IF_SAME = 2,
    /* Like CURVINE_IF_ABSENT, but also for a bucket without conditional writes, if the file is the output of a job
     * or the attachment has exclusive=look. That bucket is only checked just before the write. By contrast, below cv
     * mount --rw the bucket itself must check CURVINE_IF_ABSENT and CURVINE_IF_SAME, or they give -CV_NO_CONDITIONS. */
    CURVINE_IF_NOT_FOUND = 3,
};

/* Paths are absolute in the namespace ("/data/x") and may contain ".", ".." and repeated '/'. Symlinks within a path
 * are followed (at most 40: -ELOOP), one at its end only with CURVINE_FOLLOW. OPEN, CREATE and GET follow that one,
 * too, unless their flags have O_NOFOLLOW. ":/data/x", "cv://data/x" and "cv:///data/x" mean "/data/x", except in a
 * symlink's target. */
enum curvine_path_flag {
    CURVINE_FOLLOW = 1,
    CURVINE_NO_SYMLINKS = 2, /* fail with -ELOOP instead of following a symlink */
    CURVINE_PARENTS =
        4, /* make the missing directories before a new name: for MKDIR with its mode, else 0777 less umask */
    CURVINE_UNNAMED = 8, /* CREATE: the file has no name until CURVINE_PUBLISH, and is deleted if it is closed before */
    CURVINE_NO_TRASH = 16, /* what the request removes or replaces bypasses the trash */
    /* PUBLISH: the file gets owner, permissions and user.* attributes of the one that it replaces, if the caller may
     * write the replaced file. */
    CURVINE_KEEP_RIGHTS = 32,
    /* PUBLISH, and CREATE with CURVINE_UNNAMED: in a writable bucket, missing directories appear only with the file,
     * and get no marker objects. */
    CURVINE_PREFIXES = 64,
    /* LINK without a path: publish a copy, for an attachment that has refused the link with -EPERM. A LINK by path does
     * that anyway */
    CURVINE_LINK_COPY = 128,
};

enum curvine_lock_flag {
    /* Wait until the lock is free, or curvine_cancel(). The deadline counts only without a master. */
    CURVINE_LOCK_WAIT = 1,
    CURVINE_LOCK_TEST =
        2, /* -> mode (F_UNLCK: none), offset, size and max (0: another session's) of a lock in the way */
    CURVINE_LOCK_FLOCK = 4, /* as flock(2): of the whole file, and apart from byte-range locks */
};

/* The modes of CURVINE_ALLOCATE, with the numbers of fallocate(2). Other modes give -EOPNOTSUPP. */
enum curvine_how {
    CURVINE_ALLOCATE_ROOM =
        0, /* reserve space: later writes there cannot fail for lack of it. Content stays, the file may grow */
    CURVINE_KEEP_SIZE = 1,  /* with CURVINE_ALLOCATE_ROOM and CURVINE_ZEROS: the file does not grow */
    CURVINE_PUNCH_HOLE = 2, /* with KEEP_SIZE: write zeros and free the space */
    CURVINE_ZEROS = 16,     /* write zeros and reserve the space */
};

/* The modes of CURVINE_SEEK, with the numbers of lseek(2). Space that was reserved and never written may count as
 * either. */
enum curvine_whence { CURVINE_SEEK_DATA = 3, CURVINE_SEEK_HOLE = 4 };

/* A flag of OPEN, with O_RDONLY. All reads give one state of the file, and what is appended to it. After an overwrite
 * or a truncation they fail with CV_FILE_CHANGED (ESTALE). GET always reads like this. */
enum curvine_open_flag { CURVINE_ONE_STATE = 0x10000000 };

/* Where a WRITE goes. The kernel needs the last two: mmap write-back uses its own offset, even on an O_APPEND file, and
 * fcntl(2) can change O_APPEND of an open file. */
enum curvine_where {
    CURVINE_WRITE_AS_OPENED = 0, /* with O_APPEND at the end, otherwise at offset */
    CURVINE_WRITE_AT_OFFSET = 1,
    CURVINE_WRITE_AT_END = 2,
};

enum curvine_valid {
    CURVINE_SET_MODE = 1,
    CURVINE_SET_UID = 2,
    CURVINE_SET_GID = 4,
    CURVINE_SET_SIZE = 8,
    CURVINE_SET_ATIME = 16,
    CURVINE_SET_MTIME = 32,
    CURVINE_SET_ATIME_NOW = 128, /* with SET_ATIME: the master's time */
    CURVINE_SET_MTIME_NOW = 256,
    CURVINE_SET_FLAGS = 65536, /* CURVINE_IMMUTABLE and CURVINE_APPEND_ONLY become as in flags; root only */
};

struct curvine_statfs {
    uint64_t total_bytes, free_bytes, inodes, free_inodes;
    uint32_t name_max;
};

/* One entry of a directory page. attr.inode is 0 if the request did not include attributes. */
struct curvine_dirent {
    uint64_t inode;
    struct curvine_text name; /* the name is valid for as long as the page is */
    uint32_t type;            /* DT_REG, DT_DIR, ... */
    struct curvine_attr attr;
};

/* One operation. The caller owns the memory and keeps it until done has run. Everything is zero except what the
 * operation reads. What inputs point at may be freed when curvine_submit() returns. */
struct curvine_request {
    enum curvine_op op;
    const struct curvine_caller *caller; /* NULL: this process's effective ids, without supplementary groups */
    uint64_t inode, inode2;
    struct curvine_text name, value;
    uint32_t mode, umask, flags, valid, uid, gid, max;
    uint32_t timeout_ms; /* the deadline of this request; 0: the handle's default */
    uint64_t size, rdev, atime_ns, mtime_ns;
    uint64_t handle; /* RELEASE: in; CREATE, OPEN: out */
    struct curvine_file
        *file; /* CREATE, OPEN: out; content operations and RELEASE: in. GETATTR, SETATTR: may be given */
    uint64_t offset;
    uint32_t length;
    void *buffer; /* READ: length bytes, the caller's until done */

    /* Runs once, on a thread of the library: it must not block and must not call curvine_run() and its relatives. The
     * request may be reused or freed in it. */
    void (*done)(struct curvine_request *request);
    void *user; /* for the caller's use; the library does not read this field */

    /* Results, valid from done on; data, rest and entries only inside done. */
    int result;
    uint8_t created, end;
    uint32_t lease_ms; /* how long attr is valid without another request */
    struct curvine_attr attr, parent, parent2;
    struct curvine_text data, rest;
    struct curvine_statfs statfs;
    const struct curvine_dirent *entries;
    uint32_t entry_count;
    uint64_t index; /* log index that the response depends on */

    void *owned;           /* curvine_run: copies that curvine_request_free() frees */
    uint64_t reserved[65]; /* private to the library. The last 9 words must be 0; 7 of them become new fields */
    uint64_t replaced;     /* result of RENAME: the inode that had the new name; 0: none */

    /* A path to use instead of inode, or of parent and name. Not for WALK and operations on an open file. OPEN and
     * CREATE by path give a regular file or an error. timeout_ms counts for each step. */
    const char *path;
    const char *path2;             /* the second path. RENAME: the new name; LINK: the file that exists */
    uint64_t path_flags;           /* enum curvine_path_flag */
    uint64_t if_inode, if_version; /* the inode and version that PUBLISH or UNLINK_SAME expects at the name */
    struct curvine_queue *queue;   /* if set, the ended request goes into this queue, and done does not run */
};

/* Start a request. Never fails, and done never runs inside this call, except with -CV_FORKED. */
void curvine_submit(struct curvine *cv, struct curvine_request *request);

/* End a request early: done runs soon, with -ECANCELED unless the result was faster. A change may have happened. A
 * request that has ended is ignored, but its memory must still be there, and no other thread may be overwriting it. Any
 * thread, also inside a done function. Elsewhere it waits for the library's thread, so hold no lock that done takes. */
void curvine_cancel(struct curvine *cv, struct curvine_request *request);

/* Submit and wait; returns request->result. Sets done and user. Copies data, rest and entries; free them with
 * curvine_request_free(). Not on a thread of the library. */
int curvine_run(struct curvine *cv, struct curvine_request *request);
void curvine_request_free(struct curvine_request *request);

/* ---- completion queues: for event loops, and for languages whose code must not run on a thread of the library --- */

/* Create a completion queue. Any thread may call this, and any number of handles may share a queue. Errors: -ENOMEM,
 * -EMFILE. */
int curvine_queue_new(struct curvine_queue **ret);
void curvine_queue_free(struct curvine_queue *queue); /* no request in flight may name the queue; NULL is fine */

/* An eventfd that is readable while the queue is not empty. Only poll it: the queue reads and closes it. */
int curvine_queue_fd(const struct curvine_queue *queue);

/* Take up to max ended requests, oldest first, and return how many. Waits up to timeout_ms for the first; -1: without
 * end. Their data, rest and entries are copies: free them with curvine_request_free(). Errors: -EINTR a signal came. */
int curvine_queue_take(struct curvine_queue *queue, struct curvine_request **ret, unsigned max, int timeout_ms);

/* ---- open files ------------------------------------------------------------------------------------------------- */

/* An open file, made by CURVINE_OPEN and CURVINE_CREATE of a regular file. Any thread. All open files of one inode in
 * one library handle share its content: what one wrote, another reads at once. The master learns size and mtime with
 * FSYNC, FLUSH, RELEASE, and at least every second. */

/* A part of the content, to be read in place without a copy: in memory (p), in a file (fd), in a mapped file (p and
 * fd), or zeros (p NULL, fd -1). If the disk fails or the file is truncated, reading a mapping gives SIGBUS, or zeros
 * in the page with the new end. Then use CURVINE_READ, which finds another copy. */
struct curvine_piece {
    const void *p;
    int fd; /* the file has n bytes from fd_offset on, unless it was just truncated */
    uint64_t fd_offset;
    uint32_t n;
};

/* Like CURVINE_READ, for content on this host: fills up to max pieces and returns the bytes they cover, 0 at the end of
 * the file. Never waits for a server. Outside of read-only attachments it may copy, and so wait for a disk. Call
 * curvine_pieces_done() with *ret_pin after the last use of the pieces. Errors: -EAGAIN: use CURVINE_READ. */
int64_t curvine_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                            unsigned max, unsigned *ret_count, void **ret_pin);
void curvine_pieces_done(struct curvine_file *file, void *pin);

/* n bytes of the content from offset on lie in fd from fd_offset on. Both offsets are multiples of 1 MiB. */
struct curvine_extent {
    uint64_t offset, n, fd_offset;
    int fd; /* a descriptor of the worker's file, with O_DIRECT if its file system allows that */
};

/* For readers such as cuFile and NIXL: bring a file into the cache of this host, verify it, and return the number of
 * its extents. The array and the descriptors are the library's, and stay valid until the file is closed, also if it is
 * evicted. Nothing checks later reads.
 * Errors: -EOPNOTSUPP its attachment is not read-only, it has less than 1 MiB, or the worker gives no descriptors;
 * -CV_NO_WORKER none runs on this host; -CV_NO_SPACE it does not fit there. */
int curvine_extents(struct curvine_file *file, const struct curvine_extent **ret);

uint64_t curvine_file_inode(const struct curvine_file *file);
/* The size includes writes that the master does not know yet. */
uint64_t curvine_file_size(const struct curvine_file *file);

/* Open a file by path, and wait for the result. flags as open(2): O_ACCMODE, O_CREAT, O_EXCL, O_TRUNC, O_APPEND,
 * O_NOFOLLOW. */
int curvine_file_open(struct curvine *cv, const char *path, int flags, uint32_t mode, struct curvine_file **ret);
int64_t curvine_pread(struct curvine_file *file, void *p, size_t n, uint64_t offset);
/* As curvine_pread(), if all of it is cached on this host. It waits for a disk at most. Errors: -EAGAIN: use
 * CURVINE_READ. */
int64_t curvine_pread_nowait(struct curvine_file *file, void *p, size_t n, uint64_t offset);
int64_t curvine_pwrite(struct curvine_file *file, const void *p, size_t n, uint64_t offset);
int curvine_allocate(struct curvine_file *file, uint32_t how, uint64_t offset, uint64_t n);
int curvine_seek(struct curvine_file *file, enum curvine_whence whence, uint64_t *offset);
int curvine_advise(struct curvine_file *file, enum curvine_advice advice, uint64_t offset, uint64_t n);
int curvine_fsync(struct curvine_file *file);
int curvine_sync(struct curvine *cv, const char *directory); /* fsync of a directory */
/* Close a file; NULL is fine. Returns the first write error that was not reported yet. */
int curvine_file_close(struct curvine_file *file);

/* Copy n bytes (0: up to the end of the source) through this process, and return how many; fewer only at the end of the
 * source. After an error, a part may be copied. Errors: -EINVAL the ranges overlap in one file, or the target was
 * opened with O_APPEND. */
int64_t curvine_copy_range(struct curvine_file *from, uint64_t from_offset, struct curvine_file *to, uint64_t to_offset,
                           uint64_t n);

/* Open a file for writing that appears at path with curvine_publish(). same: for CURVINE_IF_SAME, otherwise NULL. */
int curvine_file_open_unnamed(struct curvine *cv, const char *path, uint32_t mode, struct curvine_file **ret);
int curvine_publish(struct curvine_file *file, const char *path, enum curvine_condition condition,
                    const struct curvine_attr *same);

/* Call each() for the blocks that overlap a range (n 0: up to the end), in order, with the hosts whose workers have the
 * block or would cache it. It goes by what the master knows. Holes and files that the master stores itself (up to 4
 * KiB) have no blocks. A negative result of each() ends the call and is returned. */
int curvine_hosts(struct curvine_file *file, uint64_t offset, uint64_t n,
                  int (*each)(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg),
                  void *arg);

/* ---- by path, waiting: for tools and applications --------------------------------------------------------------- */

/* These act as this process's user. flags: CURVINE_FOLLOW, CURVINE_NO_SYMLINKS. For another caller, extended
 * attributes, access, statfs and mknod, give curvine_run() a request with a path. */

/* If an absolute path of this host lies at or below a Curvine mount, write its path in the namespace to out, and return
 * 1; otherwise 0. It looks only at the table of mounts, so it follows no symlink and never waits. Errors:
 * -ENAMETOOLONG. */
int curvine_mount_path(const char *path, char *out, size_t size);

/* Find an inode; attr may be NULL. */
int curvine_resolve(struct curvine *cv, const char *path, int flags, uint64_t *ret_inode,
                    struct curvine_attr *ret_attr);

/* Find the directory a path's last name is in, for making, removing and renaming. The name borrows from path.
 * Errors: -EBUSY the path is "/"; -EINVAL it ends in "." or "..". */
int curvine_resolve_parent(struct curvine *cv, const char *path, uint64_t *ret_inode, struct curvine_text *ret_name);

int curvine_stat(struct curvine *cv, const char *path, int flags, struct curvine_attr *ret);
int curvine_mkdir(struct curvine *cv, const char *path, uint32_t mode);
/* Also makes missing parents; an existing directory is fine. */
int curvine_mkdirs(struct curvine *cv, const char *path, uint32_t mode);
int curvine_unlink(struct curvine *cv, const char *path);
int curvine_rmdir(struct curvine *cv, const char *path);
int curvine_rename(struct curvine *cv, const char *from, const char *to, uint32_t flags);
int curvine_symlink(struct curvine *cv, const char *target, const char *path);
int curvine_link(struct curvine *cv, const char *existing, const char *path);
int curvine_chmod(struct curvine *cv, const char *path, uint32_t mode);
/* An id of UINT32_MAX stays unchanged. */
int curvine_chown(struct curvine *cv, const char *path, uint32_t uid, uint32_t gid, int flags);
int curvine_truncate(struct curvine *cv, const char *path, uint64_t size);
int curvine_utimens(struct curvine *cv, const char *path, uint64_t atime_ns, uint64_t mtime_ns, int flags);

/* Read a symlink into out (size bytes with the final zero). Errors: -ENAMETOOLONG. */
int curvine_readlink(struct curvine *cv, const char *path, char *out, size_t size);

/* Call each() for every entry of a directory, sorted by name (bytewise), with attributes. A negative result of each()
 * ends the listing and is returned. Memory does not grow with the directory. */
int curvine_list(struct curvine *cv, uint64_t inode, int (*each)(const struct curvine_dirent *entry, void *arg),
                 void *arg);

/* As curvine_list(), but by path, from the first name after `after` on, which need not exist (NULL: all). caller may be
 * NULL, as in a request. */
int curvine_list_path(struct curvine *cv, const struct curvine_caller *caller, const char *path, const char *after,
                      int (*each)(const struct curvine_dirent *entry, void *arg), void *arg);

/* Open, read and close. Returns the bytes read, less than n only at the end of the file. n: up to 1 GiB. ret_attr may
 * be NULL. */
int64_t curvine_get(struct curvine *cv, const char *path, void *p, size_t n, uint64_t offset,
                    struct curvine_attr *ret_attr);

/* Remove a name and all below it; symlinks are not followed. It stops at the first error, and what is removed stays so.
 * Errors: -EBUSY the path is "/", or an attachment begins at or below it: then nothing is removed. */
int curvine_remove_tree(struct curvine *cv, const struct curvine_caller *caller, const char *path);

/* Count a name and all below it. Files are whatever is no directory; each name of a file counts. Results may be
 * NULL. */
int curvine_tree_size(struct curvine *cv, const struct curvine_caller *caller, const char *path, uint64_t *ret_files,
                      uint64_t *ret_directories, uint64_t *ret_bytes);

#ifdef __cplusplus
}
#endif
#endif
