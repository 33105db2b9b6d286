/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libcurvine: the C library of the Curvine file cache, shared and static. Its error codes are in curvine_error.h.
 *
 *      struct curvine *cv;
 *      int r = curvine_open(&(struct curvine_options){.masters = "unix:/run/curvine/master.sock"}, &cv);
 *      struct curvine_attr attr;
 *      r = curvine_stat(cv, "/data/x", CURVINE_FOLLOW, &attr);
 *      curvine_close(cv);
 *
 * Two layers. Calls by path at the end of this header are for tools and applications. Below them every operation is a
 * struct curvine_request, by inode number, like the kernel's own file system interface: curvine_submit() starts it and
 * calls back, curvine_run() waits. Any thread may use both, any number at a time; one library handle holds one session
 * with the cluster.
 *
 * Results are 0 (or a count) or a negative code: -errno, or a code of curvine_error.h; curvine_strerror() explains both
 * and curvine_errno() maps to errno. Every call ends, at the latest at its deadline (-CV_DEADLINE, ETIMEDOUT). A change is
 * executed exactly once while the session lives, even if connections and masters fail meanwhile. After a deadline the
 * outcome is unknown: the change may have happened.
 *
 * Programs keep working with later versions of the library without recompiling. So these structs keep their fields, order
 * and size. Two of them can grow: curvine_options at its end (curvine_open_sized()), and curvine_request, where new fields
 * replace its last reserved words.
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

#define CURVINE_ROOT 1 /* inode number of "/" */

struct curvine_options {
    const char *masters;     /* addresses, comma-separated: "host:port" or "unix:/path"; NULL: from CURVINE_MASTERS */
    uint32_t timeout_ms;     /* default deadline of each call; 0: 30000 */
    const char *program;     /* shown in session lists; NULL: the process's name */
    const char *mount_point; /* shown in session lists; may be NULL */
    uint64_t memory_bytes;   /* for read-ahead and writes in flight, all files together; 0: 128 MiB */
    /* New options are added here, 8 bytes each, so that there is no padding. 0 means: as before the option existed. */
};

/* Open a session. Waits up to timeout_ms for the leading master. Close with curvine_close().
 * Errors: -EINVAL bad address; -CV_UNREACHABLE (EHOSTUNREACH) nobody answers; -CV_WRONG_CLUSTER; -ENOMEM. */
int curvine_open(const struct curvine_options *options, struct curvine **ret);

/* The same, and the caller says how large its options are. Programs compiled today call this one when they write curvine_open().
 * The function above only knows the options of the first release.
 * Errors: -E2BIG an option is set that this version of the library does not know. */
int curvine_open_sized(const struct curvine_options *options, size_t options_size, struct curvine **ret);

static inline int curvine_open_now(const struct curvine_options *options, struct curvine **ret)
{
    return curvine_open_sized(options, sizeof(*options), ret);
}
#define curvine_open curvine_open_now

/* End the session and free everything. No request may be in flight. NULL is fine. */
void curvine_close(struct curvine *cv);

/* Text for a code, and the errno an application should see (positive). Static or thread-local storage. */
const char *curvine_strerror(int code);
int curvine_errno(int code);

/* ---- requests --------------------------------------------------------------------------------------------------- */

/* Who asks. The master checks permissions with it. */
struct curvine_caller {
    uint32_t uid, gid, pid;
    uint32_t group_count;
    const uint32_t *groups; /* supplementary */
};

struct curvine_attr {
    uint64_t inode;
    uint64_t size, blocks; /* blocks of 512 bytes */
    uint64_t rdev;
    uint64_t atime_ns, mtime_ns, ctime_ns, btime_ns; /* since 1970; before it: negative, in two's complement */
    uint64_t version;                                /* changes with the content */
    uint32_t mode;                                   /* type and permission bits as stat(2) */
    uint32_t nlink, uid, gid;
    uint32_t flags; /* those below; others are the cluster's own */
};

