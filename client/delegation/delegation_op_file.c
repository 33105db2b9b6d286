/* SPDX-License-Identifier: Apache-2.0 */
/* Serves requests on the attributes, handles and content of delegated files, in the leader's place. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "client/delegation/delegation_internal.h"

#define BLOCKS_MAX         64u /* the most blocks of a delegated file, so that they fit into one response */
#define DELEGATED_SIZE_MAX (1ull << 40)

/* Returns the file's layout from block `first` on. Its list of extents lies in the buffer that delegation_new() has
 * reserved. */
static struct rec_layout layout_from(const struct delegation_run *u, uint32_t first)
{
    const struct delegation_node *n = u->node;
    struct buf *list = &u->o->list;
    uint64_t epoch = u->o->terms.epoch;
    uint32_t count = 0;
    list->n = 0;
    for (uint32_t k = first; k < n->block_count; k++) {
        const struct delegation_block *b = &n->blocks[k];
        const struct rec_extent e = {k, epoch, epoch, b->valid_length, {b->replicas.packed, b->replicas.n}, b->holes};
        count += rec_extent_append(list, &e) == 0;
    }
    return (struct rec_layout){
        .block_shift = n->block_shift,
        .attachment = n->tree->attachment,
        .first_block = first,
        .extents = wire_list_of(list, count),
        .inline_data = {n->data, n->data_bytes},
        .flags = n->block_count ? LAYOUT_COUNTED : 0,
        .marks = n->tree->replicas != 0,
        .size_limit = delegation_size_limit(u, n->attr.size),
    };
}

/* Returns the file's layout. While the content is inline, granted blocks do not count. */
static struct rec_layout layout_of(const struct delegation_run *u)
{
    struct rec_layout l = layout_from(u, 0);
    if (l.inline_data.n)
        l.extents = (struct wire_list){};
    return l;
}

static void content_changed(const struct delegation_run *u, uint64_t size)
{
    struct delegation_node *n = u->node;
    uint64_t bytes = n->data_bytes ? min(size, (uint64_t)INLINE_MAX) : 0;
    for (uint32_t k = 0; k < n->block_count; k++)
        bytes += n->blocks[k].valid_length - n->blocks[k].holes;
    delegation_budget_spend(u, (struct quota_headroom){max(size, bytes) - min(max(size, bytes), n->attr.size), 0});
    n->attr.size = size;
    n->attr.blocks = (bytes + 511) / 512;
    n->attr.version++;
    n->attr.mtime_ns = n->attr.ctime_ns = u->time_ns;
}

/* ---- attributes ---- */

int delegation_op_getattr(struct delegation_run *u, const struct msg_getattr *m)
{
    return DELEGATION_RESPOND(u, getattr, u->node->attr, u->lease_ms);
}

static bool is_owner(const struct delegation_run *u)
{
    return u->head->uid == 0 || u->head->uid == u->node->attr.uid;
}

/* Returns whether the delegation can serve this SETATTR. Truncating blocks needs a new epoch, which only the leader
 * gives. */
static bool may_set(const struct delegation_run *u, const struct msg_setattr *m)
{
    const struct rec_attr *a = &u->node->attr;
    uint32_t v = m->valid, gid = v & SETATTR_GID ? m->gid : a->gid;
    bool set_id = v & SETATTR_MODE && m->mode & (S_ISUID | S_ISGID);
    if (!is_owner(u) || v & ~(uint32_t)(SETATTR_ALL - SETATTR_FLAGS) || (set_id && !S_ISDIR(a->mode)))
        return false;
    if (v & SETATTR_SIZE && (!S_ISREG(a->mode) || u->node->block_count || m->size > DELEGATED_SIZE_MAX ||
                             !delegation_may_access(u, u->node, W_OK)))
        return false;
    return u->head->uid == 0 ||
           ((!(v & SETATTR_UID) || m->uid == a->uid) && (gid == u->head->gid || (gid == a->gid && !set_id)));
}

