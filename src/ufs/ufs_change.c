/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and copies a write, and passes it to the store's driver (ufs_change.h). */
#include "ufs/ufs_change.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/ufs_content_type.h"
#include "ufs/ufs_text.h"

#define TEXTS 6 /* the number of texts that a change copies */

static const struct {
    const char *name;
    unsigned ability;
    bool of_upload;
} kinds[UFS_WRITE_KINDS] = {
    [UFS_WRITE_PUT] = {"write"},
    [UFS_WRITE_COPY] = {"copy to", UFS_CAN_COPY},
    [UFS_WRITE_DELETE] = {"delete"},
    [UFS_WRITE_MKDIR] = {"make the directory"},
    [UFS_WRITE_RENAME] = {"rename to", UFS_CAN_RENAME},
    [UFS_WRITE_ATTRIBUTES] = {"set the attributes of", UFS_CAN_RENAME},
    [UFS_WRITE_DESCRIBE] = {"describe", UFS_CAN_DESCRIBE},
    [UFS_WRITE_TAGS] = {"set the tags of", UFS_CAN_TAG},
    [UFS_WRITE_FINISH] = {"set the ACL of", UFS_CAN_DESCRIBE},
    [UFS_WRITE_APPEND] = {"append to", UFS_CAN_APPEND},
    [UFS_WRITE_SWEEP] = {"delete the temporary files of", UFS_CAN_RENAME},
    [UFS_WRITE_BEGIN] = {"begin to upload"},
    [UFS_WRITE_PART] = {"upload a part of", 0, true},
    [UFS_WRITE_PART_COPY] = {"copy a part of", UFS_CAN_COPY_PARTS, true},
    [UFS_WRITE_LIST_PARTS] = {"list the parts of", 0, true},
    [UFS_WRITE_COMPLETE] = {"complete", 0, true},
    [UFS_WRITE_ABORT] = {"abort the upload of", 0, true},
    [UFS_WRITE_LIST_UPLOADS] = {"list the uploads of"},
};

static struct text copy_text(char **at, struct text t, bool with_slash)
{
    char *p = *at;
    if (t.n)
        memcpy(p, t.p, t.n);
    if (with_slash && t.n && t.p[t.n - 1] != '/')
        p[t.n++] = '/';
    *at += t.n + 1;
    return (struct text){p, t.n};
}

static struct ufs_change *change_new(const struct ufs *u, const struct ufs_write *w)
{
    struct text root = text_of(w->from.ufs ? w->from.ufs->root : u->root);
    size_t n = (size_t)w->key.n + 1 + w->previous.n + 1 + w->from.key.n + w->upload_id.n + w->attributes.target.n +
               root.n + TEXTS;
    struct ufs_change *c = calloc(1, sizeof(*c) + n);
    if (!c)
        log_fatal(-ENOMEM, "write to %s", u->uri);
    char *at = c->texts;
    struct ufs_attributes *a = &c->w.attributes;
    c->w = *w;
    c->name = kinds[w->kind].name;
    c->w.key = copy_text(&at, w->key, w->kind == UFS_WRITE_MKDIR);
    c->w.from.key = copy_text(&at, w->from.key, false);
    c->w.previous = copy_text(&at, w->previous, w->kind == UFS_WRITE_MKDIR);
    c->w.upload_id = copy_text(&at, w->upload_id, false);
    c->from_root = copy_text(&at, root, false).p;
    a->target = copy_text(&at, a->target, false);
    c->w.from.ufs = NULL;
    if (w->expect)
        c->w.expect = memcpy(&c->expect, w->expect, sizeof(c->expect));
    if (w->from.identity)
        c->w.from.identity = memcpy(&c->from, w->from.identity, sizeof(c->from));
    if (w->kind == UFS_WRITE_COPY && w->from.identity)
        c->w.size = c->from.size;
    if (!w->tag)
        c->w.tag = random_u64() | 1;
    if (a->target.n)
        a->mode = S_IFLNK | 0777;
    else if (a->mode && !(a->mode & S_IFMT))
        a->mode |= w->kind == UFS_WRITE_MKDIR ? S_IFDIR : S_IFREG;
    return c;
}