#define CURVINE_HAS_XATTR       1u          /* there are extended attributes: without it nobody need ask */
#define CURVINE_HAS_ACL         512u        /* it has the attribute system.posix_acl_access */
#define CURVINE_HAS_DEFAULT_ACL 1024u       /* and system.posix_acl_default */
#define CURVINE_IMMUTABLE       2048u       /* chattr +i */
#define CURVINE_APPEND_ONLY     4096u       /* chattr +a */
#define CURVINE_READ_ONLY       0x80000000u /* it belongs to a mount that takes no writes */

/* Bytes with a length: names need no zero at the end. */
struct curvine_text {
    const char *p;
    uint32_t n;
};

enum curvine_op {
    /* name: what of the request is read -> what is filled */
    CURVINE_LOOKUP = 1, /* inode (parent), name -> attr */
    CURVINE_WALK,       /* inode (start), name (path) -> attr, rest, data (symlink target): see messages_meta.def */
    CURVINE_GETATTR,    /* inode -> attr */
    CURVINE_SETATTR,    /* inode, valid (enum curvine_valid), mode, uid, gid, size, atime_ns, mtime_ns -> attr */
    CURVINE_ACCESS,     /* inode, mode (R_OK | W_OK | X_OK) */
    CURVINE_MKDIR,      /* inode (parent), name, mode, umask -> attr, parent */
    CURVINE_MKNOD,      /* inode (parent), name, mode, umask, rdev -> attr, parent */
    CURVINE_SYMLINK,    /* inode (parent), name, value (target) -> attr, parent */
    CURVINE_LINK,       /* inode2 (what), inode (parent), name -> attr, parent */
    CURVINE_UNLINK,     /* inode (parent), name -> attr (of the removed inode), parent */
    CURVINE_RMDIR,      /* inode (parent), name -> attr, parent */
    CURVINE_RENAME,   /* inode (parent), name, inode2 (new parent), value (new name), flags -> attr, parent, parent2 */
    CURVINE_READLINK, /* inode -> data */
    CURVINE_READDIR, /* inode, name (after), max (entries), size (bytes), flags 1: with attributes -> entries, end, attr (its own) */
    CURVINE_SETXATTR,    /* inode, name, value, flags */
    CURVINE_GETXATTR,    /* inode, name -> data */
    CURVINE_LISTXATTR,   /* inode -> data (names, each with a zero) */
    CURVINE_REMOVEXATTR, /* inode, name */
    CURVINE_STATFS,      /* inode -> statfs */
    CURVINE_CREATE,      /* inode (parent), name, mode, umask, flags -> attr, parent, handle, created, file */
    CURVINE_OPEN,        /* inode, flags -> attr, handle, file */
    CURVINE_RELEASE,     /* file -> result: its last write error. Frees file. Or, without file: inode, handle */
    /* Content of an open file. Many requests may run on one file at once; overlapping writes have no order. */
    CURVINE_READ, /* file, offset, length, buffer -> result: bytes read, less than length only at the end of the file */
    CURVINE_WRITE, /* file, offset, value (stays until done), flags (enum curvine_where) -> result: bytes written */
    /* file, flags 1: content only. Everything written so far, size included, survives a power cut and the loss of a minority
     * of the masters. Without file, inode is a directory or 0: the same for all changes of names and attributes that this
     * handle has made. CV_ACK_LOST (EIO), once: the leader answered some of them early and is gone; they may be lost. */
    CURVINE_FSYNC,
    CURVINE_FLUSH, /* file: whoever opens it now sees everything written so far; reports write errors */
    /* file, offset, size (bytes from there), flags (enum curvine_how): reserve space or free it. */
    CURVINE_ALLOCATE,
    /* file, offset, flags (enum curvine_whence) -> offset. Errors: -ENXIO: at or after the end, or no data follows. */
    CURVINE_SEEK,
    /* Take, release or test a lock that counts on all hosts. file, inode2 (the owner: any number but 0), mode (F_RDLCK, F_WRLCK or
     * F_UNLCK), offset, size (0: up to the end), max (a process id, for others to see), flags (enum curvine_lock_flag)
     * -> created 1: others have written to the file since our last lock.
     * RELEASE ends the locks that were taken through its file; FLUSH with inode2 ends the byte-range locks of that owner.
     * Errors: -EAGAIN another owner holds it; -EDEADLK; -ENOLCK too many; -CV_LOCK_LOST. */
    CURVINE_LOCK,
    CURVINE_OP_COUNT
};

