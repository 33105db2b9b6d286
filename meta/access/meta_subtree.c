/* SPDX-License-Identifier: Apache-2.0 */
/* Confines requests to the sessions and the subtree of their key (meta_subtree.h). */
#include "meta/access/meta_subtree.h"

#include <stdatomic.h>

#include "wire/writeback_flags.h"

#define DEPTH_MAX 65536 /* only damage makes a cycle of parents */

enum place { INSIDE, ABOVE, OUTSIDE, UNSURE, NOWHERE };

/* --- sessions --- */

bool session_is_of(struct session *s, const struct meta_rights *rights)
{
    uint64_t holder = s->holder;
    if (!holder && (holder_is_key(rights->holder) || rights->holder == HOLDER_CLUSTER))
        atomic_compare_exchange_strong(&s->holder, &holder, rights->holder);
    return !rights->confined || !holder || holder == rights->holder;
}

static bool may_use(const struct run *u, uint64_t session)
{
    struct session *s = session ? session_find(&u->m->sessions, session) : NULL;
    return !s || session_is_of(s, &u->q->rights);
}

int subtree_check_sessions(const struct run *u)
{
    const struct wire_desc *d = message_desc(u->q->type);
    bool may = may_use(u, u->q->caller.session);
    for (const struct wire_field *f = d->fields; may && f < d->fields + d->field_count; f++)
        if (f->kind == WIRE_U64 && strcmp(f->name, "session") == 0)
            may = may_use(u, *(const uint64_t *)((const char *)&u->q->message + f->offset));
    return may ? 0 : -CV_SESSION_ENDED;
}

/* --- where an inode is --- */

/* Follow the parents from `id`. INSIDE: `top` is `id` or one of them. UNSURE: one is gone. Otherwise OUTSIDE. */
static int follow_parents(struct run *u, uint64_t id, uint64_t top)
{
    struct meta_inode i;
    uint32_t mark = texts_mark(u);
    for (uint32_t depth = 0; id != top; depth++, id = i.parent) {
        if (id == META_ROOT || depth == DEPTH_MAX)
            return OUTSIDE;
        int r = read_inode(u, id, &i);
        texts_release(u, mark);
        if (r < 0)
            return r == -ENOENT ? UNSURE : r;
    }
    return INSIDE;
}

static int place_of_directory(struct run *u, uint64_t id)
{
    int place = follow_parents(u, id, u->q->rights.subtree);
    if (place < 0 || place == INSIDE)
        return place;
    place = follow_parents(u, u->q->rights.subtree, id);
    return place < 0 ? place : place == INSIDE ? ABOVE : OUTSIDE;
}

static uint64_t reached_mark(const struct run *u, uint64_t inode)
{
    return hash_bytes(u->q->rights.subtree, &inode, sizeof(inode)) | 1ull << 63;
}

void subtree_reached(const struct run *u, uint64_t directory, const struct meta_inode *i)
{
    const struct meta_rights *rights = &u->q->rights;
    if (!rights->subtree || !rights->reached || i->parent == directory || S_ISDIR(i->mode))
        return;
    uint64_t mark = reached_mark(u, i->id);
    atomic_store_explicit(&rights->reached[mark % META_REACHED_SLOTS], mark, memory_order_relaxed);
}

static bool was_reached(const struct run *u, uint64_t inode)
{
    const struct meta_rights *rights = &u->q->rights;
    uint64_t mark = reached_mark(u, inode);
    return (rights->reached && rights->reached[mark % META_REACHED_SLOTS] == mark) ||
           handle_of(&u->m->sessions, inode, u->q->caller.session, false);
}

static int place_of(struct run *u, uint64_t id)
{
    struct meta_inode i;
    uint32_t mark = texts_mark(u);
    int r = read_inode(u, id, &i);
    texts_release(u, mark);
    if (r < 0)
        return r == -ENOENT ? NOWHERE : r;
    if (S_ISDIR(i.mode))
        return place_of_directory(u, id);
    int place = follow_parents(u, i.parent, u->q->rights.subtree);
    /* If a parent is gone, judge a delegated file by its delegated directory. The mount serves lookups there itself, so
     * -ESTALE would not cause a new lookup. */
    if (place == UNSURE && i.delegation_root && i.delegation_session == u->q->caller.session)
        place = follow_parents(u, i.delegation_root, u->q->rights.subtree);
    if (place < 0 || place == INSIDE)
        return place;
    return was_reached(u, id) ? INSIDE : i.nlink > 1 ? UNSURE : place;
}

int subtree_holds(struct run *u, uint64_t directory)
{
    int place = u->q->rights.subtree ? follow_parents(u, directory, u->q->rights.subtree) : INSIDE;
    return place < 0 ? place : place == INSIDE;
}

int subtree_meets(struct run *u, uint64_t directory)
{
    int place = u->q->rights.subtree ? place_of_directory(u, directory) : INSIDE;
    return place < 0 ? place : place == INSIDE || place == ABOVE;
}

