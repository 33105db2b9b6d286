/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that open, create and close files, and that reassert handles. A handle records, in the leader's memory
 * only, that a session has an inode open. It keeps an unlinked inode alive. An open changes no row unless it creates or
 * truncates. Its response has the file's layout.
 *
 * A client with a catalog opens an unchanged object without a handle. Such an open is a read, and bypasses the apply
 * thread.
 */
#include <dirent.h>
#include <fcntl.h>

#include "meta/lease/meta_pause.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/lease/meta_overwrite.h"
#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_provisional.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_link_copies.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/task/writeback_first.h"
#include "meta/writeback/task/writeback_rewrite.h"
#include "meta/writeback/writeback.h"
#include "wire/catalog.h"
#include "wire/meta_flags.h"

/* The permissions that these open flags need. */
static int mask_of(uint32_t flags)
{
    switch (flags & O_ACCMODE) {
    case O_RDONLY: return flags & OPEN_EXEC ? MAY_EXEC : MAY_READ;
    case O_WRONLY: return MAY_WRITE;
    default: return MAY_READ | MAY_WRITE;
    }
}

static int check_open(const struct run *u, const struct meta_inode *i, uint32_t flags)
{
    const struct meta_caller *c = &u->q->caller;
    int mask = mask_of(flags);
    if (flags & O_TRUNC)
        mask |= MAY_WRITE;
    if (mask & MAY_WRITE && u->q->rights.read_only)
        return -CV_KEY_READ_ONLY;
    if (S_ISLNK(i->mode))
        return -ELOOP;
    if (S_ISDIR(i->mode) && (mask & MAY_WRITE || flags & O_CREAT))
        return -EISDIR;
    if (flags & O_DIRECTORY && !S_ISDIR(i->mode))
        return -ENOTDIR;
    if (mask & MAY_WRITE && S_ISREG(i->mode) && read_only(u, i->attachment))
        return -CV_READ_ONLY_MOUNT;
    int r = may(c, i, mask);
    bool overwrites = mask & MAY_WRITE && (flags & (O_APPEND | O_TRUNC)) != O_APPEND;
    return r == 0 && overwrites && i->flags & INODE_APPEND ? -EPERM : r;
}

/* Refuses an open that could change only one copy of a linked file. */
static int check_links(struct run *u, const struct meta_inode *i, uint32_t flags)
{
    return flags & (O_ACCMODE | O_TRUNC) && !was_acknowledged(u) ? link_copies_check_change(u, i) : 0;
}

/* Read the rows for an open: those to truncate with O_TRUNC, and otherwise the layout. */
static int read_opening(struct run *u, struct meta_inode *i, uint32_t flags, struct truncation *truncation,
                        struct rec_layout *layout)
{
    int r = S_ISREG(i->mode) ? writeback_read_opening(u, i, !(flags & (O_ACCMODE | O_TRUNC))) : 0;
    if (r < 0)
        return r;
    if (flags & O_TRUNC && S_ISREG(i->mode))
        return truncation_read(u, i, 0, truncation);
    return layout_read(u, i, 0, EXTENTS_OPEN, (flags & O_ACCMODE) != O_RDONLY, layout);
}

static int handle_new(struct run *u, const struct meta_inode *i, uint32_t flags, uint64_t *ret)
{
    struct session_table *t = &u->m->sessions;
    struct session *s = session_find(t, u->q->caller.session);
    struct handle *h;
    uint64_t number;
    if (u->replayed) { /* the client reasserts the handle, unless it has closed it */
        *ret = u->result.handle = u->replayed->handle;
        return 0;
    }
    do /* skip numbers in use: they wrap after 2^32 handles under one leader */
        number = (uint64_t)u->m->epoch << 32 | ++t->next_handle;
    while (handle_find(t, number));
    if (u->logged)
        number = delegation_handle(u->logged->inode, 0);
    const bool reopens = mask_of(flags) & MAY_WRITE && i->size && i->writeback_due_ns && !handle_shared(t, i->id, 0);
    int r = handle_add(t, s, number, i->id, flags, &h);
    if (r < 0)
        return u->logged && r == -ENFILE ? 0 : r;
    h->orphan = i->flags & INODE_ORPHAN;
    h->overwrites = u->logged && handle_writes(h); /* a mount announces no overwrites under a delegation */
    h->inherited = s->opens_again;
    h->made = u->may_provide;
    h->reopened_ns = reopens ? u->now_ns : 0;
    *ret = u->result.handle = number;
    return 0;
}

