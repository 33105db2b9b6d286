/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, checks and renews tickets, and opens files by them: see client_ticket.h. */
#include "client/api/client_ticket.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/hash.h"
#include "client/content/client_content.h"

#define TERM_NS       (LEASE_TERM_MS * NS_PER_MS)
#define RENEWAL_SLOTS 16u /* the number of time slots for renewals within a directory's renew_ms */

/* The content of a struct curvine_ticket. A directory's ticket has inode 0. */
struct ticket {
    uint64_t inode, directory_state;
    union {
        struct {
            uint64_t size, version, base_version, ctime_ns;
            uint32_t attachment;
            uint16_t block_shift, flags;
        };
        struct {
            uint64_t attachment_state, until_ns, directory;
            uint64_t since_ns; /* since when the directory has had directory_state, on the leader's clock */
            uint32_t renew_ms;
            uint32_t uses; /* reads in the ticket's last renew_ms; the checksum does not cover this field */
        };
    };
    uint64_t checksum;
};
static_assert(sizeof(struct ticket) == sizeof(struct curvine_ticket), "it has no padding");

uint64_t client_ticket_salt(const struct curvine_caller *c, const char *path)
{
    const uint64_t who = hash_bytes((uint64_t)c->uid << 32 | c->gid, c->groups, c->group_count * sizeof(*c->groups));
    return hash_bytes(who, path, (size_t)((strrchr(path, '/') ?: path) - path));
}

uint64_t client_ticket_salt_of_etag(uint32_t uid, uint64_t size, struct text etag)
{
    return hash_bytes(hash_u64(uid) + size, etag.p, etag.n);
}

bool client_ticket_is_empty(const struct curvine_ticket *ticket)
{
    return memcmp(ticket, &(struct curvine_ticket){}, sizeof(*ticket)) == 0;
}

/* Returns the seed that binds tickets to the cluster. Another cluster, or this one after a restore, gives the same
 * numbers to other files. */
static uint64_t seed_of(struct curvine *cv)
{
    if (loop_is_here(cv->loop) && cv->leader) {
        const struct rpc_incarnation latest = rpc_leader_incarnation(cv->leader);
        cv->ticket_seed = hash_bytes(latest.incarnation, &latest.cluster, sizeof(latest.cluster));
    }
    return cv->ticket_seed;
}

static uint64_t checksum_of(struct curvine *cv, uint64_t salt, const struct ticket *t)
{
    const uint64_t seed = hash_u64(salt) + seed_of(cv);
    return hash_bytes(seed, t, t->inode ? offsetof(struct ticket, checksum) : offsetof(struct ticket, uses));
}

static struct curvine_ticket encode_ticket(struct curvine *cv, uint64_t salt, struct ticket *t)
{
    struct curvine_ticket ticket;
    t->checksum = checksum_of(cv, salt, t);
    if (!cv->ticket_seed) /* without a leader there is no seed, so the ticket stays empty */
        return (struct curvine_ticket){};
    memcpy(&ticket, t, sizeof(ticket));
    return ticket;
}

static bool decode_ticket(struct curvine *cv, uint64_t salt, const struct curvine_ticket *ticket, struct ticket *ret)
{
    memcpy(ret, ticket, sizeof(*ret));
    return ret->checksum == checksum_of(cv, salt, ret);
}

static bool is_object(const struct client_inode *in)
{
    return in->layout.size && in->layout.base_bytes == in->layout.size && !in->layout.extent_count &&
           !in->layout.next_known && !in->layout.inline_data && !client_inode_dirty(in);
}

struct curvine_ticket client_ticket_of(const struct curvine_file *f, uint64_t salt, uint64_t ctime_ns,
                                       uint64_t directory_state)
{
    const struct client_object *o = client_object_of(f);
    struct ticket t = {.inode = curvine_file_inode(f), .directory_state = directory_state, .ctime_ns = ctime_ns};
    if (o ? !o->layout.base_bytes : !is_object(f->inode))
        return (struct curvine_ticket){};
    t.size = o ? o->attr.size : f->inode->layout.size;
    t.version = o ? o->attr.version : f->inode->layout.version;
    t.base_version = o ? o->layout.base_version : f->inode->layout.base_version;
    t.attachment = o ? o->layout.attachment : f->inode->layout.attachment;
    t.block_shift = o ? o->layout.block_shift : f->inode->layout.shift;
    t.flags = (uint16_t)(o ? o->layout.flags : f->inode->layout.flags);
    return encode_ticket(f->cv, salt, &t);
}

struct curvine_ticket client_ticket_of_object(struct curvine *cv, const struct rec_catalog_object *o, uint64_t salt,
                                              uint64_t directory_state)
{
    struct ticket t = {.inode = o->inode,
                       .directory_state = directory_state,
                       .size = o->size,
                       .version = o->version,
                       .base_version = o->base_version,
                       .ctime_ns = o->ctime_ns,
                       .attachment = o->attachment,
                       .block_shift = o->block_shift,
                       .flags = (uint16_t)o->layout_flags};
    return encode_ticket(cv, salt, &t);
}

