/* SPDX-License-Identifier: Apache-2.0 */
/* Lists or deletes one page of write-back's staging objects in a store. */
#include "master/writeback/master_staged.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/ufs_write.h"
#include "wire/writeback_flags.h"

#define REQUEST_NS (10 * NS_PER_S)
#define ENOUGH     (-ENODATA) /* the code with which a callback ends a listing early */

struct staged_deletion {
    struct ufs_op op;
    struct master_staged *of;
    struct rec_listed_object object;
};

static void finish(struct master_staged *s, int result)
{
    s->result = result;
    s->page.orphan_keys = wire_list_of(&s->keys, s->page.orphan_keys.count);
    s->page.next = (struct text){(const char *)s->last.p, s->full ? (uint32_t)s->last.n : 0};
    s->done(s);
}

static int begin(struct master_staged *s, struct ufs **ret)
{
    s->keys.n = s->page.orphan_keys.count = 0;
    s->full = false;
    return master_ufs_of(s->ufs, s->attachment, ret);
}

static int add(struct master_staged *s, const struct rec_listed_object *o)
{
    int r = rec_listed_object_append(&s->keys, o);
    s->page.orphan_keys.count += r == 0;
    return r;
}

/* ---- listing ---- */

static int take_entry(struct ufs_op *op, const struct ufs_entry *e)
{
    struct master_staged *s = container_of(op, struct master_staged, op);
    const struct text staging = TEXT(WRITEBACK_STAGING);
    const int order = text_compare((struct text){e->key.p, min(e->key.n, staging.n)}, staging);
    if (order != 0)
        return order > 0 ? ENOUGH : 0;
    s->full = s->page.orphan_keys.count == ORPHAN_KEYS_PER_PAGE;
    if (s->full)
        return ENOUGH;
    const struct rec_listed_object o = {e->key, text_of(e->identity.etag),
                                        e->type == UFS_DIRECTORY ? 0 : e->identity.size, e->identity.mtime_ns};
    s->last.n = 0;
    return buf_append(&s->last, e->key.p, e->key.n) ?: add(s, &o);
}

static void list(struct master_staged *s);

static void listed(struct ufs_op *op)
{
    struct master_staged *s = container_of(op, struct master_staged, op);
    if (op->result == -ERESTART)
        return list(s);
    finish(s, op->result == ENOUGH || op->result == -ENOENT ? 0 : op->result);
}

static void list(struct master_staged *s)
{
    struct ufs *u;
    int r = begin(s, &u);
    if (r < 0)
        return finish(s, r);
    s->op = (struct ufs_op){.deadline_ns = s->deadline_ns ?: clock_ns() + REQUEST_NS, .cursor = &s->cursor};
    ufs_list(u, &s->op, s->directory, s->after, 0, false, take_entry, listed);
}

void master_staged_list(struct master_staged *s, struct text directory, struct text after)
{
    s->cursor.last.n = s->cursor.token.n = 0;
    s->directory = directory;
    s->after = after.n || directory.n ? after : TEXT(WRITEBACK_STAGING);
    list(s);
}

/* ---- deleting ---- */

static void deleted(struct ufs_op *op)
{
    struct staged_deletion *d = container_of(op, struct staged_deletion, op);
    struct master_staged *s = d->of;
    const int r = op->result ?: add(s, &d->object);
    if (r < 0 && r != -CV_STALE_IDENTITY && r != -ENOTEMPTY)
        s->result = r;
    if (--s->running == 0)
        finish(s, s->result);
}

void master_staged_delete(struct master_staged *s, const struct wire_list *keys)
{
    struct ufs *u;
    assert(!s->deletions);
    int r = begin(s, &u);
    if (r < 0 || !keys->count)
        return finish(s, r);
    s->deletions = calloc(keys->count, sizeof(*s->deletions));
    if (!s->deletions)
        return finish(s, -ENOMEM);
    rec_for_each (listed_object, o, keys) {
        struct staged_deletion *d = &s->deletions[s->running++];
        struct ufs_identity listed_as = {.size = o.size, .mtime_ns = o.mtime_ns};
        snprintf(listed_as.etag, sizeof(listed_as.etag), TEXT_FMT, TEXT_ARG(o.etag));
        *d = (struct staged_deletion){{.deadline_ns = s->deadline_ns ?: clock_ns() + REQUEST_NS}, s, o};
        const struct ufs_write w = {UFS_WRITE_DELETE, o.key, o.key.p[o.key.n - 1] == '/' ? NULL : &listed_as};
        ufs_write(u, &d->op, &w, deleted);
    }
}

void master_staged_fini(struct master_staged *s)
{
    ufs_cursor_fini(&s->cursor);
    buf_fini(&s->keys);
    buf_fini(&s->last);
    free(s->deletions);
}