enum curvine_lock_flag {
    CURVINE_LOCK_WAIT = 1, /* until it is free, or curvine_cancel(). The deadline counts only while no master answers */
    CURVINE_LOCK_TEST =
        2, /* -> mode (F_UNLCK: none), offset, size and max (0: another session's) of a lock in the way */
    CURVINE_LOCK_FLOCK = 4, /* as flock(2): of the whole file, and apart from byte-range locks */
};

/* As fallocate(2), with its numbers. Others: -EOPNOTSUPP. */
enum curvine_how {
    CURVINE_ALLOCATE_ROOM =
        0, /* reserve space: later writes there cannot fail for lack of it. Content stays, the file may grow */
    CURVINE_KEEP_SIZE = 1,  /* with ROOM and ZEROS: the file does not grow */
    CURVINE_PUNCH_HOLE = 2, /* with KEEP_SIZE: write zeros and free the space */
    CURVINE_ZEROS = 16,     /* write zeros and reserve the space */
};

/* As lseek(2), with its numbers. Space that was reserved and never written may count as either. */
enum curvine_whence { CURVINE_SEEK_DATA = 3, CURVINE_SEEK_HOLE = 4 };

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

/* One entry of a directory page. attr.inode is 0 if the request did not ask for attributes. */
struct curvine_dirent {
    uint64_t inode;
    struct curvine_text name; /* borrowed like the page */
    uint32_t type;            /* DT_REG, DT_DIR, ... */
    struct curvine_attr attr;
};

/* One operation. The caller owns the memory and keeps it until done has run. Everything is zero except what the operation
 * reads. What inputs point at may be freed when curvine_submit() returns. */
struct curvine_request {
    enum curvine_op op;
    const struct curvine_caller *caller; /* NULL: this process's effective ids, without supplementary groups */
    uint64_t inode, inode2;
    struct curvine_text name, value;
    uint32_t mode, umask, flags, valid, uid, gid, max;
    uint32_t timeout_ms; /* 0: the handle's */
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
    void *user; /* the caller's */

    /* Results, valid from done on; data, rest and entries only inside done. */
    int result;
    uint8_t created, end;
    uint32_t lease_ms; /* how long attr is valid without asking again */
    struct curvine_attr attr, parent, parent2;
    struct curvine_text data, rest;
    struct curvine_statfs statfs;
    const struct curvine_dirent *entries;
    uint32_t entry_count;
    uint64_t index; /* log index the answer depends on */

    void *owned;           /* curvine_run: copies that curvine_request_free() frees */
    uint64_t reserved[72]; /* the library's. The last 16 are 0, and become new fields */
};

/* Start a request. Never fails, and done never runs inside this call. */
void curvine_submit(struct curvine *cv, struct curvine_request *request);

/* End a request early: done runs soon, with -ECANCELED unless the result was faster. A change may have happened. Any thread,
 * but only while the caller knows that done has not run. */
void curvine_cancel(struct curvine *cv, struct curvine_request *request);

/* Submit and wait; returns request->result. Sets done and user. Copies data, rest and entries; free them with
 * curvine_request_free(). Not on a thread of the library. */
int curvine_run(struct curvine *cv, struct curvine_request *request);
void curvine_request_free(struct curvine_request *request);

/* ---- open files ------------------------------------------------------------------------------------------------- */

/* An open file, made by CURVINE_OPEN and CURVINE_CREATE of a regular file. Any thread. All open files of one inode in one
 * library handle share its content: what one wrote, another reads at once. The master learns size and mtime with FSYNC, FLUSH,
 * RELEASE, and at least every second. */

/* A part of the content, to be read in place without a copy: in memory (p), in a file (fd), in a mapped file (p and fd), or
 * zeros (p NULL, fd -1). If the disk fails or the file is cut, reading a mapping gives SIGBUS, or zeros in the page with the
 * new end. Then use CURVINE_READ, which finds another copy. */
struct curvine_piece {
    const void *p;
    int fd; /* has n bytes from fd_offset on, unless the file was cut just now */
    uint64_t fd_offset;
    uint32_t n;
};