/* Returns the path lease for this version of an attachment (catalog_state.attachment_state), or else the oldest
 * lease. */
static struct client_path_lease *lease_for(struct curvine *cv, uint64_t state)
{
    struct client_path_lease *oldest = cv->path_leases;
    for (struct client_path_lease *l = cv->path_leases; l < cv->path_leases + array_size(cv->path_leases); l++) {
        if (l->state == state)
            return l;
        oldest = l->requested_ns < oldest->requested_ns ? l : oldest;
    }
    return oldest;
}

static bool is_live(const struct curvine *cv, const struct client_path_lease *l, uint64_t now_ns)
{
    return l->requested_ns > cv->notices.last_notice_ns && now_ns < cv->notices.until_ns &&
           now_ns - l->requested_ns < TERM_NS;
}

static bool is_near_end(const struct client_path_lease *l, uint64_t now_ns)
{
    return now_ns - l->requested_ns > TERM_NS / 5 * 4;
}

static bool needs_renewal(const struct client_path_lease *l, uint64_t now_ns)
{
    return is_near_end(l, now_ns) && !l->renewing;
}

static void put_lease(struct curvine *cv, struct client_path_lease *l, struct client_path_lease value)
{
    pthread_mutex_lock(&cv->path_lock);
    *l = value;
    pthread_mutex_unlock(&cv->path_lock);
}

/* Returns for how long a directory's ticket is valid by this lease. */
static uint64_t left_ns(const struct curvine *cv, const struct client_path_lease *l, const struct ticket *d,
                        uint64_t now_ns)
{
    if (l->state != d->attachment_state || !is_live(cv, l, now_ns))
        return 0;
    return d->until_ns - min(l->leader_ns + (now_ns - l->requested_ns), d->until_ns);
}

/* Checks a file's ticket against its directory's ticket. Another process may have made the directory's ticket after
 * changes whose notices have not reached us yet. Those notices arrive before the next directory version (struct
 * catalog_state) that the leader sends us. Until then, our catalog may be outdated, and must not fill tickets for that
 * version of the directory. */
enum ticket_verdict client_ticket_judge(struct curvine *cv, const struct curvine_ticket *ticket,
                                        struct curvine_ticket *directory, uint64_t salt,
                                        struct catalog_state *ret_state)
{
    struct ticket t, d;
    if (!decode_ticket(cv, salt, directory, &d))
        return TICKET_OLD;
    struct client_path_lease *l = lease_for(cv, d.attachment_state);
    const uint64_t now_ns = clock_ns(), valid_ns = left_ns(cv, l, &d, now_ns);
    if (!valid_ns)
        return TICKET_OLD;
    if (needs_renewal(l, now_ns)) { /* this read renews the lease, while others still use it */
        put_lease(cv, l, (struct client_path_lease){l->state, l->requested_ns, l->leader_ns, true});
        return TICKET_OLD;
    }
    *ret_state = (struct catalog_state){.directory_state = d.directory_state, .directory = d.directory};
    if (valid_ns <= d.renew_ms * NS_PER_MS) {
        ret_state->renew_ms = d.renew_ms;
        d.uses++;
        memcpy((char *)directory + offsetof(struct ticket, uses), &d.uses, sizeof(d.uses));
    }
    if (decode_ticket(cv, salt, ticket, &t) && t.directory_state == d.directory_state)
        return TICKET_VALID;
    return cv->view && cv->notices.catalogs && d.directory && d.since_ns <= l->leader_ns ? TICKET_FILL : TICKET_OLD;
}

bool client_ticket_renews_early(struct curvine *cv, const struct catalog_state *s)
{
    const uint64_t now_ns = clock_ns();
    if (!s->renew_ms || now_ns - cv->early_renewal_ns < s->renew_ms * NS_PER_MS / RENEWAL_SLOTS)
        return false;
    cv->early_renewal_ns = now_ns;
    return true;
}

/* Returns whether a ticket is valid. with_margin: also require that neither the directory's ticket nor the lease is so
 * near its end that it is due for renewal. */
static bool is_valid(struct curvine *cv, const struct curvine_ticket *ticket, const struct curvine_ticket *directory,
                     uint64_t salt, bool with_margin)
{
    struct ticket t, d;
    if (!decode_ticket(cv, salt, ticket, &t) || !t.inode)
        return false;
    if (!directory)
        return true;
    if (!decode_ticket(cv, salt, directory, &d) || t.directory_state != d.directory_state)
        return false;
    const struct client_path_lease *l = lease_for(cv, d.attachment_state);
    const uint64_t now_ns = clock_ns(), valid_ns = left_ns(cv, l, &d, now_ns);
    return with_margin ? valid_ns > d.renew_ms * NS_PER_MS && !is_near_end(l, now_ns) : valid_ns > 0;
}

