/* SPDX-License-Identifier: Apache-2.0 */
/* Handles MSG capability, with which a worker asks which files its client may read or write. The request runs with that
 * client's rights. */
#include "meta/access/meta_acl.h"
#include "meta/format/meta_job.h"
#include "meta/lease/meta_catalog.h"
#include "meta/lease/meta_delegation.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "wire/catalog.h"

#define ALL_RIGHTS (FILE_STAT | FILE_READ | FILE_WRITE)
#define NO_ID      UINT32_MAX

/* Is the id reserved for the caller's delegations? Such files have blocks before they have rows. */
static bool is_unreported(struct run *u, uint64_t inode)
{
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    if (!s || !s->now_open)
        return false;
    const struct meta_slot_row log = delegation_log_state(u, s);
    return inode >= log.ids_from && inode < log.ids_to;
}

/* Returns the identity that the client gets if it tries to act as this user and group. A local user cannot act as
 * another. */
static struct meta_caller acting_as(const struct run *u, uint32_t uid, uint32_t gid)
{
    const struct meta_rights *rights = &u->q->rights;
    struct meta_caller c = {.uid = uid, .gid = gid};
    if (!holder_is_key(rights->holder))
        return u->q->caller;
    if (rights->squash == SQUASH_UNMAPPED) {
        c.uid = c.gid = NO_ID;
        (void)id_map_to_client(rights->id_map, ID_USER, uid, &c.uid);
        (void)id_map_to_client(rights->id_map, ID_GROUP, gid, &c.gid);
    }
    meta_caller_squash(&c, rights);
    return c;
}

/*
 * Returns the file rights of the caller when it acts as this user and group. The owner has all rights, since an owner
 * could change the mode.
 */
static uint8_t rights_as(const struct run *u, const struct meta_inode *i, uint32_t uid, uint32_t gid)
{
    const struct meta_caller c = acting_as(u, uid, gid);
    if (c.uid == i->uid || may(&c, i, MAY_READ | MAY_WRITE) == 0)
        return ALL_RIGHTS;
    return FILE_STAT | (may(&c, i, MAY_READ) == 0 || may(&c, i, MAY_EXEC) == 0 ? FILE_READ : 0);
}

/* Returns the rights that the file's mode and ACL give the caller. An access key has the rights of every user that it
 * can act as. */
static uint8_t rights_by_mode(const struct run *u, const struct meta_inode *i)
{
    uint8_t rights = rights_as(u, i, i->uid, i->gid);
    enum id_kind kind;
    uint32_t id;
    if (rights == ALL_RIGHTS)
        return ALL_RIGHTS;
    rights |= rights_as(u, i, 0, 0) | rights_as(u, i, NO_ID, NO_ID);
    int named;
    for (uint32_t k = 0; (named = acl_named(i, k, &kind, &id)) >= 0; k++)
        if (named)
            rights |= rights_as(u, i, kind == ID_USER ? id : NO_ID, kind == ID_GROUP ? id : NO_ID);
    return rights;
}

/* Returns the caller's rights to the file. An open file stays usable when its mode changes. */
static uint8_t rights_to(const struct run *u, const struct meta_inode *i)
{
    const struct session_table *t = &u->m->sessions;
    const uint64_t session = u->q->caller.session;
    const uint8_t rights = rights_by_mode(u, i);
    if (rights == ALL_RIGHTS || handle_of(t, i->id, session, true))
        return ALL_RIGHTS;
    return rights | (handle_of(t, i->id, session, false) ? FILE_READ : 0);
}

static int read_rights(struct run *u, uint64_t inode, uint8_t *ret)
{
    struct meta_inode i;
    texts_release(u, 0);
    int r = subtree_check_inode(u, inode);
    if (r == 0)
        r = read_inode(u, inode, &i);
    *ret = r == 0 ? rights_to(u, &i) : r != -ENOENT ? 0 : is_unreported(u, inode) ? ALL_RIGHTS : FILE_STAT;
    return r == -ESTALE || r == -ENOENT ? 0 : r;
}

/* ---- data sets: a training epoch also reads a file's neighbours, so one response covers many files ---- */

struct survey {
    struct text reader;
    uint64_t begun;
    uint32_t attachment;
    uint64_t parent; /* the parent of the last file */
    int inside;      /* 1: `parent` is in the subtree, and the directories up to the subtree's top are marked */
};

/* Encodes everything about the caller on which rights_by_mode() and the subtree check depend. Callers with the same
 * encoding share their cached permissions. */
static int describe_reader(const struct run *u, struct buf *to)
{
    const struct meta_rights *rights = &u->q->rights;
    const struct meta_caller *c = &u->q->caller;
    const bool is_key = holder_is_key(rights->holder);
    const uint64_t facts[] = {is_key, rights->subtree, rights->squash, is_key ? rights->uid : c->uid,
                              is_key ? rights->gid : c->gid};
    const struct text ids = is_key ? rights->id_map : key_of(c->groups, c->group_count * 4);
    return buf_append(to, facts, sizeof(facts)) ?: ids.n ? buf_append(to, ids.p, ids.n) : 0;
}

