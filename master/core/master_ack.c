/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which responses may leave before a majority has their changes, and tracks those that are then lost.
 *
 * Grants, truncations, layouts, opens of existing files, sessions and attachments wait for a majority in every mode.
 * Otherwise a lost grant could be given to somebody else under the same epoch. A mode that is weaker than the cluster's
 * begins after 3.3 s, when every session knows of it. The leader's lease lasts 450 ms from the last response of a
 * majority, by a clock that also runs while the host is suspended.
 */
#include "master/core/master_ack.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "wire/meta_flags.h"

bool master_ack_is_strict(const struct meta_request *q)
{
    const union meta_message *m = &q->message;
    /* A request that failed but changed rows has only recorded that a change of the store is planned. Its response
     * waits for a majority too. */
    if (q->error && q->changed)
        return true;
    switch (q->type) {
    case MSG_lookup:
    case MSG_walk:
    case MSG_readlink:
    case MSG_readdir:
    case MSG_getattr:
    case MSG_access:
    case MSG_remove_check:
    case MSG_object_list:
    case MSG_statfs:
    case MSG_getxattr:
    case MSG_listxattr:
    case MSG_mkdir:
    case MSG_mknod:
    case MSG_symlink:
    case MSG_link:
    case MSG_publish:
    case MSG_unlink:
    case MSG_rmdir:
    case MSG_rename:
    case MSG_setxattr:
    case MSG_removexattr:
    case MSG_write_commit:
    case MSG_close: return m->head.flags & OP_DURABLE;
    case MSG_sync: return true;
    case MSG_setattr: return m->head.flags & OP_DURABLE || m->setattr.valid & SETATTR_SIZE;
    /* A create that opens an existing file responds with its layout. */
    case MSG_create: return m->head.flags & OP_DURABLE || !q->changed || !q->response.create.created;
    default: return true;
    }
}

enum ack_mode master_ack_mode(const struct meta_request *q, enum ack_mode cluster, bool attachments)
{
    static const enum ack_mode modes[] = {[ATTACHMENT_ACK_QUORUM] = ACK_QUORUM,
                                          [ATTACHMENT_ACK_LOCAL] = ACK_LOCAL,
                                          [ATTACHMENT_ACK_APPLIED] = ACK_APPLIED};
    if (master_ack_is_strict(q))
        return ACK_QUORUM;
    if (!(q->acks & ~(1u << ATTACHMENT_ACK_CLUSTER)))
        return cluster;
    enum ack_mode strictest = q->acks & 1u << ATTACHMENT_ACK_CLUSTER ? cluster : ACK_APPLIED;
    for (unsigned i = ATTACHMENT_ACK_QUORUM; i <= ATTACHMENT_ACK_APPLIED; i++)
        if (q->acks & 1u << i)
            strictest = min(strictest, modes[i]); /* the modes are in order of strictness */
    return attachments ? strictest : min(strictest, cluster);
}

/* ---- notes ------------------------------------------------------------------------------------------------------ */

struct note {
    uint64_t session, sequence, inode; /* inode: the request's inode, or the directory that has the name */
    uint32_t slot, uid, attachment;
    uint16_t type, name_n;
    char name[META_NAME_MAX];
};
#define NOTE_SIZE(name_n) ((offsetof(struct note, name) + (name_n) + 7) & ~(size_t)7)

/* Returns the name and the inode that the request concerns. */
static struct text subject(const struct meta_request *q, uint64_t *inode)
{
    const union meta_message *m = &q->message;
    switch (q->type) {
#define NAMED(x)                                                                                                       \
    case MSG_##x: *inode = m->x.parent; return m->x.name;
        NAMED(create)
        NAMED(mkdir)
        NAMED(mknod)
        NAMED(symlink)
        NAMED(link)
        NAMED(unlink)
        NAMED(rmdir)
        NAMED(rename)
#undef NAMED
    case MSG_setattr: *inode = m->setattr.inode; break;
    case MSG_setxattr: *inode = m->setxattr.inode; return m->setxattr.name;
    case MSG_removexattr: *inode = m->removexattr.inode; return m->removexattr.name;
    case MSG_write_commit: *inode = m->write_commit.inode; break;
    case MSG_write_grant: *inode = m->write_grant.inode; break;
    case MSG_open: *inode = m->open.inode; break;
    default: *inode = 0;
    }
    return (struct text){NULL, 0};
}

