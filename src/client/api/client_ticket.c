/* SPDX-License-Identifier: Apache-2.0 */
#include "client/api/client_ticket.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/hash.h"
#include "client/content/client_content.h"

struct ticket {
    uint64_t inode, size, version, base_version;
    uint32_t attachment;
    uint16_t block_shift, flags;
    uint64_t seal;
};
static_assert(sizeof(struct ticket) == sizeof(struct curvine_ticket), "it has no padding");

/* Another cluster, or this one after a restore, gives the same numbers to other files. */
static uint64_t seal_of(const struct curvine *cv, uint64_t salt, const struct ticket *t)
{
    const struct rpc_heard heard = rpc_leader_heard(cv->leader);
    const uint64_t seed = hash_bytes(salt, &heard.cluster, sizeof(heard.cluster)) + heard.incarnation;
    return hash_bytes(seed, t, offsetof(struct ticket, seal));
}

static bool is_object(const struct client_inode *in)
{
    return in->layout.size && in->layout.base_bytes == in->layout.size && !in->layout.extent_count &&
           !in->layout.next_known && !in->layout.inline_data && !client_inode_dirty(in);
}

struct curvine_ticket client_ticket_of(const struct curvine_file *f, uint64_t salt)
{
    const struct client_layout *l = &f->inode->layout;
    struct ticket t = {f->inode->inode, l->size,  l->version,        l->base_version,
                       l->attachment,   l->shift, (uint16_t)l->flags};
    struct curvine_ticket ticket = {0};
    assert_on_loop(f->cv->loop);
    t.seal = seal_of(f->cv, salt, &t);
    if (is_object(f->inode))
        memcpy(&ticket, &t, sizeof(t));
    return ticket;
}

bool client_ticket_holds(const struct curvine_file *f, uint64_t version)
{
    return is_object(f->inode) && f->inode->layout.version == version;
}

struct curvine_file *client_ticket_open(struct curvine *cv, const struct curvine_caller *caller,
                                        const struct curvine_ticket *ticket, uint64_t salt,
                                        struct curvine_attr *ret_attr)
{
    struct ticket t;
    assert_on_loop(cv->loop);
    memcpy(&t, ticket, sizeof(t));
    if (!t.inode || t.seal != seal_of(cv, salt, &t))
        return NULL;
    if (client_inode_find(cv, t.inode)) /* its open files must not get an old layout */
        return NULL;
    const struct rec_layout layout = {.base_version = t.base_version,
                                      .base_bytes = t.size,
                                      .block_shift = (uint8_t)t.block_shift,
                                      .attachment = t.attachment,
                                      .flags = t.flags};
    struct curvine_request q = {
        .op = CURVINE_OPEN,
        .flags = O_RDONLY,
        .lease_ms = cv->lease_ms,
        .attr = {.inode = t.inode, .size = t.size, .version = t.version, .mode = S_IFREG},
    };
    call_of(&q)->uid = caller->uid;
    call_of(&q)->gid = caller->gid;
    *ret_attr = q.attr;
    return client_file_new(cv, &q, &layout, clock_ns()) == 0 ? q.file : NULL;
}
