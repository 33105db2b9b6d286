/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the name cache: fixed-size tables of leased attributes and names. client_view.h has the rules. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "client/cache/client_view.h"

#define WAYS     4u /* slots in which a name may be stored */
#define OUTDATED 4096u
#define UNKNOWN  UINT64_MAX /* as a child: the name has changed */

struct view_inode {
    struct curvine_attr attr;
    uint64_t requested_ns;
    bool outdated, written;
    bool complete; /* for a directory: all its names are cached, so any other name does not exist */
};

struct view_name {
    uint64_t hash, directory, child, requested_ns, until_ns;
    uint64_t used; /* the value of client_view.uses when the name was last used, for eviction */
    uint32_t n;
    char name[];
};

struct client_view {
    pthread_mutex_t lock;      /* guards all fields */
    uint64_t since_ns;         /* responses to requests from before this time are ignored */
    uint64_t until_ns;         /* the end of the lease from the session's last renewal */
    struct view_inode *inodes; /* indexed by inode id modulo the size, since the master gives out consecutive ids */
    struct view_name **names;
    uint64_t inode_count, set_count, uses;
    uint64_t outdated[OUTDATED]; /* by hash of name or inode: the sequence number of the last notice */
};

struct client_view *client_view_new(void)
{
    struct client_view *v = calloc(1, sizeof(*v));
    if (!v)
        return NULL;
    pthread_mutex_init(&v->lock, NULL);
    v->inode_count = bound(client_view_inodes);
    v->set_count = bound(client_view_names) / WAYS;
    v->inodes = calloc(v->inode_count, sizeof(*v->inodes));
    v->names = calloc(v->set_count * WAYS, sizeof(struct view_name *));
    return v->inodes && v->names ? v : client_view_free(v);
}

struct client_view *client_view_free(struct client_view *v)
{
    if (!v)
        return NULL;
    for (uint64_t i = 0; v->names && i < v->set_count * WAYS; i++)
        free(v->names[i]);
    pthread_mutex_destroy(&v->lock);
    free(v->names);
    free(v->inodes);
    free(v);
    return NULL;
}

/* ---- the tables, under the lock ---- */

static uint64_t lease_end(const struct view_inode *i)
{
    return i->requested_ns + LEASE_TERM_MS * NS_PER_MS;
}

static struct view_inode *inode_find(const struct client_view *v, uint64_t inode)
{
    struct view_inode *i = &v->inodes[inode % v->inode_count];
    return i->attr.inode == inode && i->requested_ns > v->since_ns ? i : NULL;
}

static bool is_complete(const struct client_view *v, uint64_t directory, uint64_t now_ns)
{
    const struct view_inode *d = inode_find(v, directory);
    return d && d->complete && now_ns < lease_end(d);
}

static void make_incomplete(const struct client_view *v, uint64_t directory)
{
    struct view_inode *d = inode_find(v, directory);
    if (d)
        d->complete = false;
}

static struct view_name *name_find(struct client_view *v, uint64_t hash, uint64_t directory, struct text name)
{
    struct view_name **set = &v->names[hash % v->set_count * WAYS];
    for (unsigned way = 0; way < WAYS; way++) {
        struct view_name *e = set[way];
        if (e && e->hash == hash && e->directory == directory && text_equal((struct text){e->name, e->n}, name)) {
            e->used = ++v->uses;
            return e;
        }
    }
    return NULL;
}

/* Adds a name in place of the least recently used name of its set. NULL: no memory. */
static struct view_name *name_add(struct client_view *v, uint64_t hash, uint64_t directory, struct text name)
{
    struct view_name **set = &v->names[hash % v->set_count * WAYS], **place = set;
    for (unsigned way = 1; way < WAYS && *place; way++)
        if (!set[way] || set[way]->used < (*place)->used)
            place = &set[way];
    if (*place && (*place)->child)
        make_incomplete(v, (*place)->directory);
    free(*place);
    struct view_name *e = *place = malloc(sizeof(*e) + name.n);
    if (!e) {
        make_incomplete(v, directory);
        return NULL;
    }
    *e = (struct view_name){.hash = hash, .directory = directory, .child = UNKNOWN, .used = ++v->uses, .n = name.n};
    memcpy(e->name, name.p, name.n);
    return e;
}

static bool is_current(const struct client_view *v, const struct view_source *from, uint64_t hash)
{
    return from->requested_ns > v->since_ns && from->stamp >= v->outdated[hash % OUTDATED];
}

/* ---- forgetting ---- */

void client_view_reset(struct client_view *v, uint64_t now_ns)
{
    pthread_mutex_lock(&v->lock);
    v->since_ns = now_ns;
    v->until_ns = 0;
    memset(v->outdated, 0, sizeof(v->outdated));
    pthread_mutex_unlock(&v->lock);
}

void client_view_renewed(struct client_view *v, uint64_t until_ns)
{
    pthread_mutex_lock(&v->lock);
    v->until_ns = until_ns;
    pthread_mutex_unlock(&v->lock);
}

static void name_changed(struct client_view *v, const struct rec_notice *n, uint64_t now_ns)
{
    uint64_t hash = hash_bytes(n->inode, n->name.p, n->name.n);
    struct view_name *e = name_find(v, hash, n->inode, n->name);
    v->outdated[hash % OUTDATED] = n->stamp;
    if (e)
        e->child = UNKNOWN;
    else if (is_complete(v, n->inode, now_ns))
        name_add(v, hash, n->inode, n->name);
}

