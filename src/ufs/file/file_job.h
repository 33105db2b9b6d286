/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The driver of file://, which uses a local or NFS directory as a store. Calls that may block run on the loop's file
 * threads. Paths are resolved beneath the directory (openat2, RESOLVE_BENEATH), so a symlink in it cannot lead out. A
 * file's identity is its inode number, mtime and size.
 *
 *      file.c         the store, stat, get and directories
 *      file_write.c   writes; its header lists the files below it
 *      file_job.c     their common code
 */
#pragma once

#include <sys/stat.h>

#include "ufs/ufs_meter.h"
#include "ufs/ufs_piece.h"
#include "ufs/ufs_tree.h"

#define PIECE_BYTES (1u << 20)

struct file_ufs {
    int dir_fd; /* held open to keep the file system mounted: an empty mount point would look as if all was deleted */
};

struct file_job {
    struct ufs_op *op;
    struct io_op io;
    struct ufs_metered request;
    bool cancelled;
    char *key;
    struct ufs_identity want; /* the identity that a get expects */
    bool has_want;
    uint64_t offset, left;
    int root, fd; /* root: the store's directory */
    int (*work)(void *job);
    struct ufs_piece *piece;
    struct ufs_flow flow;
    bool paused; /* the get waits, because its receiver holds too many buffers */
    bool has_acl;
    struct stat st;
    uint64_t tag;
    char *target;      /* in a stat: the target of a symlink */
    struct buf xattrs; /* in a stat: the xattrs of a file or directory */
    struct ufs_level *level;
};

struct file_job *file_job_new(struct ufs_op *op, struct text key);
/* Runs work(j) on a file thread, with j->root open. */
void file_job_work(struct file_job *j, int (*work)(void *job), void (*done)(struct io_op *, int));
void file_job_end(struct file_job *j, const char *what, int result);

/* Begins to meter an operation, which counts as one request. */
void file_request_begin(struct ufs *u, struct ufs_metered *request, enum ufs_verb verb);
void file_request_end(const struct ufs *u, struct ufs_metered *request, int result);

/* Opens the store's directory. Each operation does that by its path, since the directory may have been renamed or
 * replaced. Returns a descriptor. Errors: -CV_UNREACHABLE, with op->message. */
int file_open_root(struct ufs_op *op, const char *path);
/* Opens a path without leaving dir_fd. Returns a descriptor, or -errno. */
int file_beneath(int dir_fd, const char *path, uint64_t flags, uint64_t mode);
/* Like file_beneath(), but component by component, for kernels before 5.6. */
int file_walk_beneath(int dir_fd, const char *path, int flags, mode_t mode);
void file_identity_of(const struct stat *st, struct ufs_identity *ret);
/* Writes the file's version, which is its ctime (attachment/change_stamp.h). */
void file_version_of(const struct stat *st, char ret[UFS_VERSION_SIZE]);
void file_entry_of(const struct stat *st, struct ufs_entry *ret);
int file_read_target(int root, const char *key, int at, const char *name, char **ret);

/* Stores a write's tag (its idempotency token) in an extended attribute of the file, where the file system has them.
 * The tag is valid until the file's mtime changes. */
void file_set_tag(int fd, uint64_t tag);
uint64_t file_tag(int dir_fd, const char *path, const struct stat *st);

/* Calls each() for every extended attribute. Stops at the first error of each(). A file system without extended
 * attributes has none. */
int file_each_xattr(int fd, int (*each)(void *arg, const char *name, struct text value), void *arg);

void file_write(struct ufs *u, struct ufs_op *op);
