/* SPDX-License-Identifier: Apache-2.0 */
/* Checks changes against quotas, and puts the quota rows (meta_quota.h). */
#include "meta/step/meta_quota.h"

#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_eviction.h"

/* Grants are refused only this far beyond twice the limit. The client checks the quota itself before it acknowledges
 * writes. */
#define GRANT_SLACK_BYTES (1ull << 30)

/* --- headroom --- */

uint64_t quota_within(const struct run *u, const struct meta_inode *dir)
{
    return dir->quota && !read_only(u, dir->attachment) ? quota_id(quota_find(u->m, dir->quota)) : 0;
}

static bool fits(struct run *u, const struct quota *q, struct quota_headroom wanted)
{
    const struct quota_headroom headroom = quota_local_headroom(q);
    if (wanted.bytes <= headroom.bytes && wanted.files <= headroom.files)
        return true;
    depend_on_batch(u, q->batch);
    return false;
}

static int check_headroom(struct run *u, const struct meta_inode *i, struct quota_headroom wanted)
{
    quota_for_each_up (q, u->m, i->quota)
        if (!fits(u, q, wanted))
            return (u->dry && u->logged) || !delegation_may_refuse(u, i) ? 0 : -EDQUOT;
    return 0;
}

/* --- checks --- */

/* A new inode needs a free byte too, because small files get their content in a commit, which is never refused. */
int quota_check_new(struct run *u, const struct meta_inode *dir)
{
    return check_headroom(u, dir, (struct quota_headroom){1, 1}) ?: eviction_check_new(u, dir);
}

int quota_check_size(struct run *u, const struct meta_inode *i, uint64_t size)
{
    if (content_credit(u->m, i) && size - min(size, usage_bytes(i)) <= content_space_on_credit(u->m, i))
        return 0;
    return i->quota && size > usage_bytes(i) ? check_headroom(u, i, (struct quota_headroom){size - usage_bytes(i), 0})
                                             : 0;
}

int quota_check_grant(struct run *u, const struct meta_inode *i, const struct msg_write_grant *msg)
{
    const uint64_t first_byte = (uint64_t)msg->first_block << block_shift_of(i);
    quota_for_each_up (q, u->m, first_byte < usage_bytes(i) ? 0 : i->quota)
        if (q->now.bytes_limit &&
            q->now.bytes + first_byte - usage_bytes(i) > 2 * q->now.bytes_limit + GRANT_SLACK_BYTES)
            return check_headroom(u, i, (struct quota_headroom){first_byte + 1 - usage_bytes(i), 0});
    return 0;
}

/* Finds the quota that a directory will count in once the background walk has ended. */
static int read_final_quota(struct run *u, uint64_t id, uint64_t *ret)
{
    struct meta_inode dir;
    for (uint32_t mark = texts_mark(u);; id = dir.parent) {
        int r = read_inode(u, id, &dir);
        texts_release(u, mark);
        if (r < 0)
            return r;
        *ret = quota_id(quota_on(u->m, &dir));
        if (*ret || id == META_ROOT || !dir.nlink)
            return 0;
    }
}

/* Does an inode with this quota and this parent count in the same quota as the names of dir? 1 or 0. */
static int is_in_same_quota(struct run *u, uint64_t quota, uint64_t parent, const struct meta_inode *dir)
{
    uint64_t here = 0, there = 0;
    if (parent == dir->id || quota_find(u->m, quota) == quota_find(u->m, dir->quota))
        return 1;
    if (!u->m->quotas.walking)
        return 0;
    int r = read_final_quota(u, parent, &here);
    if (r == 0)
        r = read_final_quota(u, dir->id, &there);
    return r == 0 ? here == there : r == -ENOENT ? 0 : r;
}

/* Does the quota cover this directory? 1 or 0. */
static int covers(struct run *u, const struct quota *q, const struct meta_inode *dir)
{
    if (u->m->quotas.walking)
        return is_above(u, q->now.directory, dir);
    quota_for_each_up (above, u->m, dir->quota)
        if (above == q)
            return 1;
    return 0;
}

/* Does i already count in q? Naming such an unnamed file adds nothing to q. */
static bool counts_in(const struct run *u, const struct meta_inode *i, const struct quota *q)
{
    quota_for_each_up (above, u->m, i->charged.quota)
        if (above == q)
            return true;
    return false;
}

int quota_check_copy(struct run *u, const struct meta_inode *source, const struct meta_inode *dir,
                     const struct meta_inode *replaced)
{
    const uint64_t freed = replaced ? usage_bytes(replaced) : 0;
    return check_headroom(u, dir, (struct quota_headroom){source->size - min(source->size, freed), !replaced});
}

int quota_check_credit(struct run *u, const struct meta_inode *i, const struct meta_inode *replaced)
{
    const uint64_t freed = replaced && replaced->nlink == 1 && replaced->quota == i->quota ? usage_bytes(replaced) : 0;
    quota_for_each_up (q, u->m, content_credit(u->m, i) > freed ? i->quota : 0)
        if (q->now.bytes_limit && q->now.bytes > q->now.bytes_limit + freed)
            return -EDQUOT;
    return 0;
}