void client_view_notice(struct client_view *v, const struct rec_notice *n, uint64_t now_ns)
{
    pthread_mutex_lock(&v->lock);
    if (n->kind == NOTICE_NAME) {
        name_changed(v, n, now_ns);
    } else if (n->kind == NOTICE_INODE) {
        struct view_inode *i = inode_find(v, n->inode);
        v->outdated[n->inode % OUTDATED] = n->stamp;
        if (i)
            i->outdated = true;
    } else if (n->kind == NOTICE_ALL) {
        v->since_ns = now_ns;
    }
    pthread_mutex_unlock(&v->lock);
}

void client_view_forget(struct client_view *v, uint64_t directory, struct text name)
{
    pthread_mutex_lock(&v->lock);
    struct view_inode *d = inode_find(v, directory);
    struct view_name *e = name_find(v, hash_bytes(directory, name.p, name.n), directory, name);
    if (d)
        *d = (struct view_inode){};
    if (e)
        e->child = UNKNOWN;
    pthread_mutex_unlock(&v->lock);
}

/* ---- learning ---- */

bool client_view_put_attr(struct client_view *v, const struct view_source *from, const struct curvine_attr *attr,
                          bool written)
{
    pthread_mutex_lock(&v->lock);
    bool current = is_current(v, from, attr->inode);
    /* `complete`: the cache has all names of this directory. That stays true if the old lease has not ended before this
     * response extends it. */
    bool complete = is_complete(v, attr->inode, from->now_ns);
    if (current)
        v->inodes[attr->inode % v->inode_count] = (struct view_inode){
            .attr = *attr, .requested_ns = from->requested_ns, .written = written, .complete = complete};
    pthread_mutex_unlock(&v->lock);
    return current;
}

bool client_view_put_name(struct client_view *v, const struct view_source *from, uint64_t directory, struct text name,
                          uint64_t child, uint32_t good_ms)
{
    uint64_t hash = hash_bytes(directory, name.p, name.n);
    pthread_mutex_lock(&v->lock);
    bool current = is_current(v, from, hash);
    struct view_name *e = current ? name_find(v, hash, directory, name) : NULL;
    if (current && !e)
        e = name_add(v, hash, directory, name);
    if (e) {
        e->child = child;
        e->requested_ns = from->requested_ns;
        e->until_ns = from->requested_ns + good_ms * NS_PER_MS;
    }
    pthread_mutex_unlock(&v->lock);
    return current;
}

void client_view_put_empty(struct client_view *v, uint64_t directory)
{
    pthread_mutex_lock(&v->lock);
    struct view_inode *d = inode_find(v, directory);
    if (d)
        d->complete = true;
    pthread_mutex_unlock(&v->lock);
}

void client_view_written(struct client_view *v, uint64_t inode)
{
    pthread_mutex_lock(&v->lock);
    struct view_inode *i = inode_find(v, inode);
    if (i)
        i->written = true;
    pthread_mutex_unlock(&v->lock);
}

/* ---- serving ---- */

/* Returns the inode of the name that q looks up. Lowers *until_ns to the end of the name's lease. */
static uint64_t child_of(struct client_view *v, const struct curvine_request *q, uint64_t now_ns, uint64_t *until_ns)
{
    const struct text name = {q->name.p, q->name.n};
    const struct view_name *e = name_find(v, hash_bytes(q->inode, name.p, name.n), q->inode, name);
    if (!e)
        return is_complete(v, q->inode, now_ns) ? 0 : UNKNOWN;
    *until_ns = min(*until_ns, e->until_ns);
    return e->requested_ns > v->since_ns ? e->child : UNKNOWN;
}

static bool copy_attr(const struct view_inode *i, uint64_t now_ns, uint64_t until_ns, struct curvine_attr *ret,
                      uint32_t *ret_lease_ms)
{
    if (!i || i->outdated || now_ns >= min(until_ns, lease_end(i)))
        return false;
    *ret = i->attr;
    *ret_lease_ms = (uint32_t)((min(until_ns, lease_end(i)) - now_ns) / NS_PER_MS);
    return true;
}

bool client_view_serve(struct client_view *v, struct curvine_request *q, uint64_t now_ns)
{
    pthread_mutex_lock(&v->lock);
    uint64_t until_ns = v->until_ns;
    uint64_t inode = q->op == CURVINE_LOOKUP ? child_of(v, q, now_ns, &until_ns) : q->inode;
    const struct view_inode *i = inode ? inode_find(v, inode) : NULL;
    q->result = inode ? 0 : -ENOENT;
    q->lease_ms = 0;
    bool known = inode ? i && !i->written && copy_attr(i, now_ns, until_ns, &q->attr, &q->lease_ms) : now_ns < until_ns;
    pthread_mutex_unlock(&v->lock);
    return known;
}

bool client_view_attr(struct client_view *v, uint64_t inode, uint64_t now_ns, struct curvine_attr *ret,
                      uint32_t *ret_lease_ms)
{
    pthread_mutex_lock(&v->lock);
    bool known = copy_attr(inode_find(v, inode), now_ns, v->until_ns, ret, ret_lease_ms);
    pthread_mutex_unlock(&v->lock);
    return known;
}