/* Marks the directories up to the subtree's top in the cache of permissions, so that moving one of them clears the
 * cache. Returns 1 if the directory is in the subtree and all were marked. A delegated directory gives 0, since its
 * moves send no notices. */
static int mark_ancestors(struct run *u, const struct survey *s, uint64_t directory)
{
    const uint64_t top = u->q->rights.subtree;
    int r = subtree_holds(u, directory);
    while (r > 0 && top && directory != top) {
        struct meta_inode d;
        texts_release(u, 0);
        if ((r = read_inode(u, directory, &d)) < 0)
            return r;
        r = !delegation_may_exist(u, &d) && catalog_readable_add(u, s->begun, READABLE_WAYS, directory);
        directory = d.parent;
    }
    return r;
}

/* Returns 1 if the file may be marked as readable. */
static int check_readable(struct run *u, struct survey *s, uint64_t inode)
{
    struct meta_inode i;
    texts_release(u, 0);
    int r = read_inode(u, inode, &i);
    if (r < 0 || !S_ISREG(i.mode) || i.attachment != s->attachment || i.nlink != 1 || delegation_may_exist(u, &i) ||
        !(rights_by_mode(u, &i) & FILE_READ))
        return r;
    if (i.parent != s->parent)
        s->inside = mark_ancestors(u, s, i.parent);
    s->parent = i.parent;
    return s->inside;
}

/* Caches which files the caller may read, for the page of inode ids around `wanted`. Damaged files are skipped.
 * `wanted` is marked last, since a request that lacks rows runs again. */
static int survey_page(struct run *u, struct survey *s, uint64_t wanted)
{
    const uint64_t first = wanted - wanted % CATALOG_PAGE_INODES;
    int missing = 0, r = check_readable(u, s, wanted);
    if (r <= 0)
        return r;
    for (uint64_t inode = first; inode < min(first + CATALOG_PAGE_INODES, u->m->next_id); inode++) {
        r = !inode || inode == wanted ? 0 : check_readable(u, s, inode);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r > 0 && !catalog_readable_add(u, s->begun, s->reader, inode))
            return 0;
    }
    return missing ?: catalog_readable_add(u, s->begun, s->reader, wanted);
}

static int add_span(struct run *u, uint64_t inode)
{
    struct buf reader cleanup(buf_fini) = {};
    struct meta_inode i;
    int r = read_inode(u, inode, &i);
    if (r < 0 || !(u->q->message.capability.wants_span || catalog_is_in_data_set(u, &i)) ||
        (r = describe_reader(u, &reader)) < 0)
        return r == -ENOENT ? 0 : r;
    struct survey s = {key_of(reader.p, (uint32_t)reader.n), catalog_readable_begin(u), i.attachment};
    r = catalog_append_readable(u, s.reader, inode);
    if (r == 0 && (r = survey_page(u, &s, inode)) > 0)
        r = catalog_append_readable(u, s.reader, inode);
    return min(r, 0);
}

/* Does the caller need a check for each file? A key for all files needs no bitmap. */
static bool is_restricted(const struct meta_rights *rights)
{
    return !holder_is_key(rights->holder) || rights->subtree || rights->squash;
}

/* ---- the request ---- */

static bool owns_job(const struct run *u, uint64_t id)
{
    const struct meta_rights *rights = &u->q->rights;
    struct rec_job job;
    if (!id || !meta_job_next(u->m, id - 1, &job) || job.id != id)
        return true; /* no such job exists */
    return !rights->confined ||
           (holder_is_key(rights->holder) ? job.holder == rights->holder : !job.holder && job.uid == u->q->caller.uid);
}

int op_capability(struct run *u)
{
    const struct msg_capability *msg = &u->q->message.capability;
    struct msg_capability_response *a = &u->q->response.capability;
    struct session *s = session_find(&u->m->sessions, msg->client_session);
    int missing = 0;
    if (msg->inodes.n % sizeof(uint64_t) || msg->inodes.n > CAPABILITY_INODES_MAX * sizeof(uint64_t))
        return -EINVAL;
    u->q->caller.session = s && session_is_of(s, &u->q->rights) ? msg->client_session : 0;
    for (uint32_t at = 0; at < msg->inodes.n; at += sizeof(uint64_t)) {
        uint8_t rights;
        int r = read_rights(u, get_le64(msg->inodes.p + at), &rights);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 || (r = buf_append(&u->q->data, &rights, 1)) < 0)
            return r;
    }
    const uint32_t count = (uint32_t)u->q->data.n;
    if (!missing && count == 1 && is_restricted(&u->q->rights))
        missing = add_span(u, get_le64(msg->inodes.p));
    a->rights = key_of(u->q->data.p, count);
    if (u->q->data.n > count)
        a->readable = key_of(u->q->data.p + count, CAPABILITY_SPAN / 8);
    a->owns_job = owns_job(u, msg->job);
    return missing;
}