/* Create a handle for an existing inode, and truncate the file for O_TRUNC. */
static int open_existing(struct run *u, struct meta_inode *i, uint32_t flags, struct truncation *truncation,
                         uint64_t *handle, struct rec_layout *layout)
{
    bool truncate = flags & O_TRUNC && S_ISREG(i->mode);
    int r = truncate ? truncation_reserve(u, truncation, 2, 2 * PUT_INODE_BYTES) : 0;
    if (r == 0)
        r = handle_new(u, i, flags, handle);
    struct handle *h = r == 0 ? handle_find(&u->m->sessions, *handle) : NULL;
    if (r == 0 && truncate) {
        truncation_put(u, i, truncation, mask_of(flags) & MAY_WRITE ? *handle : 0);
        put_inode(u, i);
        layout_head(u, i, (flags & O_ACCMODE) != O_RDONLY, layout);
    }
    if (h)
        writeback_rewrite_note_open(u, i, h);
    if (h && handle_writes(h) && !u->logged && !h->inherited) {
        h->needs_write_lease = layout->flags & LAYOUT_SHARED;
        h->got_write_lease = !h->needs_write_lease;
    }
    return r;
}

static int open_without_handle(struct run *u, const struct meta_inode *i)
{
    struct msg_open_response *a = &u->q->response.open;
    /* Clear the layout, because it points into the request's buffer `data`, which the next call overwrites. */
    a->layout = (struct rec_layout){};
    int r = catalog_append_single(u, i, u->q->message.open.single, &a->single);
    if (a->single.count) {
        attr_fill(u, &a->attr, i);
        a->lease_ms = u->m->options.lease_ms;
    }
    return r;
}

int op_open(struct run *u)
{
    const struct msg_open *msg = &u->q->message.open;
    struct msg_open_response *a = &u->q->response.open;
    struct meta_inode i;
    struct truncation truncation = {};
    int r = read_target(u, msg->inode, &i);
    if (r == 0)
        r = check_open(u, &i, msg->flags & ~(uint32_t)O_CREAT);
    if (r == 0 && !msg->base.next_version && !(msg->head.flags & OP_WAS_OPEN))
        r = check_links(u, &i, msg->flags) ?: writeback_rewrite_check_open(u, &i, msg->flags);
    if (r == 0)
        r = read_opening(u, &i, msg->flags, &truncation, &a->layout);
    /* Never delay a reopen: without a handle, its uncommitted writes would be lost. */
    if (r == 0 && !msg->base.next_version)
        r = writeback_delays_open(u, i.attachment, msg->flags);
    if (r == 0 && u->q->op_class == META_READ)
        return open_without_handle(u, &i);
    if (r != 0 || u->dry)
        return r > 0 ? -CV_TOO_MUCH_UNSAVED : r;
    r = msg->flags & OPEN_ONE_STATE ? overwrite_stop(u, &i) : 0;
    if (r == 0)
        r = open_existing(u, &i, msg->flags, &truncation, &a->handle, &a->layout);
    if (r < 0)
        return r;
    handle_returns(u, &i, a->handle, &msg->base);
    if (!(msg->flags & O_TRUNC))
        eviction_opened(u, &i);
    u->result.inode = i.id;
    attr_fill(u, &a->attr, &i);
    a->lease_ms = u->m->options.lease_ms;
    return 0;
}

static int create_new(struct run *u, const struct msg_create *msg, struct meta_inode *dir, uint64_t credit)
{
    struct msg_create_response *a = &u->q->response.create;
    const struct new_node n = {.name = msg->name,
                               .mode = S_IFREG | (msg->mode & ~msg->umask & 07777),
                               .masked = msg->mode & msg->umask,
                               .opened = mask_of(msg->flags) & MAY_WRITE};
    struct meta_inode i = {.id = id_next(u)};
    int r = ids_left(u, 1);
    if (r == 0)
        r = put_reserve(u, NEW_NODE_ROWS, 2 * PUT_INODE_BYTES + PUT_NAME_BYTES);
    if (r == 0)
        r = handle_new(u, &i, msg->flags, &a->handle);
    if (r < 0)
        return r;
    if (credit)
        handle_find(&u->m->sessions, a->handle)->credit = credit;
    put_new_node(u, dir, &n, &i);
    put_op(u, REDO_create, i.id, dir->id, 0);
    if (!n.name.n)
        put_op(u, REDO_unlink, i.id, dir->id, (uint64_t)drop_link(u, &i));
    u->result.flags = 1;
    a->created = 1;
    layout_head(u, &i, true, &a->layout);
    attr_fill(u, &a->attr, &i);
    return 0;
}