int subtree_check_inode(struct run *u, uint64_t inode)
{
    int place = u->q->rights.subtree ? place_of(u, inode) : INSIDE;
    return place < 0 ? place : place == INSIDE || place == NOWHERE ? 0 : -ESTALE;
}

/* --- messages --- */

/* Checks a name in a directory above the caller's subtree. Only the name on the path to the subtree is allowed. All
 * other names get the same error, whether they exist or not. */
static int check_way(struct run *u, uint64_t directory, struct text name)
{
    struct meta_dentry d;
    int r = name.n && name.n <= META_NAME_MAX ? read_name(u, directory, name, &d) : -ENOENT;
    if (r == 0)
        r = follow_parents(u, u->q->rights.subtree, d.child);
    return r == -ENOENT || r > INSIDE ? -CV_OUTSIDE_SUBTREE : r;
}

int subtree_check_step(struct run *u, uint64_t directory, struct text name)
{
    int r = subtree_holds(u, directory);
    return r == 0 ? check_way(u, directory, name) : min(r, 0);
}

static int check_above(struct run *u, uint16_t type, uint64_t directory)
{
    const union meta_message *m = &u->q->message;
    int r;
    u->q->barrier.refused = true; /* refuse a lease: its notices would reveal the directory's other names */
    switch (type) {
    case MSG_getattr:
    case MSG_access:
    case MSG_statfs:
    case MSG_walk: return 0;
    case MSG_lookup: return check_way(u, directory, m->lookup.name);
    case MSG_mkdir: r = check_way(u, directory, m->mkdir.name); return r ? r : -EEXIST;
    default: return -CV_OUTSIDE_SUBTREE;
    }
}

static int check_named(struct run *u, uint16_t type, uint64_t inode)
{
    int place = place_of(u, inode);
    switch (place) {
    case INSIDE:
    case NOWHERE: return 0;
    case ABOVE: return check_above(u, type, inode);
    case UNSURE: return -ESTALE;
    case OUTSIDE: return -CV_OUTSIDE_SUBTREE;
    default: return place;
    }
}

/*
 * Checks a request that names an attachment. The trash and the write-back of an attachment above the subtree have
 * entries of the subtree too. So the caller may use that trash, list and flush the unsaved changes, and retry one file.
 */
static int check_attachment(struct run *u, uint16_t type, uint32_t attachment)
{
    const struct registry_row *k = registry_find(&u->m->attachments, attachment);
    bool of_trash = type == MSG_trash_list || type == MSG_trash_restore || type == MSG_trash_purge;
    const struct msg_writeback_control *control = &u->q->message.writeback_control;
    bool of_files = type == MSG_writeback_list ||
                    (type == MSG_writeback_control && control->command == WRITEBACK_FLUSH && !control->inode) ||
                    (type == MSG_writeback_control && control->command == WRITEBACK_FLUSH_PART) ||
                    (type == MSG_writeback_control && control->inode &&
                     (control->command == WRITEBACK_RETRY || control->command == WRITEBACK_RETRY_OVERWRITE));
    int r = !k || !k->now ? 0 : (of_trash || of_files ? subtree_meets : subtree_holds)(u, k->attachment.inode);
    return r == 0 ? -CV_OUTSIDE_SUBTREE : min(r, 0);
}

static bool names_inode(const char *field)
{
    static const char *const names[] = {"inode", "parent", "new_parent", "start", "claim", "source", "replaces"};
    for (size_t i = 0; i < array_size(names); i++)
        if (strcmp(field, names[i]) == 0)
            return true;
    return false;
}

static int check_record(struct run *u, uint16_t type, const struct wire_desc *d, const void *record)
{
    int r = 0;
    for (const struct wire_field *f = d->fields; r == 0 && f < d->fields + d->field_count; f++) {
        const void *at = (const char *)record + f->offset;
        if (f->kind == WIRE_REC && f->nest != rec_op_head_desc)
            r = check_record(u, type, f->nest(), at);
        else if (f->kind == WIRE_U64 && *(const uint64_t *)at && names_inode(f->name))
            r = check_named(u, type, *(const uint64_t *)at);
        else if (f->kind == WIRE_U32 && strcmp(f->name, "attachment") == 0)
            r = check_attachment(u, type, *(const uint32_t *)at);
    }
    return r;
}

bool subtree_begins_at(const struct meta *m, uint64_t directory)
{
    struct rec_key key;
    for (struct rec_record r = {}; meta_record_next(m, RECORD_KEY, r.key, &r);)
        if (rec_key_decode(r.value.p, r.value.n, &key) == 0 && key.subtree == directory)
            return true;
    return false;
}

int subtree_check_message(struct run *u, uint16_t type)
{
    if (!u->q->rights.subtree || type == MSG_close) /* a close is always allowed */
        return 0;
    return check_record(u, type, message_desc(type), &u->q->message);
}