static int set_attributes(struct delegation_run *u, const struct msg_setattr *m)
{
    struct delegation_node *n = u->node;
    struct rec_attr *a = &n->attr;
    uint32_t v = m->valid;
    if (!may_set(u, m))
        return DELEGATION_CANNOT;
    if (!v)
        return 0;
    int r = v & SETATTR_SIZE ? delegation_budget_check_size(u, m->size) : 0;
    if (r)
        return r;
    if (v & SETATTR_SIZE && m->size < n->data_bytes &&
        !delegation_node_set_data(u->o, n, (struct text){n->data, (uint32_t)m->size}))
        return -ENOMEM;
    delegation_log_note(u, a->inode);
    delegation_log_message(u->o, MSG_setattr, m, u->time_ns);
    if (v & SETATTR_SIZE)
        content_changed(u, m->size);
    if (v & SETATTR_UID)
        a->uid = m->uid;
    if (v & SETATTR_GID)
        a->gid = m->gid;
    if (v & SETATTR_MODE)
        a->mode = (a->mode & S_IFMT) | (m->mode & 07777);
    if (v & SETATTR_ATIME)
        a->atime_ns = v & SETATTR_ATIME_NOW ? u->time_ns : m->atime_ns;
    if (v & SETATTR_MTIME)
        a->mtime_ns = v & SETATTR_MTIME_NOW ? u->time_ns : m->mtime_ns;
    a->ctime_ns = u->time_ns;
    return 0;
}

int delegation_op_setattr(struct delegation_run *u, const struct msg_setattr *m)
{
    int r = set_attributes(u, m);
    return r ? r
             : DELEGATION_RESPOND(u, setattr, u->node->attr, u->lease_ms,
                                  m->valid & SETATTR_SIZE ? layout_of(u) : (struct rec_layout){});
}

/* ---- extended attributes: delegated inodes have none, but ls queries them, and cp -a sets modes as ACLs ---- */

#define ACCESS_ACL  TEXT("system.posix_acl_access")
#define DEFAULT_ACL TEXT("system.posix_acl_default")

static bool is_acl(struct text name)
{
    return text_equal(name, ACCESS_ACL) || text_equal(name, DEFAULT_ACL);
}

static bool is_in(struct text name, struct text space)
{
    return name.n > space.n && name.n <= NAME_MAX && memcmp(name.p, space.p, space.n) == 0;
}

int delegation_op_getxattr(struct delegation_run *u, const struct msg_getxattr *m)
{
    bool plain = is_acl(m->name) || is_in(m->name, TEXT("security.")) ||
                 (is_in(m->name, TEXT("user.")) && delegation_may_access(u, u->node, R_OK));
    return plain ? -ENODATA : DELEGATION_CANNOT;
}

int delegation_op_listxattr(struct delegation_run *u, const struct msg_listxattr *m)
{
    return DELEGATION_RESPOND(u, listxattr, TEXT(""));
}

int delegation_op_removexattr(struct delegation_run *u, const struct msg_removexattr *m)
{
    return is_acl(m->name) && is_owner(u) && !S_ISLNK(u->node->attr.mode) ? 0 : DELEGATION_CANNOT;
}

/* Returns the mode of an ACL with only the entries owner, group and other: acl(5). -1: it is another kind of ACL. */
static int mode_of_acl(struct text acl)
{
    enum { VERSION = 2, HEAD_BYTES = 4, ENTRY_BYTES = 8 };
    static const uint16_t tags[] = {0x01, 0x04, 0x20};
    int mode = 0;
    if (acl.n != HEAD_BYTES + array_size(tags) * ENTRY_BYTES || get_le32(acl.p) != VERSION)
        return -1;
    for (size_t k = 0; k < array_size(tags); k++) {
        const char *entry = acl.p + HEAD_BYTES + k * ENTRY_BYTES;
        if (get_le16(entry) != tags[k] || get_le16(entry + 2) > S_IRWXO)
            return -1;
        mode = mode << 3 | get_le16(entry + 2);
    }
    return mode;
}