bool client_ticket_is_valid(struct curvine *cv, const struct curvine_ticket *ticket,
                            const struct curvine_ticket *directory, uint64_t salt)
{
    return is_valid(cv, ticket, directory, salt, false);
}

bool client_ticket_is_due(struct curvine *cv, const struct curvine_ticket *ticket,
                          const struct curvine_ticket *directory, uint64_t salt)
{
    return !is_valid(cv, ticket, directory, salt, true);
}

uint32_t client_ticket_take_uses(struct curvine_ticket *directory)
{
    char *at = (char *)directory + offsetof(struct ticket, uses);
    uint32_t uses;
    memcpy(&uses, at, sizeof(uses));
    memset(at, 0, sizeof(uses));
    return uses;
}

struct curvine_ticket client_ticket_of_directory(struct curvine *cv, const struct curvine_ticket *former,
                                                 const struct catalog_state *s, uint64_t requested_ns, uint64_t salt)
{
    struct ticket old, d = {.directory_state = s->directory_state};
    const bool goes_on = decode_ticket(cv, salt, former, &old) && old.directory_state == d.directory_state;
    d.since_ns = goes_on ? old.since_ns : s->now_ns;
    d.attachment_state = s->attachment_state;
    d.until_ns = s->until_ns;
    d.directory = s->directory;
    d.renew_ms = s->renew_ms;
    put_lease(cv, lease_for(cv, s->attachment_state),
              (struct client_path_lease){s->attachment_state, requested_ns, s->now_ns});
    return encode_ticket(cv, salt, &d);
}

bool client_ticket_renew(struct curvine *cv, struct curvine_ticket *ticket, uint64_t salt,
                         const struct curvine_attr *found, uint64_t directory_state)
{
    struct ticket t;
    if (!decode_ticket(cv, salt, ticket, &t) || t.inode != found->inode || t.version != found->version ||
        t.size != found->size || t.ctime_ns != found->ctime_ns)
        return false;
    t.directory_state = directory_state;
    *ticket = encode_ticket(cv, salt, &t);
    return true;
}

bool client_ticket_holds(const struct curvine_file *f, uint64_t version)
{
    return client_object_of(f) || (is_object(f->inode) && f->inode->layout.version == version);
}

static struct client_object object_of(const struct ticket *t, const struct curvine_caller *caller)
{
    return (struct client_object){.attr = {.inode = t->inode, .size = t->size, .version = t->version, .mode = S_IFREG},
                                  .layout = {.base_version = t->base_version,
                                             .base_bytes = t->size,
                                             .block_shift = (uint8_t)t->block_shift,
                                             .attachment = t->attachment,
                                             .flags = t->flags},
                                  .flags = O_RDONLY,
                                  .uid = caller->uid,
                                  .gid = caller->gid,
                                  .opened_ns = clock_ns()};
}

struct curvine_file *client_ticket_open(struct curvine *cv, const struct curvine_caller *caller,
                                        const struct curvine_ticket *ticket, uint64_t salt,
                                        struct curvine_attr *ret_attr)
{
    struct ticket t;
    struct buf none = {};
    assert_on_loop(cv->loop);
    if (!decode_ticket(cv, salt, ticket, &t) || !t.inode)
        return NULL;
    if (client_inode_find(cv, t.inode)) /* refuse, so that the inode's open files do not get an old layout */
        return NULL;
    const struct client_object o = object_of(&t, caller);
    *ret_attr = o.attr;
    return client_light_open(cv, &o, client_light_stamp(cv, t.inode), &none) ?: client_file_of_object(cv, &o, &none);
}

static bool is_plainly_valid(struct curvine *cv, const struct ticket *t, const struct curvine_ticket *directory,
                             uint64_t salt)
{
    struct ticket d;
    if (!decode_ticket(cv, salt, directory, &d) || t->directory_state != d.directory_state)
        return false;
    pthread_mutex_lock(&cv->path_lock);
    const struct client_path_lease l = *lease_for(cv, d.attachment_state);
    pthread_mutex_unlock(&cv->path_lock);
    const uint64_t now_ns = clock_ns();
    return left_ns(cv, &l, &d, now_ns) > d.renew_ms * NS_PER_MS && !needs_renewal(&l, now_ns);
}

struct curvine_file *client_ticket_open_light(struct curvine *cv, const struct curvine_caller *caller,
                                              const struct curvine_ticket *ticket,
                                              const struct curvine_ticket *directory, uint64_t salt,
                                              struct curvine_attr *ret_attr)
{
    struct ticket t;
    memcpy(&t, ticket, sizeof(t));
    const uint64_t stamp = client_light_stamp(cv, t.inode);
    if (!cv->ticket_seed || !t.inode || !decode_ticket(cv, salt, ticket, &t) ||
        (directory && !is_plainly_valid(cv, &t, directory, salt)))
        return NULL;
    const struct client_object o = object_of(&t, caller);
    *ret_attr = o.attr;
    return client_light_open(cv, &o, stamp, &(struct buf){});
}
