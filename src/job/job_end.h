/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives a copy job one set of blocking calls for its source and its destination (its *ends*). An end is a directory of
 * the namespace or of a store, and names are relative to it. Any thread but the loop's may call. A call is cancelled as
 * client/rpc/client_thread.h says. `why` has JOB_WHY_SIZE bytes and gets the reason of an error.
 */
#pragma once

#include "client/curvine.h"
#include "job/job_paths.h"
#include "ufs/ufs_write.h"

struct job_end {
    struct curvine *cv;
    struct loop *loop;
    struct ufs *ufs;           /* the store; NULL: this end is in the namespace */
    bool absent;               /* a store whose directory does not exist: it has no ufs, and no names */
    char shown[JOB_PATH_SIZE]; /* the end's name in messages: ":/data" or the URI */
    char only[JOB_PATH_SIZE];  /* the one file of the directory that the user has named; "": the whole directory */
};

/* Returns for how long after its last progress a job retries a store: the deadline of its session, but at least two
 * minutes. cv may be NULL. */
uint32_t job_deadline_ms(const struct curvine *cv);

/* Applies job_deadline_ms() to operations on a store. */
struct job_watch {
    struct ufs_watch watch;
    uint32_t deadline_ms;
};
struct ufs_watch *job_watch_init(struct job_watch *w, const struct job_end *e);

struct job_entry {
    enum ufs_type type;
    struct ufs_identity identity; /* for a file of the namespace, identity.mtime_ns holds the content's version */
    uint64_t inode;               /* the inode in the namespace; 0 for an entry of a store */
    uint64_t mtime_ns;
    uint32_t mode, uid, gid; /* mode 0: not known */
    struct ufs_metadata metadata;
    bool unfinished;
    uint64_t tag; /* metadata, unfinished and tag come only from job_end_stat() of a store: see struct ufs_entry */
};
struct job_entry job_entry_of_attr(const struct curvine_attr *a);
struct job_entry job_entry_of_object(const struct ufs_entry *e);

/* Returns whether the ETag is an MD5, or with "-N" that of N parts. Other ETags cannot be compared between objects. */
bool job_etag_is_checksum(const char *etag);

/* The source and the destination of a copy, with an event loop for their stores. Zero it before job_ends_open(), and
 * call job_ends_close() even after an error. Errors: -ENOENT there is no such source; -EPERM a store in a job without
 * JOB_STORES; those of the stores. */
struct job_ends {
    struct loop *loop;
    struct job_end from, to;
    bool to_bucket;   /* the destination has keys, not directories */
    bool server_side; /* the destination's store can copy from the source itself */
};
int job_ends_open(struct job_ends *e, struct curvine *cv, const struct rec_job *job, const struct rec_job_spec *spec,
                  char *why);
/* Opens only the destination e->to, which must be a store. */
int job_ends_open_store(struct job_ends *e, const struct rec_job_end *store, char *why);
/* Creates the directory of an absent destination. Its parent must exist. */
int job_ends_make(struct job_ends *e, const struct rec_job_spec *spec, char *why);
void job_ends_close(struct job_ends *e);

/* Writes the full namespace path of a name. Errors: -ENAMETOOLONG. */
int job_end_path(const struct job_end *e, const char *name, char path[JOB_PATH_SIZE]);

/* Gets the attributes of a name. The name "" is the directory itself. Errors: -ENOENT. */
int job_end_stat(const struct job_end *e, const char *name, struct job_entry *ret, char *why);

/* Appends the extended attributes of a store's file to `list` (base/syntax/xattr_list.h). Returns 1 if the file also
 * has an ACL. */
int job_end_xattrs(const struct job_end *e, const char *name, struct buf *list, char *why);

/* Blocking forms of ufs_write(), and of one page of a recursive ufs_list(), which returns 1 if more follows. The end
 * must be a store. each() runs on the loop. */
int job_end_write(const struct job_end *e, const struct ufs_write *w, char *why);
int job_end_list(const struct job_end *e, const char *prefix, const char *after, struct ufs_cursor *cursor,
                 uint32_t max, int (*each)(const struct ufs_entry *entry, void *arg), void *arg, char *why);

/* Upload a whole object from a local file, and download one into a local file. The end must be a store. */
int job_end_upload(const struct job_end *e, const char *key, int fd, uint64_t size, char *why);
int job_end_download(const struct job_end *e, const char *key, int fd, char *why);

/* A copy writes a file of the namespace under a name that begins like this, until the file is whole. */
#define JOB_TEMPORARY ".cv-copy-"