/* Read and check the directory of an O_TMPFILE. */
static int read_unnamed(struct run *u, const struct msg_create *msg, struct meta_inode *dir)
{
    int r = msg->name.n || (msg->flags & O_ACCMODE) == O_RDONLY ? -EINVAL : read_directory(u, msg->parent, dir);
    if (r < 0)
        return r;
    return read_only(u, dir->attachment) ? -CV_READ_ONLY_MOUNT : may(&u->q->caller, dir, MAY_WRITE | MAY_EXEC);
}

static int read_credit(struct run *u, const struct msg_create *msg, const struct meta_inode *dir, uint64_t *ret)
{
    struct meta_inode old;
    if (!msg->replaces || !(msg->flags & OPEN_UNNAMED) || !dir->quota || was_acknowledged(u))
        return 0;
    int r = read_inode(u, msg->replaces, &old);
    if (r == 0 && S_ISREG(old.mode) && old.nlink == 1 && old.parent == dir->id)
        *ret = usage_bytes(&old);
    return r == -ENOENT ? 0 : r;
}

int op_create(struct run *u)
{
    const struct msg_create *msg = &u->q->message.create;
    struct msg_create_response *a = &u->q->response.create;
    struct meta_inode dir, i;
    struct truncation truncation = {};
    int r = msg->flags & OPEN_UNNAMED ? read_unnamed(u, msg, &dir) : read_new_name(u, msg->parent, msg->name, &dir);
    bool exists = r == -EEXIST && !(msg->flags & O_EXCL) && !u->logged;
    if (exists)
        r = read_old_name(u, &dir, msg->name, &i);
    if (r == 0 && exists)
        r = check_open(u, &i, msg->flags | O_CREAT) ?: check_links(u, &i, msg->flags);
    if (r == 0 && exists)
        r = writeback_rewrite_check_open(u, &i, msg->flags) ?: read_opening(u, &i, msg->flags, &truncation, &a->layout);
    if (r == 0 && !exists && msg->name.n)
        r = writeback_check_name(u, &dir, msg->name, S_IFREG) ?: writeback_rewrite_check_create(u, &dir, msg->name);
    uint64_t credit = 0;
    if (r == 0 && !exists)
        r = msg->name.n ? writeback_first_admit_name(u, &dir, msg->name) : read_credit(u, msg, &dir, &credit);
    if (r == 0 && !exists && !credit)
        r = quota_check_new(u, &dir);
    if (r == 0 && !exists && msg->name.n)
        r = vacant_clear_name(u, &dir, msg->name);
    if (r == 0)
        r = writeback_delays_open(u, dir.attachment, msg->flags);
    if (r < 0 || u->dry)
        return r;
    if (r && delegation_may_refuse(u, &dir))
        return -CV_TOO_MUCH_UNSAVED;
    if (exists) {
        r = open_existing(u, &i, msg->flags, &truncation, &a->handle, &a->layout);
        u->result.inode = i.id;
        u->result.other = dir.id;
        attr_fill(u, &a->attr, &i);
    } else {
        r = create_new(u, msg, &dir, credit);
    }
    attr_fill(u, &a->parent, &dir);
    a->lease_ms = u->m->options.lease_ms;
    return r;
}

/* Closing an unknown handle is no error, since the response to the first close may have been lost. */
int op_close(struct run *u)
{
    const struct msg_close *msg = &u->q->message.close;
    struct handle *h = handle_find(&u->m->sessions, msg->handle);
    if (!h || h->session->link.key != u->q->caller.session || h->by_inode.key != msg->inode)
        return 0;
    const int r = writeback_rewrite_settle(u, h);
    if (r < 0 || u->dry)
        return r;
    writeback_rewrite_note_close(u, h);
    close_handle(u, h);
    return 0;
}