int delegation_op_setxattr(struct delegation_run *u, const struct msg_setxattr *m)
{
    uint32_t old = u->node->attr.mode;
    int rights = text_equal(m->name, ACCESS_ACL) && !m->flags && !S_ISLNK(old) ? mode_of_acl(m->value) : -1;
    const struct msg_setattr chmod = {m->head, m->inode, SETATTR_MODE,
                                      (old & ~(uint32_t)ACCESSPERMS) | (uint32_t)rights};
    if (rights < 0 || !may_set(u, &chmod))
        return DELEGATION_CANNOT;
    return chmod.mode == old ? 0 : set_attributes(u, &chmod);
}

/* ---- handles. A handle for reading is logged only when the leader needs it ---- */

static uint64_t bit_of(const struct delegation_node *n, uint64_t handle)
{
    return is_delegation_handle(handle, n->attr.inode) ? 1ull << handle % DELEGATION_HANDLES : 0;
}

int delegation_op_open(struct delegation_run *u, const struct msg_open *m)
{
    struct delegation_node *n = u->node;
    uint32_t access = m->flags & O_ACCMODE;
    uint32_t mask = access == O_WRONLY ? W_OK : access != O_RDONLY ? R_OK | W_OK : m->flags & OPEN_EXEC ? X_OK : R_OK;
    if (!S_ISREG(n->attr.mode) || m->flags & O_DIRECTORY || !delegation_may_access(u, n, mask) || n->open == UINT64_MAX)
        return DELEGATION_CANNOT;
    const unsigned number = (unsigned)__builtin_ctzll(~n->open);
    const struct msg_setattr truncation = {m->head, m->inode, SETATTR_SIZE,
                                           .handle = mask & W_OK ? delegation_handle(m->inode, number) : 0};
    int r = m->flags & O_TRUNC ? set_attributes(u, &truncation) : 0;
    if (r)
        return r;
    n->open |= 1ull << number;
    if (mask & W_OK)
        n->writing |= 1ull << number;
    if (mask & W_OK || !n->attr.nlink)
        delegation_log_handles(u->o, n);
    return DELEGATION_RESPOND(u, open, n->attr, delegation_handle(m->inode, number), u->lease_ms, layout_of(u));
}

static void close_handle(struct delegation_run *u, uint64_t bit)
{
    u->node->open &= ~bit;
    u->node->writing &= ~bit;
    u->node->reported &= ~bit;
    delegation_node_free_unused(u->o, u->node);
}

int delegation_op_close(struct delegation_run *u, const struct msg_close *m)
{
    if (u->node->reported & bit_of(u->node, m->handle))
        delegation_log_request(u, (struct rec_change){});
    close_handle(u, bit_of(u->node, m->handle));
    return 0;
}

/* ---- content ---- */

int delegation_op_layout(struct delegation_run *u, const struct msg_layout *m)
{
    if (!S_ISREG(u->node->attr.mode) || m->first_block || m->count)
        return DELEGATION_CANNOT;
    return DELEGATION_RESPOND(u, layout, u->node->attr, layout_of(u), u->lease_ms);
}

int delegation_op_write_turn(struct delegation_run *u, const struct msg_write_turn *m)
{
    return DELEGATION_RESPOND(u, write_turn, .granted = m->want);
}

/* Grants the right to write new blocks at the end of a delegated file. A second grant of a block needs a new epoch, or
 * lets its replicas differ, so only the leader gives that. The blocks go to the workers that the leader named last; it
 * names them three times in each lease period. Waiting for a newer choice would make the writer wait for the
 * journal. */
