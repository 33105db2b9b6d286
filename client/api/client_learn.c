/* SPDX-License-Identifier: Apache-2.0 */
/* Puts a response's leased names and attributes into the name cache, and shortens lease_ms to what the kernel may
 * keep. */
#include <errno.h>

#include "base/clock.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"

/* Reads the name from the message, since the caller's copy may be gone. All these messages begin like a lookup. */
static struct text name_of(const struct client_call *call)
{
    struct msg_lookup m;
    return msg_lookup_decode(call->lead.body.p, call->lead.body.n, &m) == 0 ? m.name : (struct text){"", 0};
}

static bool learn_name(const struct client_call *call, const struct view_source *from, uint64_t child)
{
    const struct curvine_request *q = call->request;
    uint32_t good_ms = !call->lease.of_store ? LEASE_TERM_MS : q->op == CURVINE_LOOKUP ? q->lease_ms : 0;
    return client_view_put_name(client_view_of(call->cv), from, q->inode, name_of(call), child, good_ms);
}

/* Caches the entries of a directory page, unless it is the listing's last page. In a long listing, the kernel's copies
 * of the entries may expire before the program uses them. */
static void learn_page(const struct client_call *call, const struct view_source *from)
{
    const struct curvine_request *q = call->request;
    for (uint32_t i = 0; !q->end && i < q->entry_count; i++) {
        const struct curvine_dirent *e = &q->entries[i];
        if (client_attr_learn(call, &e->attr))
            client_view_put_name(client_view_of(call->cv), from, q->inode, (struct text){e->name.p, e->name.n},
                                 e->inode, call->lease.of_store ? q->lease_ms : LEASE_TERM_MS);
    }
}

/* Caches the names and attributes of a response. Returns false if the response is outdated, because the notice of a
 * later change arrived before it. */
static bool learn(const struct client_call *call, const struct view_source *from)
{
    const struct curvine_request *q = call->request;
    switch (q->op) {
    case CURVINE_GETATTR:
    case CURVINE_SETATTR:
    case CURVINE_OPEN:
    case CURVINE_PUBLISH:
    case CURVINE_LINK: return client_attr_learn(call, &q->attr);
    case CURVINE_LOOKUP: return client_attr_learn(call, &q->attr) && learn_name(call, from, q->attr.inode);
    case CURVINE_MKDIR:
    case CURVINE_MKNOD:
    case CURVINE_SYMLINK:
    case CURVINE_CREATE:
        client_attr_learn(call, &q->parent);
        if (!client_attr_learn(call, &q->attr))
            return false;
        if (q->op == CURVINE_MKDIR && !call->lease.of_store)
            client_view_put_empty(client_view_of(call->cv), q->attr.inode);
        return !q->attr.nlink || learn_name(call, from, q->attr.inode);
    case CURVINE_UNLINK:
    case CURVINE_UNLINK_SAME:
    case CURVINE_RMDIR: return client_attr_learn(call, &q->parent) && learn_name(call, from, 0);
    case CURVINE_RENAME: return client_attr_learn(call, &q->parent) && client_attr_learn(call, &q->parent2);
    case CURVINE_READDIR: learn_page(call, from); return true;
    default: return true;
    }
}

/* Returns how many ms of the response's name lease are left (meta_leases.h). The lease counts from the request, and
 * is valid only while we receive notices. */
static uint32_t name_lease_ms(const struct client_call *call)
{
    const struct client_notices *s = &call->cv->notices;
    const struct curvine_request *q = call->request;
    if (!s->listener || !s->offered || q->op == CURVINE_OPEN)
        return q->lease_ms;
    const uint64_t until_ns = min((uint64_t)s->until_ns, call->sent_ns + q->lease_ms * NS_PER_MS);
    return (uint32_t)((until_ns - min(until_ns, clock_ns())) / NS_PER_MS);
}

uint32_t client_learn(const struct client_call *call, int result)
{
    const struct curvine_request *q = call->request;
    if (!call->lease.stamp || !client_view_of(call->cv))
        return result < 0 ? q->lease_ms : name_lease_ms(call);
    const struct view_source from = {call->lease.stamp, call->sent_ns, clock_ns()};
    uint64_t until_ns = call->cv->notices.until_ns;
    /* Cache a missing name here, but not in the kernel: from Linux 6.19 on, nobody can make the kernel forget one. */
    if (result == -ENOENT && q->op == CURVINE_LOOKUP)
        learn_name(call, &from, 0);
    if (result < 0 || !learn(call, &from) || from.now_ns >= until_ns)
        return 0;
    return (uint32_t)min((uint64_t)q->lease_ms, (until_ns - from.now_ns) / NS_PER_MS);
}