/* Like CURVINE_READ, for content on this host: fills up to max pieces and returns the bytes they cover, 0 at the end of the
 * file. Never waits. Call curvine_pieces_done() with *ret_pin after the last use of the pieces. Errors: -EAGAIN: use
 * CURVINE_READ. */
int64_t curvine_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                            unsigned max, unsigned *ret_count, void **ret_pin);
void curvine_pieces_done(struct curvine_file *file, void *pin);

uint64_t curvine_file_inode(const struct curvine_file *file);
uint64_t curvine_file_size(const struct curvine_file *file); /* including writes the master does not know yet */

/* The waiting forms. path as below; flags as open(2): O_ACCMODE, O_CREAT, O_EXCL, O_TRUNC, O_APPEND, O_NOFOLLOW. */
int curvine_file_open(struct curvine *cv, const char *path, int flags, uint32_t mode, struct curvine_file **ret);
int64_t curvine_pread(struct curvine_file *file, void *p, size_t n, uint64_t offset);
int64_t curvine_pwrite(struct curvine_file *file, const void *p, size_t n, uint64_t offset);
int curvine_allocate(struct curvine_file *file, uint32_t how, uint64_t offset, uint64_t n);
int curvine_seek(struct curvine_file *file, enum curvine_whence whence, uint64_t *offset);
int curvine_fsync(struct curvine_file *file);
int curvine_sync(struct curvine *cv, const char *directory); /* fsync of a directory */
int curvine_file_close(struct curvine_file *file); /* the first write error that was not reported; NULL is fine */

/* ---- by path, waiting: for tools and applications ----------------------------------------------------------------- */

/* Paths are absolute in the namespace ("/data/x") and may contain ".", ".." and repeated '/'. Symlinks within a path are
 * followed (at most 40: -ELOOP), one at its end only with CURVINE_FOLLOW. */
enum curvine_path_flag { CURVINE_FOLLOW = 1 };

/* Find an inode; attr may be NULL. */
int curvine_resolve(struct curvine *cv, const char *path, int flags, uint64_t *ret_inode,
                    struct curvine_attr *ret_attr);

/* Find the directory a path's last name is in, for making, removing and renaming. The name borrows from path.
 * Errors: -EBUSY the path is "/"; -EINVAL it ends in "." or "..". */
int curvine_resolve_parent(struct curvine *cv, const char *path, uint64_t *ret_inode, struct curvine_text *ret_name);

int curvine_stat(struct curvine *cv, const char *path, int flags, struct curvine_attr *ret);
int curvine_mkdir(struct curvine *cv, const char *path, uint32_t mode);
int curvine_mkdirs(struct curvine *cv, const char *path, uint32_t mode); /* with missing parents; existing is fine */
int curvine_unlink(struct curvine *cv, const char *path);
int curvine_rmdir(struct curvine *cv, const char *path);
int curvine_rename(struct curvine *cv, const char *from, const char *to, uint32_t flags);
int curvine_symlink(struct curvine *cv, const char *target, const char *path);
int curvine_link(struct curvine *cv, const char *existing, const char *path);
int curvine_chmod(struct curvine *cv, const char *path, uint32_t mode);
int curvine_chown(struct curvine *cv, const char *path, uint32_t uid, uint32_t gid, int flags); /* UINT32_MAX: keep */
int curvine_truncate(struct curvine *cv, const char *path, uint64_t size);
int curvine_utimens(struct curvine *cv, const char *path, uint64_t atime_ns, uint64_t mtime_ns, int flags);

/* Read a symlink into out (size bytes with the final zero). Errors: -ENAMETOOLONG. */
int curvine_readlink(struct curvine *cv, const char *path, char *out, size_t size);

/* Call each() for every entry of a directory, sorted by name (bytewise), with attributes. A negative result of each() ends
 * the listing and is returned. Memory does not grow with the directory. */
int curvine_list(struct curvine *cv, uint64_t inode, int (*each)(const struct curvine_dirent *entry, void *arg),
                 void *arg);

#ifdef __cplusplus
}
#endif
#endif
