/* SPDX-License-Identifier: Apache-2.0 */
/* Executes each kind of write to a file:// store, such as put, copy, delete and rename, on a file thread
 * (file_write.h). */
#include "ufs/file/file_write.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/error.h"
#include "base/log.h"

/* ---- steps, on a file thread ---- */

static int make_symlink(struct file_write *x)
{
    return symlinkat(x->w->attributes.target.p, x->parent, x->aside) < 0 ? -errno : 0;
}

static int put_symlink(struct file_write *x)
{
    const struct ufs_attributes *a = &x->w->attributes;
    struct timespec times[2];
    int r = file_make_aside(x, make_symlink);
    if (r < 0)
        return r;
    file_times_of(a, times);
    utimensat(x->parent, x->aside, times, AT_SYMLINK_NOFOLLOW);
    if (fchownat(x->parent, x->aside, a->uid, a->gid, AT_SYMLINK_NOFOLLOW) < 0 && errno == EDQUOT)
        return -EDQUOT;
    return file_move_in(x, x->parent, x->aside);
}

static int open_new(struct file_write *x)
{
    int r = file_check_key(x);
    return r ? r : x->w->attributes.target.n ? put_symlink(x) : file_open_aside(x);
}

static int open_parent(struct file_write *x)
{
    x->parent = file_open_parent(x->root, x->path, false, &x->name);
    return x->parent == -ENOENT ? -CV_STALE_IDENTITY : min(x->parent, 0);
}

static int open_end(struct file_write *x)
{
    int r = file_check_key(x);
    if (r != 0)
        return r;
    x->position = x->w->expect->size;
    x->fd = file_beneath(x->parent, x->name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK, 0);
    return min(x->fd, 0);
}

static bool has_identity(const struct stat *st, const struct ufs_identity *identity)
{
    struct ufs_identity now;
    file_identity_of(st, &now);
    return ufs_expected(identity, &now);
}

/* Fills in a copy's attributes. A whole copy takes from its source the attributes that the write does not set. */
static void inherit(struct ufs_write *w, const struct ufs_entry *from)
{
    struct ufs_attributes *a = &w->attributes;
    w->offset = 0;
    w->size = from->identity.size;
    if (!a->mtime_ns)
        a->mtime_ns = store_time_of((int64_t)from->identity.mtime_ns);
    if (!a->mode) {
        a->mode = S_IFREG | from->mode;
        a->uid = from->uid;
        a->gid = from->gid;
    }
}

static int copy(struct file_write *x)
{
    const struct ufs_write *w = x->w;
    struct ufs_entry before;
    struct stat st;
    int root cleanup(closep) = file_open_root(x->op, x->op->change->from_root);
    int from cleanup(closep) = root < 0 ? root : file_beneath(root, w->from.key.p, O_RDONLY | O_NONBLOCK, 0);
    if (from < 0)
        return from == -ENOENT ? -CV_SOURCE_CHANGED : from;
    if (fstat(from, &st) < 0 || !S_ISREG(st.st_mode) || !has_identity(&st, w->from.identity))
        return -CV_SOURCE_CHANGED;
    file_entry_of(&st, &before);
    if (w->kind == UFS_WRITE_COPY)
        inherit(&x->op->change->w, &before);
    int r = file_copy_range(x, from, w->offset, w->size);
    if (r < 0)
        return r;
    if (fstat(from, &st) < 0 || !has_identity(&st, &before.identity))
        return -CV_SOURCE_CHANGED;
    return w->kind == UFS_WRITE_COPY ? file_publish(x) : file_parts_record(x);
}

static int delete_directory(const struct file_write *x)
{
    int dir cleanup(closep) = file_beneath(x->parent, x->name, O_PATH | O_DIRECTORY | O_NOFOLLOW, 0);
    int r = dir < 0 ? dir : file_sweep(dir);
    return r == 0 && unlinkat(x->parent, x->name, AT_REMOVEDIR) < 0 ? -errno : r;
}

static int delete_file(struct file_write *x)
{
    if (fstatat(x->parent, x->name, &x->st, AT_SYMLINK_NOFOLLOW) < 0)
        return -errno;
    if (!has_identity(&x->st, x->w->expect))
        return -CV_STALE_IDENTITY;
    return unlinkat(x->parent, x->name, 0) < 0 ? -errno : 0;
}

