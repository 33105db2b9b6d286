/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes to a file:// store. A new file is written to a temporary file, synced, and renamed into its place. Our check
 * of a condition and the rename are not atomic, except for the condition that the key holds nothing.
 *
 *      file_write.c   the steps of each kind of write
 *      file_parts.c   uploads in parts
 *      file_place.c   parents, conditions, the rename
 *      file_attributes.c   what a write sets, and what a new file inherits
 *
 * The functions below block: they run on a file thread.
 */
#pragma once

#include "ufs/file/file_job.h"
#include "ufs/ufs_body.h"

#define FILE_DONE       1 /* a step's result: the write has succeeded, and no step follows */
#define FILE_NAME_BYTES 64

struct file_write {
    struct ufs_op *op;
    const struct ufs_write *w;
    struct io_op io;
    struct ufs_body body;
    struct ufs_metered request;
    _Atomic bool cancelled;
    int root, parent, upload;    /* open directories: the store's, the key's parent, the upload's */
    int fd;                      /* the file that receives the bytes */
    uint64_t position;           /* the offset in `fd` at which the body is written */
    char *path;                  /* the key without a final '/' */
    const char *name;            /* the last component of `path` */
    char aside[FILE_NAME_BYTES]; /* a temporary name in parent, deleted at the end; "": none */
    bool foreign_write;          /* in UFS_WRITE_ATTRIBUTES: another program has changed the file's content */
    struct stat st;              /* the status of the written file */
    /* The result for the caller: an upload's id, or an array of struct ufs_part or struct file_upload. */
    struct buf found;
};

struct file_upload {
    char *key, id[FILE_NAME_BYTES];
    uint64_t begun_ns;
};

int file_parts_begin(struct file_write *x);
int file_parts_open(struct file_write *x);
int file_parts_record(struct file_write *x);
int file_parts_list(struct file_write *x);
int file_parts_complete(struct file_write *x);
int file_parts_abort(struct file_write *x);
int file_parts_list_uploads(struct file_write *x);
/* Empties a directory that holds only the leftovers of killed writers. Errors: -ENOTEMPTY. */
int file_sweep(int dir);

/* Returns a descriptor of the path's parent directory, and sets *ret_name to the last component. */
int file_open_parent(int root, char *path, bool make, const char **ret_name);
/* Opens the key's directory as x->parent, and checks that the key holds what the write expects. Returns FILE_DONE if an
 * earlier run of this write has succeeded. */
int file_check_key(struct file_write *x);
/* Chooses a temporary name, x->aside, and calls make(), which must create that name in x->parent or return -EEXIST. */
int file_make_aside(struct file_write *x, int (*make)(struct file_write *x));
/* Executes UFS_WRITE_SWEEP: deletes the temporary files that interrupted writes with this tag have left. */
int file_sweep_aside(struct file_write *x);
/* Opens x->fd as a new, hidden file. */
int file_open_aside(struct file_write *x);
/* Copies a range of the file `from` to the same offset in x->fd. */
int file_copy_range(struct file_write *x, int from, uint64_t offset, uint64_t n);
/* Renames dir/name to the key, if the condition still holds. */
int file_move_in(struct file_write *x, int dir, const char *name);
/* Finishes the temporary file of file_open_aside(): sets its attributes, syncs it, and renames it to the key. */
int file_publish(struct file_write *x);
int file_write_all(int fd, const void *p, size_t n, uint64_t offset);

void file_times_of(const struct ufs_attributes *a, struct timespec ret[2]);
/* Gives the new file x->fd its own and its inherited attributes, and syncs it. */
int file_finish(struct file_write *x);
/* For ufs_write.replaces: removes the "user." attributes of x->fd, and resets its ACLs to those of a new directory. */
int file_reset_directory(struct file_write *x);
/* Sets only the attributes of x->fd that have changed, and syncs it. */
int file_set_changed(struct file_write *x);
/* Executes UFS_WRITE_ATTRIBUTES. x->parent must be open. */
int file_set_attributes(struct file_write *x);