void master_ack_note(struct buf *notes, const struct meta_request *q)
{
    struct note n = {
        .session = q->caller.session,
        .uid = q->caller.uid,
        .attachment = q->attachment,
        .type = q->type,
        .slot = q->op_class == META_APPLIER ? q->message.head.slot : 0,
        .sequence = q->message.head.sequence,
    };
    struct text name = subject(q, &n.inode);
    n.name_n = (uint16_t)min(name.n, (uint32_t)META_NAME_MAX);
    if (n.name_n)
        memcpy(n.name, name.p, n.name_n);
    if (buf_append(notes, &n, NOTE_SIZE(n.name_n)) < 0)
        log_warn(-ENOMEM, "note an operation answered before it was replicated");
}

/* Replaces control and non-ASCII characters with '?', because a client's name goes into a log line. */
static void printable(char *p, uint16_t n)
{
    for (uint16_t i = 0; i < n; i++)
        if (p[i] < ' ' || p[i] > '~')
            p[i] = '?';
}

void master_ack_lost(struct master_ack_book *b, struct buf *notes)
{
    for (size_t at = 0; at < notes->n;) {
        struct note n;
        memcpy(&n, notes->p + at, offsetof(struct note, name));
        memcpy(n.name, notes->p + at + offsetof(struct note, name), n.name_n);
        printable(n.name, n.name_n);
        log_warn(
            0,
            "audit: lost an acknowledged operation: %s '%.*s' of inode %llu (attachment %u) by uid %u (session %llx, "
            "slot %u, number %llu)",
            message_name(n.type), n.name_n, n.name, (unsigned long long)n.inode, n.attachment, n.uid,
            (unsigned long long)n.session, n.slot, (unsigned long long)n.sequence);
        b->lost++;
        at += NOTE_SIZE(n.name_n);
    }
    notes->n = 0;
}

/* ---- unknown outcomes ------------------------------------------------------------------------------------------- */

void master_ack_fini(struct master_ack_book *b)
{
    for (uint32_t i = 0; i < b->count; i++)
        buf_fini(&b->pending[i].notes);
    free(b->pending);
    *b = (struct master_ack_book){};
}

void master_ack_unknown(struct master_ack_book *b, struct buf *notes, uint64_t term, uint32_t crc, uint32_t n)
{
    if (!notes->n)
        return;
    if (b->count == b->capacity && b->capacity < bound(master_ack_batches)) {
        uint32_t capacity = (uint32_t)min(b->capacity ? b->capacity * 2ull : 16, bound(master_ack_batches));
        struct master_ack_batch *more = realloc(b->pending, capacity * sizeof(*more));
        if (more) {
            b->pending = more;
            b->capacity = capacity;
        }
    }
    if (b->count == b->capacity) {
        master_ack_lost(b, notes);
        return;
    }
    b->pending[b->count++] = (struct master_ack_batch){.term = term, .crc = crc, .n = n, .notes = *notes};
    *notes = (struct buf){};
}

void master_ack_seen(struct master_ack_book *b, uint64_t term, uint32_t crc, uint32_t n)
{
    uint32_t keep = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        struct master_ack_batch *p = &b->pending[i];
        bool is_it = p->term == term && p->crc == crc && p->n == n;
        if (!is_it && p->term < term)
            master_ack_lost(b, &p->notes);
        else if (!is_it) {
            b->pending[keep++] = *p;
            continue;
        }
        buf_fini(&p->notes);
    }
    b->count = keep;
}

void master_ack_settle(struct master_ack_book *b)
{
    master_ack_seen(b, UINT64_MAX, 0, 0);
}