int quota_check_link(struct run *u, const struct meta_inode *i, const struct meta_inode *dir)
{
    if (u->logged || !(i->quota | dir->quota))
        return 0;
    if (i->nlink) {
        int r = is_in_same_quota(u, i->quota, i->parent, dir);
        return r == 0 ? -EXDEV : min(r, 0);
    }
    quota_for_each_up (q, u->m, dir->quota)
        if (!counts_in(u, i, q) && !fits(u, q, (struct quota_headroom){usage_bytes(i), 1}))
            return i->entries ? -EXDEV : -EDQUOT;
    return 0;
}

/* The bytes and files that move with i. False: they are unknown, as for a non-empty directory without a quota. */
static bool usage_of_move(const struct run *u, const struct meta_inode *i, struct quota_headroom *ret)
{
    const struct quota *own = quota_on(u->m, i);
    *ret = own ? (struct quota_headroom){own->now.bytes, own->now.inodes} : (struct quota_headroom){usage_bytes(i), 1};
    return own ? !own->now.pending : !i->entries;
}

int quota_check_move(struct run *u, const struct meta_inode *i, const struct meta_inode *from,
                     const struct meta_inode *to, const struct meta_inode *leaving)
{
    struct quota_headroom wanted, freed = {};
    int home = u->logged ? 1 : is_in_same_quota(u, from->quota, from->id, to);
    if (home)
        return min(home, 0);
    if (!S_ISDIR(i->mode) && i->nlink > 1)
        return -EXDEV;
    bool known = usage_of_move(u, i, &wanted);
    if (leaving && (S_ISDIR(leaving->mode) || leaving->nlink == 1))
        (void)usage_of_move(u, leaving, &freed);
    wanted = (struct quota_headroom){wanted.bytes - min(wanted.bytes, freed.bytes),
                                     wanted.files - min(wanted.files, freed.files)};
    quota_for_each_up (q, u->m, to->quota) {
        if (known ? fits(u, q, wanted) : !q->now.bytes_limit && !q->now.files_limit)
            continue;
        int r = covers(u, q, from);
        return r ? min(r, 0) : known ? -EDQUOT : -EXDEV;
    }
    return 0;
}

/* --- putting --- */

bool quota_follow(struct run *u, struct meta_inode *i, const struct meta_inode *dir)
{
    const uint64_t wanted = quota_within(u, dir);
    struct quota *own = quota_on(u->m, i);
    if (quota_id(quota_find(u->m, own ? own->now.parent : i->quota)) == wanted)
        return false;
    if (own)
        quota_move(u->m, own, wanted);
    else
        quota_assign(u->m, i, wanted);
    return !own;
}

void quota_await_close(struct run *u, const struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX], value[16];
    if (quota_find(u->m, i->quota) && handle_any(&u->m->sessions, i->id))
        put_row(u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, i->id, key)),
                key_of(value, meta_u64_encode(u->now_ns, value)));
}

void quota_await_no_more(struct run *u, const struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX];
    if (S_ISREG(i->mode))
        put_no_row(u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, i->id, key)));
}

int quota_release(struct run *u, const struct meta_inode *i)
{
    if (u->dry || i->entries || !quota_find(u->m, i->charged.quota) || handle_any(&u->m->sessions, i->id))
        return 0;
    int r = put_reserve(u, 2, PUT_INODE_BYTES + META_KEY_MAX);
    if (r < 0)
        return r;
    put_inode_without_notice(u, i);
    if (i->trashed_ns)
        quota_await_no_more(u, i);
    put_op(u, REDO_quota, i->id, i->quota, 0);
    return 0;
}

void quota_put_changed(struct run *u)
{
    struct quotas *t = &u->m->quotas;
    uint8_t key[META_KEY_MAX], value[META_QUOTA_MAX];
    uint64_t id;
    for (struct list *e; (e = list_pop_front(&t->changed));) {
        struct quota *q = list_entry(e, struct quota, changed);
        const struct text k = key_of(key, meta_key_id(META_TABLE_quota, quota_id(q), key));
        put_reserve_surely(u, 1, k.n + sizeof(value));
        if (q->now.directory)
            put_row(u, META_TABLE_quota, k, key_of(value, meta_quota_encode(&q->now, value)));
        else
            put_no_row(u, META_TABLE_quota, k);
        q->batch = (uint32_t)u->m->open.number;
        quota_settle(u->m, q);
    }
    for (; t->queued.n; t->queued.n -= sizeof(id)) {
        memcpy(&id, t->queued.p + t->queued.n - sizeof(id), sizeof(id));
        put_reserve_surely(u, 1, sizeof(value));
        put_row(u, META_TABLE_quota_walk, key_of(key, meta_key_id(META_TABLE_quota_walk, id, key)),
                key_of(value, meta_quota_walk_encode(&(struct meta_quota_walk_row){}, value)));
    }
}

/* --- statfs --- */

int quota_statfs(struct run *u, uint64_t inode, struct msg_statfs_response *a)
{
    struct meta_inode i;
    struct quota_headroom least = {QUOTA_ENDLESS, QUOTA_ENDLESS};
    int r = inode && u->m->quotas.all.count ? read_inode(u, inode, &i) : -ENOENT;
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    quota_for_each_up (q, u->m, i.quota) {
        const struct quota_headroom headroom = quota_local_headroom(q);
        if (headroom.bytes < least.bytes) {
            a->total_bytes = q->now.bytes_limit;
            a->free_bytes = least.bytes = headroom.bytes;
        }
        if (headroom.files < least.files) {
            a->inodes = quota_files_used(q);
            a->free_inodes = least.files = headroom.files;
        }
    }
    return 0;
}
