/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes to HDFS. A new file is written under a temporary name, gets its attributes, and is renamed into its place.
 * HDFS has no conditions, but a plain rename replaces nothing; before any other change we check the key.
 *
 *      hdfs_write.c      the stages of each kind of write; delete, mkdir, append
 *      hdfs_parts.c      uploads in parts
 *      hdfs_temporary.c  names and deletes temporary files
 *      hdfs_inherit.c    what a new file takes from the previous one
 *      hdfs_reset.c      what a directory loses when a new one takes its name
 *      hdfs_place.c      content, attributes, the condition, the rename
 *
 * A stage makes some calls, and then ends with hdfs_next().
 */
#pragma once

#include "ufs/hdfs/hdfs_job.h"

#define HDFS_DONE        1    /* a stage's result: the write has succeeded, so skip the other stages */
#define HDFS_XATTR_BYTES 3000 /* the largest xattr value, since it travels in the URL, in hex */

struct hdfs_write {
    struct hdfs_job job;
    struct ufs_op *op;
    struct ufs_write *w;
    void (*const *stage)(struct hdfs_write *x); /* the next stage; a NULL entry ends the list */
    char *file;                                 /* the path that is written or moved */
    char *other;        /* holds the path of an HDFS call that is about neither the key nor `file` */
    char *upload;       /* the upload's directory */
    const char *litter; /* a path that is deleted when the write ends */
    struct ufs_body body;
    struct ufs_memory_source memory;
    struct ufs_entry made; /* the last status of `file` */
    json_t *previous, *acl,
        *xattrs;        /* The previous file's FileStatus, ACL entries and response to GETXATTRS. NULL: none. */
    bool in_place;      /* the attributes are set on the existing file, and no new one is written */
    bool foreign_write; /* the file that is changed in place has other content than expected */
    bool key_exists;
    bool deletes_key; /* the old file is deleted before the rename, so `litter` may be the only copy */
    bool may_appear;  /* a DataNode has not responded to the CREATE of `litter`, and may still execute it */
    struct {
        uint64_t deadline_ns;
        uint32_t response_ms;
        struct ufs_watch *watch;
        bool transient;
    } caller;  /* the caller's values of those fields of `op` that change while `litter` is deleted */
    size_t at; /* the progress of a stage; 0 at its start */
    json_t *listing;
    char user[HDFS_NAME_BYTES], group[HDFS_NAME_BYTES];
    int result; /* a failure that hdfs_keep() has saved while further requests check the outcome */
    char message[sizeof(((struct ufs_op *)0)->message)];
};

static inline struct hdfs_write *hdfs_write_of(struct hdfs_job *j)
{
    return container_of(j, struct hdfs_write, job);
}

void hdfs_parts_begin(struct hdfs_write *x);
void hdfs_parts_name(struct hdfs_write *x);
void hdfs_parts_open(struct hdfs_write *x);
void hdfs_parts_list(struct hdfs_write *x);
void hdfs_parts_join(struct hdfs_write *x);
void hdfs_parts_abort(struct hdfs_write *x);
void hdfs_parts_list_uploads(struct hdfs_write *x);

void hdfs_temporary_name(struct hdfs_write *x);
void hdfs_temporary_sweep(struct hdfs_write *x);
/* Deletes the file that the write would leave behind (x->litter), and then ends the write with this result. It serves
 * as the callback web_job.before_end. */
void hdfs_temporary_delete(struct web_job *web, int result);

void hdfs_stat_previous(struct hdfs_write *x);
/* Gives the file the previous one's xattrs. For a change in place, removes those that do not stay. */
void hdfs_inherit_xattrs(struct hdfs_write *x);
void hdfs_inherit_acl(struct hdfs_write *x);
void hdfs_inherit_replication(struct hdfs_write *x);

/* These steps of a MKDIR with ufs_write.replaces make an existing directory like a new one: they remove its "user."
 * attributes and reset its ACL. */
void hdfs_reset_xattrs(struct hdfs_write *x);
void hdfs_reset_acl(struct hdfs_write *x);

void hdfs_create(struct hdfs_write *x);
void hdfs_set_time(struct hdfs_write *x);
void hdfs_check_size(struct hdfs_write *x);
void hdfs_set_xattrs(struct hdfs_write *x);
void hdfs_set_mode(struct hdfs_write *x);
void hdfs_set_owner(struct hdfs_write *x);
void hdfs_check_key(struct hdfs_write *x);
void hdfs_make_parent(struct hdfs_write *x);
void hdfs_move_in(struct hdfs_write *x);

/* Runs the next stage if the result is 0, and otherwise ends the write. */
void hdfs_next(struct hdfs_job *j, int result);
/* hdfs_keep() saves a call's result and message before further calls. hdfs_restore() puts the message back, and returns
 * the result. */
void hdfs_keep(struct hdfs_write *x, int result);
int hdfs_restore(struct hdfs_write *x);
/* Replaces *path by the formatted text, and returns it. */
const char *hdfs_path(char **path, const char *format, ...) __attribute__((format(printf, 2, 3)));
void hdfs_put_xattr(struct hdfs_job *j, const char *path, const struct ufs_xattr *xattr,
                    void (*then)(struct hdfs_job *, int));