/* --- handles of an earlier leader -------------------------------------------------------------------------------- */

#define REASSERT_MAX 4096u /* the most handles in one message, since the apply thread's other work waits */

/*
 * Handles a retry of a create or open by registering its handle. If an earlier leader or process executed the request,
 * the client never got the handle, and so could not report it to this leader.
 */
int open_again(struct run *u, uint32_t flags)
{
    const struct meta_slot_row *first = &u->result;
    if (u->dry)
        return 0;
    int r = meta_reassert(u->m, u->q->caller.session, first->inode, first->handle, flags);
    if (r == -EEXIST)
        handle_find(&u->m->sessions, first->handle)->unclaimed = false;
    return r == -EEXIST ? 0 : r;
}

static void close_unclaimed(struct run *u, struct session *s)
{
    list_for_each_safe (e, &s->handles)
        if (list_entry(e, struct handle, of_session)->unclaimed)
            close_handle(u, list_entry(e, struct handle, of_session));
}

/* Checks that the caller may re-register a handle: it needs the permissions of the original open again. The owner
 * always passes, since an owner could change the mode. */
static int check_held(const struct run *u, const struct meta_inode *i, uint32_t flags)
{
    const struct meta_caller *c = &u->q->caller;
    int mask = mask_of(flags);
    return is_privileged(c) || c->uid == i->uid ? 0 : may(c, i, mask);
}

static int reassert_one(struct run *u, const struct rec_held_handle *h)
{
    struct meta_inode i;
    uint32_t mark = texts_mark(u);
    int r = subtree_check_inode(u, h->inode);
    if (r == 0)
        r = read_target(u, h->inode, &i);
    texts_release(u, mark);
    if (r == 0 && u->q->rights.read_only && mask_of(h->flags) & MAY_WRITE)
        r = -CV_KEY_READ_ONLY;
    if (r == 0)
        r = check_held(u, &i, h->flags);
    if (r < 0 || u->dry)
        return r;
    struct handle *known = handle_find(&u->m->sessions, h->handle);
    if (known && (known->session->link.key != u->q->caller.session || known->by_inode.key != h->inode))
        return -EBADF;
    if (known) {
        known->unclaimed = false;
        return 0;
    }
    bool numbered_by_client = i.delegation_session == u->q->caller.session && is_delegation_handle(h->handle, i.id);
    /* Refuse an unknown handle of this term: it is closed, or from an earlier master process. */
    if (h->handle >> 32 >= u->m->epoch && !numbered_by_client) {
        struct session *s = session_find(&u->m->sessions, u->q->caller.session);
        s->opens_again = !s->reported;
        return -EBADF;
    }
    r = meta_reassert(u->m, u->q->caller.session, h->inode, h->handle, h->flags);
    if (r == 0)
        handle_returns(u, &i, h->handle, &h->base);
    return r;
}

int op_reassert(struct run *u)
{
    const struct msg_reassert *msg = &u->q->message.reassert;
    struct buf *results = &u->q->data;
    int missing = 0;
    if (msg->handles.count > REASSERT_MAX)
        return -E2BIG;
    rec_for_each (held_handle, h, &msg->handles) {
        uint8_t code[4];
        int r = reassert_one(u, &h);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r == -ENOMEM)
            return r;
        put_le32(code, (uint32_t)-r);
        if ((r = buf_append(results, code, sizeof(code))) < 0)
            return r;
    }
    if (msg->done && !missing && !u->dry) {
        struct session *s = session_find(&u->m->sessions, u->q->caller.session);
        close_unclaimed(u, s);
        session_mark_reported(&u->m->sessions, s);
        notice_came_back(u);
    }
    u->q->response.reassert.results = key_of(results->p, (uint32_t)results->n);
    return missing;
}

/* Handles the metadata part of fsync. The daemon decides which commits the response waits for. */
int op_sync(struct run *u)
{
    struct meta_inode i;
    int r = u->q->message.sync.inode ? read_target(u, u->q->message.sync.inode, &i) : 0;
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    if (r == 0 && u->q->message.sync.inode)
        attr_fill(u, &u->q->response.sync.attr, &i);
    if (s && u->q->message.head.flags & OP_KEEPS)
        u->q->provision.done = provisional_state(u, s).sequence;
    return r;
}