int delegation_op_write_grant(struct delegation_run *u, const struct msg_write_grant *m)
{
    struct delegations *o = u->o;
    struct delegation_node *n = u->node;
    if (!(n->writing & bit_of(n, m->handle)) || m->first_block != n->block_count || !m->count ||
        m->count > BLOCKS_MAX - n->block_count || (n->data_bytes && n->block_count))
        return DELEGATION_CANNOT;
    o->near = m->near;
    if (o->terms_sent.near != m->near)
        return DELEGATION_LATER;
    struct delegation_block *blocks =
        o->replicas.n ? reallocarray(n->blocks, n->block_count + m->count, sizeof(*blocks)) : NULL;
    if (!blocks)
        return DELEGATION_CANNOT;
    struct delegation_replicas replicas = o->replicas;
    replicas.n = min(replicas.n, 8u * (n->tree->replicas ?: 1));
    delegation_log_request(u, (struct rec_change){.replicas = {replicas.packed, replicas.n}});
    n->blocks = blocks;
    o->bytes += m->count * sizeof(*blocks);
    for (uint32_t k = 0; k < m->count; k++)
        blocks[n->block_count++] = (struct delegation_block){.replicas = replicas};
    return DELEGATION_RESPOND(u, write_grant, n->attr, layout_from(u, m->first_block));
}

static bool may_commit(const struct delegation_run *u, const struct msg_write_commit *m)
{
    const struct delegation_node *n = u->node;
    uint32_t content = m->valid & (COMMIT_INLINE | COMMIT_LENGTHS);
    bool block_0 = false;
    if (!(n->writing & bit_of(n, m->handle)) || m->size > DELEGATED_SIZE_MAX ||
        (m->valid & ~(content | COMMIT_CLOSE)) != (COMMIT_SIZE | COMMIT_MTIME))
        return false;
    if (content != COMMIT_LENGTHS)
        return !m->lengths.count &&
               (!content || (content == COMMIT_INLINE && !n->block_count && m->inline_data.n <= INLINE_MAX));
    rec_for_each (written_length, w, &m->lengths) {
        if (w.block >= n->block_count || w.epoch != u->o->terms.epoch || w.version != w.epoch || w.unsettled ||
            w.valid_length > 1u << n->block_shift)
            return false;
        block_0 |= w.block == 0;
    }
    return block_0 || !n->data_bytes;
}

static int respond_to_commit(struct delegation_run *u, const struct msg_write_commit *m)
{
    struct delegation_node *n = u->node;
    int r = DELEGATION_RESPOND(u, write_commit, n->attr, u->lease_ms, delegation_size_limit(u, n->attr.size));
    if (m->valid & COMMIT_CLOSE)
        close_handle(u, bit_of(n, m->handle));
    return r;
}

int delegation_op_write_commit(struct delegation_run *u, const struct msg_write_commit *m)
{
    struct delegation_node *n = u->node;
    if (m->finalize && !(m->valid & ~(uint32_t)COMMIT_CLOSE) && n->writing & bit_of(n, m->handle)) {
        delegation_log_request(u, (struct rec_change){});
        return respond_to_commit(u, m);
    }
    if (!may_commit(u, m))
        return DELEGATION_CANNOT;
    if (m->valid & (COMMIT_INLINE | COMMIT_LENGTHS) &&
        !delegation_node_set_data(u->o, n, m->valid & COMMIT_INLINE ? m->inline_data : TEXT("")))
        return DELEGATION_CANNOT;
    delegation_log_request(u, (struct rec_change){});
    rec_for_each (written_length, w, &m->lengths) {
        struct delegation_block *b = &n->blocks[w.block];
        b->valid_length = max(b->valid_length, w.valid_length);
        if (w.holes)
            b->holes = min(w.holes - 1, b->valid_length);
    }
    const struct inode_times t = times_after_commit(delegation_times(&n->attr), m, (int64_t)u->time_ns);
    content_changed(u, max(m->size, m->valid & COMMIT_INLINE ? m->inline_data.n : n->attr.size));
    n->attr.atime_ns = (uint64_t)t.atime_ns;
    n->attr.mtime_ns = (uint64_t)t.mtime_ns;
    n->attr.ctime_ns = (uint64_t)t.ctime_ns;
    return respond_to_commit(u, m);
}