/* Returns whether a key is a plain path. File systems would read "a//b" and "a/../b" as other keys. */
static bool is_path(const char *key)
{
    for (size_t n; *key; key += n + (key[n] == '/')) {
        n = strcspn(key, "/");
        if (n <= 2 && strspn(key, ".") == n)
            return false;
    }
    return true;
}

/* Validates a write. A missing argument would be dangerous: S3 would take a DELETE without a key for the bucket, and an
 * abort without an upload id for the object. */
static int check_write(const struct ufs *u, const struct ufs_write *w)
{
    bool has_from = w->kind == UFS_WRITE_COPY || w->kind == UFS_WRITE_PART_COPY || w->kind == UFS_WRITE_RENAME;
    if (!(u->abilities & UFS_CAN_WRITE))
        return -EROFS;
    if (kinds[w->kind].ability & ~u->abilities)
        return -EOPNOTSUPP;
    if (w->kind == UFS_WRITE_LIST_UPLOADS)
        return 0;
    if ((!w->key.n && w->kind != UFS_WRITE_MKDIR) || strlen(w->key.p) != w->key.n || (has_from && !w->from.key.n))
        return -EINVAL;
    if ((u->abilities & UFS_CAN_RENAME) && !(is_path(w->key.p) && is_path(w->from.key.p)))
        return -EINVAL;
    if (w->kind == UFS_WRITE_ATTRIBUTES && !w->expect)
        return -EINVAL;
    if (w->kind == UFS_WRITE_APPEND && (!w->expect || w->expect->size > w->size))
        return -EINVAL;
    return kinds[w->kind].of_upload && !w->upload_id.n ? -EINVAL : 0;
}

/* Returns whether a file system loses nothing by dropping this header of an object. That holds if the file's attributes
 * or name have the value, or if every object has the header. */
static bool is_implied(const char *line, struct text key)
{
    static const char *const starts[] = {"x-amz-meta-mtime:",
                                         "x-amz-meta-mode:",
                                         "x-amz-meta-uid:",
                                         "x-amz-meta-gid:",
                                         "x-amz-meta-xattr:",
                                         "x-amz-tagging-count:",
                                         "x-amz-checksum-",
                                         "x-amz-server-side-encryption: AES256\n",
                                         "x-amz-storage-class: STANDARD\n",
                                         "x-amz-storage-class: Standard\n",
                                         "x-amz-storage-class: Hot\n",
                                         "content-type: application/octet-stream\n",
                                         "content-type: binary/octet-stream\n"};
    char type[128];
    for (size_t i = 0; i < array_size(starts); i++)
        if (ufs_begins(line, starts[i]))
            return true;
    snprintf(type, sizeof(type), "content-type: %s\n", ufs_content_type(key) ?: "");
    return ufs_begins(line, type);
}

/* Records an object's headers (its description) as lost, since a file system cannot store them. The write's message
 * will name them. */
static void drop_description(struct ufs_change *c)
{
    struct buf lines cleanup(buf_fini) = {};
    ufs_print(&lines, TEXT_FMT, TEXT_ARG(c->w.attributes.description));
    for (const char *line = ufs_string(&lines), *end; (end = strchr(line, '\n')); line = end + 1)
        if (!is_implied(line, c->w.key))
            ufs_change_drop(c, line);
}

static void end_unsent(struct loop_job *job)
{
    struct ufs_op *op = container_of(job, struct ufs_change, refusal)->op;
    ufs_finish(op, op->result);
}

void ufs_change_start(struct ufs *u, struct ufs_op *op, const struct ufs_write *w, bool blind,
                      void (*done)(struct ufs_op *))
{
    struct ufs_change *c = change_new(u, w); /* copied first, because w may point into op */
    ufs_begin(u, op, done);
    op->change = c;
    c->op = op;
    c->blind = blind;
    if (c->w.attributes.foreign && c->w.attributes.description.n && !(u->abilities & UFS_CAN_DESCRIBE))
        drop_description(c);
    op->result = check_write(u, &c->w);
    if (op->result == 0 && (w->key.n || w->kind != UFS_WRITE_MKDIR)) { /* a MKDIR of the root needs no request */
        u->ops->write(u, op);
        return;
    }
    c->refusal.run = end_unsent;
    loop_post(u->loop, &c->refusal);
}