static int delete_key(struct file_write *x)
{
    x->parent = file_open_parent(x->root, x->path, false, &x->name);
    int r = x->parent < 0 ? x->parent : strlen(x->path) < x->w->key.n ? delete_directory(x) : delete_file(x);
    if (r < 0)
        return r == -ENOENT || r == -ENOTDIR ? 0 : r;
    return fsync(x->parent) < 0 ? -errno : 0;
}

static int make_directory(struct file_write *x)
{
    if ((x->parent = file_open_parent(x->root, x->path, true, &x->name)) < 0)
        return x->parent;
    bool made = mkdirat(x->parent, x->name, 0777) == 0, in_place = text_equal(x->w->previous, x->w->key);
    if ((!made && errno != EEXIST) || fsync(x->parent) < 0)
        return -errno;
    if (made && in_place)
        x->op->change->w.previous.n = 0;
    x->fd = file_beneath(x->parent, x->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
    if (x->fd < 0)
        return x->fd;
    if (in_place && !made)
        return file_set_changed(x);
    return (x->w->replaces && !made ? file_reset_directory(x) : 0) ?: file_finish(x);
}

static char *path_of(struct text key)
{
    char *path = strndup(key.p, key.n - (key.n && key.p[key.n - 1] == '/'));
    if (!path)
        log_fatal(-ENOMEM, "write '%s'", key.p);
    return path;
}

static bool is_source(const struct file_write *x)
{
    struct ufs_identity now;
    file_identity_of(&x->st, &now);
    return ufs_is_source(&x->w->from, &now);
}

/* Returns whether an earlier attempt has done the rename: the destination then has the source's identity. */
static bool was_renamed(struct file_write *x)
{
    int fd cleanup(closep) = file_beneath(x->root, x->path, O_PATH | O_NOFOLLOW, 0);
    return x->w->from.identity && fd >= 0 && fstat(fd, &x->st) == 0 && is_source(x);
}

static int rename_key(struct file_write *x)
{
    char *path cleanup(freep) = path_of(x->w->from.key);
    const char *name = "";
    int root cleanup(closep) = file_open_root(x->op, x->op->change->from_root);
    int dir cleanup(closep) = root < 0 ? root : file_open_parent(root, path, false, &name);
    int r = dir < 0 ? dir : fstatat(dir, name, &x->st, AT_SYMLINK_NOFOLLOW) < 0 ? -errno : 0;
    if (r == 0 && !is_source(x))
        r = -CV_SOURCE_CHANGED;
    if (r < 0)
        return was_renamed(x) ? 0 : r;
    r = file_move_in(x, dir, name);
    return r >= 0 && fsync(dir) < 0 ? -errno : r;
}

/* The two steps of each kind of write. The body, if the kind has one, is written between them. */
static const struct row {
    int (*first)(struct file_write *x);
    int (*last)(struct file_write *x);
    enum ufs_verb verb;
    bool has_body;
} rows[UFS_WRITE_KINDS] = {
    [UFS_WRITE_PUT] = {open_new, file_publish, UFS_PUT, true},
    [UFS_WRITE_COPY] = {open_new, copy, UFS_PUT},
    [UFS_WRITE_DELETE] = {delete_key, NULL, UFS_DELETE},
    [UFS_WRITE_MKDIR] = {make_directory, NULL, UFS_PUT},
    [UFS_WRITE_RENAME] = {rename_key, NULL, UFS_PUT},
    [UFS_WRITE_ATTRIBUTES] = {open_parent, file_set_attributes, UFS_PUT},
    [UFS_WRITE_APPEND] = {open_end, file_finish, UFS_POST, true},
    [UFS_WRITE_SWEEP] = {file_sweep_aside, NULL, UFS_DELETE},
    [UFS_WRITE_BEGIN] = {file_parts_begin, NULL, UFS_POST},
    [UFS_WRITE_PART] = {file_parts_open, file_parts_record, UFS_PUT, true},
    [UFS_WRITE_PART_COPY] = {file_parts_open, copy, UFS_PUT},
    [UFS_WRITE_LIST_PARTS] = {file_parts_open, file_parts_list, UFS_LIST},
    [UFS_WRITE_COMPLETE] = {file_parts_complete, NULL, UFS_POST},
    [UFS_WRITE_ABORT] = {file_parts_abort, NULL, UFS_DELETE},
    [UFS_WRITE_LIST_UPLOADS] = {file_parts_list_uploads, NULL, UFS_LIST},
};

static void close_all(struct file_write *x)
{
    if (*x->aside)
        unlinkat(x->parent, x->aside, 0);
    x->aside[0] = '\0';
    x->fd = close_fd(x->fd);
    x->upload = close_fd(x->upload);
    x->parent = close_fd(x->parent);
    x->root = close_fd(x->root);
}

/* Runs the write's steps, and writes the part of the body that is loaded. Returns 0 if it needs the next part. */
static int run_steps(void *arg)
{
    struct file_write *x = arg;
    const struct row *row = &rows[x->w->kind];
    const struct ufs_body *b = &x->body;
    int r = x->cancelled ? -ECANCELED : b->result;
    if (r == 0 && x->root < 0)
        r = (x->root = file_open_root(x->op, x->op->ufs->root)) < 0 ? x->root : row->first(x);
    if (r == 0)
        r = file_write_all(x->fd, b->window, b->n, x->position + b->at);
    if (r == 0 && b->at + b->n < b->size)
        return 0;
    if (r == 0 && row->last)
        r = row->last(x);
    close_all(x);
    return r < 0 ? r : FILE_DONE;
}

/* ---- on the loop ---- */

static int deliver_found(struct file_write *x, int r)
{
    const struct ufs_write *w = x->w;
    const struct ufs_part *parts = (void *)x->found.p;
    struct file_upload *uploads = (void *)x->found.p;
    if (r == 0 && w->kind == UFS_WRITE_BEGIN)
        memcpy(w->ret_upload_id, x->found.p, x->found.n);
    for (size_t i = 0; w->kind == UFS_WRITE_LIST_PARTS && r >= 0 && i < x->found.n / sizeof(*parts); i++)
        r = w->each_part(x->op, &parts[i]);
    for (size_t i = 0; w->kind == UFS_WRITE_LIST_UPLOADS && i < x->found.n / sizeof(*uploads); i++) {
        const struct ufs_open_upload upload = {text_of(uploads[i].key), text_of(uploads[i].id), uploads[i].begun_ns};
        r = r < 0 ? r : w->each_upload(x->op, &upload);
        free(uploads[i].key);
    }
    return min(r, 0);
}

static void end_write(struct file_write *x, int result)
{
    struct ufs_op *op = x->op;
    op->ufs->counters.bytes_out += x->request.uploaded;
    x->request.key = x->w->key.p;
    file_request_end(op->ufs, &x->request, result);
    result = deliver_found(x, result);
    if (result == 0) {
        file_entry_of(&x->st, &op->entry);
        if (x->foreign_write)
            op->entry.identity = *x->w->expect;
        op->entry.tag = x->w->tag;
        op->bytes = x->w->size;
    } else if (x->body.result < 0) {
        memcpy(op->message, x->body.read.message, sizeof(op->message));
    }
    close_all(x); /* descriptors are still open here only if the loop is stopping */
    ufs_body_fini(&x->body);
    buf_fini(&x->found);
    free(x->path);
    free(x);
    ufs_finish(op, result);
}

static void on_loaded(void *arg, int result);

static void on_worked(struct io_op *io, int result)
{
    struct file_write *x = container_of(io, struct file_write, io);
    if (result >= 0)
        x->request.uploaded += x->body.n;
    if (result == 0)
        ufs_body_load(&x->body, x->body.at + x->body.n, on_loaded, x);
    else
        end_write(x, min(result, 0));
}

static void on_loaded(void *arg, int result)
{
    struct file_write *x = arg;
    io_work(x->op->ufs->loop, &x->io, run_steps, x, on_worked);
}

static void cancel(struct ufs_op *op)
{
    struct file_write *x = op->state;
    x->cancelled = true;
    ufs_body_cancel(&x->body);
}

void file_write(struct ufs *u, struct ufs_op *op)
{
    const struct ufs_write *w = &op->change->w;
    struct file_write *x = malloc(sizeof(*x));
    if (!x)
        log_fatal(-ENOMEM, "write to %s", u->uri);
    *x = (struct file_write){
        .op = op, .w = w, .root = -1, .parent = -1, .upload = -1, .fd = -1, .path = path_of(w->key)};
    op->state = x;
    op->cancel = cancel;
    file_request_begin(u, &x->request, rows[w->kind].verb);
    if (!rows[w->kind].has_body || w->attributes.target.n) {
        on_loaded(x, 0);
        return;
    }
    uint64_t had = w->kind == UFS_WRITE_APPEND ? w->expect->size : 0;
    x->body = (struct ufs_body){.loop = u->loop, .source = w->source, .offset = w->offset + had, .size = w->size - had};
    ufs_body_load(&x->body, 0, on_loaded, x);
}
