/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks what the kernel has cached of each open inode, in a hash table with a lock for each shard: see cvfs_node.h. */
#include "fuse/coherence/cvfs_node.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/os/host.h"
#include "base/thread.h"
#include "client/curvine.h"

#define BUCKETS_MIN 64u
#define SIZE_WAYS   4u

/* An upper bound of the kernel's size of one file. While the file has readers, its cvfs_eof has the bound instead. */
struct cvfs_size_row {
    uint64_t inode, size_max;
};

struct cvfs_node {
    struct cvfs_node *next;
    uint64_t checked_ns;
    struct cvfs_eof *eof; /* the file's end in the kernel; set while the file has readers and may change */
    uint64_t inode, version;
    uint64_t readers_version; /* the version when the first of the present readers opened the file */
    uint32_t mode;            /* the file's mode; 0: the file was never open */
    uint32_t opens, readers;
    uint32_t both;   /* opens for both reading and writing, as a shared mapping needs */
    int32_t backing; /* the backing id for passthrough; valid while the file is open and has_chosen */
    bool has_chosen : 1;
    bool was_shared : 1;  /* the inode has had two opens at once */
    bool has_older_pages; /* the kernel may have older pages: no open of this version is known to have dropped them */
    uint16_t life;        /* how often the directory was removed here; part of its node id */
    bool is_back;         /* the kernel has looked the directory up again after a removal */
    uint8_t truncations;  /* truncations by this host that have no response yet */
    uint16_t uncached;    /* the kernel may not cache the directory's attributes from this many more responses */
    uint32_t truncator;   /* the caller of the last truncation; 0: it is unknown, or there are several */
    uint64_t truncated_by_ns; /* by this time the kernel has applied this host's last truncation; 0: it has already */
};
static_assert(sizeof(struct cvfs_node) <= 88, "with its entry in the catalog, a file takes under 200 bytes");

int cvfs_nodes_init(struct cvfs_nodes *n)
{
    *n = (struct cvfs_nodes){.size_sets = (uint32_t)bound(cvfs_size_sets)};
    for (uint32_t i = 0; i < CVFS_NODE_SHARDS; i++) {
        struct cvfs_node_shard *s = &n->shards[i];
        pthread_mutex_init(&s->lock, NULL);
        pthread_cond_init(&s->raised, NULL);
        list_init(&s->writes);
        s->callers_until_ns = clock_ns() + CVFS_STALL_NS; /* for the last responses of a previous daemon */
        s->buckets = calloc(BUCKETS_MIN, sizeof(struct cvfs_node *));
        s->bucket_count = s->buckets ? BUCKETS_MIN : 0;
        s->sizes = calloc(n->size_sets, SIZE_WAYS * sizeof(*s->sizes));
        if (!s->buckets || !s->sizes)
            return -ENOMEM;
    }
    return 0;
}

void cvfs_nodes_fini(struct cvfs_nodes *n)
{
    for (uint32_t i = 0; i < CVFS_NODE_SHARDS; i++) {
        struct cvfs_node_shard *s = &n->shards[i];
        for (uint32_t b = 0; b < s->bucket_count; b++)
            for (struct cvfs_node *node = s->buckets[b], *next; node; node = next) {
                next = node->next;
                free(node->eof);
                free(node);
            }
        free(s->buckets);
        free(s->sizes);
        pthread_mutex_destroy(&s->lock);
    }
}

static struct cvfs_node_shard *shard_of(struct cvfs_nodes *n, uint64_t inode)
{
    return &n->shards[hash_u64(inode) % CVFS_NODE_SHARDS];
}

static struct cvfs_node_shard *shard_lock(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node_shard *s = shard_of(n, inode);
    pthread_mutex_lock(&s->lock);
    return s;
}

static struct cvfs_node **find(struct cvfs_node_shard *s, uint64_t inode)
{
    struct cvfs_node **at = &s->buckets[(hash_u64(inode) >> 8) % s->bucket_count];
    while (*at && (*at)->inode != inode)
        at = &(*at)->next;
    return at;
}

/* Finds or adds the upper bound of the kernel's size of a file, under the shard's lock. A new row has size 0, and
 * replaces the least recently used of its set. */
static uint64_t *size_max_of(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_size_row *set = &shard_of(n, inode)->sizes[(hash_u64(inode) >> 8) % n->size_sets * SIZE_WAYS];
    size_t i = 0;
    while (i < SIZE_WAYS - 1 && set[i].inode != inode)
        i++;
    const struct cvfs_size_row row = set[i].inode == inode ? set[i] : (struct cvfs_size_row){.inode = inode};
    memmove(set + 1, set, i * sizeof(*set));
    *set = row;
    return &set->size_max;
}

static void grow(struct cvfs_node_shard *s)
{
    uint32_t count = s->bucket_count * 2;
    struct cvfs_node **old = s->buckets, **fresh = calloc(count, sizeof(struct cvfs_node *));
    if (!fresh)
        return; /* without memory, the hash chains just get longer */
    uint32_t old_count = s->bucket_count;
    s->buckets = fresh;
    s->bucket_count = count;
    for (uint32_t b = 0; b < old_count; b++)
        for (struct cvfs_node *node = old[b], *next; node; node = next) {
            next = node->next;
            struct cvfs_node **at = find(s, node->inode);
            node->next = NULL;
            *at = node;
        }
    free(old);
}

static struct cvfs_node *find_or_add(struct cvfs_node_shard *s, uint64_t inode)
{
    struct cvfs_node **at = find(s, inode);
    if (*at)
        return *at;
    struct cvfs_node *node = calloc(1, sizeof(*node));
    if (!node)
        return NULL;
    node->inode = inode;
    *at = node;
    s->idle++;
    if (++s->count > s->bucket_count)
        grow(s);
    return node;
}

static void drop(struct cvfs_node_shard *s, struct cvfs_node **at)
{
    struct cvfs_node *node = *at;
    assert(node->opens == 0);
    *at = node->next;
    s->count--;
    s->idle--;
    s->removed -= node->life != 0;
    s->uncached -= node->uncached != 0;
    free(node);
}

static bool is_truncated_lately(const struct cvfs_node *node)
{
    return node->truncations || (node->truncated_by_ns && clock_ns() < node->truncated_by_ns);
}

static bool both(uint32_t flags)
{
    return (flags & O_ACCMODE) == O_RDWR;
}

int cvfs_node_open(struct cvfs_nodes *n, const struct curvine_attr *attr, uint32_t flags, bool *ret_keep)
{
    struct cvfs_node_shard *s = shard_lock(n, attr->inode);
    struct cvfs_node *node = find_or_add(s, attr->inode);
    bool first_reader = node && !node->eof && (flags & O_ACCMODE) != O_WRONLY && !(attr->flags & CURVINE_READ_ONLY);
    if (first_reader && !(node->eof = malloc(sizeof(*node->eof))))
        node = NULL;
    if (node) {
        bool changed_unnoticed = node->both && !both(flags) && attr->blocks < attr->size / 512;
        node->has_older_pages |= node->version != attr->version && !(attr->flags & CURVINE_READ_ONLY);
        *ret_keep = node->version && node->version == attr->version && !changed_unnoticed && !node->has_older_pages;
        if (first_reader) {
            cvfs_eof_init(node->eof, attr->size, *ret_keep);
            node->eof->callers_until_ns = s->callers_until_ns;
        }
        if (first_reader && !(flags & O_CREAT)) /* the kernel always takes the attributes of a CREATE */
            node->eof->size_max = max(attr->size, *size_max_of(n, attr->inode));
        if (!node->readers)
            node->readers_version = attr->version;
        node->version = attr->version;
        node->mode = attr->mode;
        if (node->opens++ == 0)
            s->idle--;
        node->both += both(flags);
        node->was_shared |= node->opens > 1;
        node->readers += (flags & O_ACCMODE) != O_WRONLY;
    }
    pthread_mutex_unlock(&s->lock);
    return node ? 0 : -ENOMEM;
}

void cvfs_node_opened(struct cvfs_nodes *n, uint64_t inode, uint64_t version)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    if (node && node->version == version)
        node->has_older_pages = false;
    pthread_mutex_unlock(&s->lock);
}

void cvfs_node_set_checked(struct cvfs_nodes *n, uint64_t inode, uint64_t now_ns)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    assert(node && node->opens > 0);
    node->checked_ns = now_ns;
    pthread_mutex_unlock(&s->lock);
}

uint64_t cvfs_node_checked_ns(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    const struct cvfs_node *node = *find(s, inode);
    const uint64_t checked_ns = node ? node->checked_ns : 0;
    pthread_mutex_unlock(&s->lock);
    return checked_ns;
}

int32_t cvfs_node_choose(struct cvfs_nodes *n, uint64_t inode, int32_t backing, bool overrule)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    assert(node && node->opens > 0);
    if (!node->has_chosen || overrule)
        node->backing = backing;
    node->has_chosen = true;
    backing = node->backing;
    pthread_mutex_unlock(&s->lock);
    return backing;
}

bool cvfs_node_is_passed(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    const struct cvfs_node *node = *find(s, inode);
    bool passed = node && node->backing;
    pthread_mutex_unlock(&s->lock);
    return passed;
}

int32_t cvfs_node_close(struct cvfs_nodes *n, uint64_t inode, uint32_t flags)
{
    int32_t unused = 0;
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node **at = find(s, inode);
    assert(*at && (*at)->opens > 0);
    (*at)->both -= both(flags);
    (*at)->readers -= (flags & O_ACCMODE) != O_WRONLY;
    if (!(*at)->readers && (*at)->eof) {
        *size_max_of(n, inode) = (*at)->eof->size_max;
        s->callers_until_ns = max(s->callers_until_ns, (*at)->eof->callers_until_ns);
        free(take((*at)->eof));
    }
    if (--(*at)->opens == 0) {
        unused = (*at)->backing;
        (*at)->backing = 0;
        (*at)->has_chosen = false;
        s->idle++;
        if (!is_truncated_lately(*at) &&
            s->idle > min(bound(cvfs_nodes), host_defaults()->fuse_nodes) / CVFS_NODE_SHARDS)
            drop(s, at);
    }
    pthread_mutex_unlock(&s->lock);
    return unused;
}

void cvfs_node_removed(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = find_or_add(s, inode);
    if (node) {
        s->removed += node->life == 0;
        node->life = node->life % UINT16_MAX + 1;
    }
    pthread_mutex_unlock(&s->lock);
}

uint64_t cvfs_node_id(struct cvfs_nodes *n, uint64_t inode, bool shown)
{
    if (!shard_of(n, inode)->removed)
        return inode;
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    uint64_t life = node ? node->life : 0;
    if (life && shown)
        node->is_back = true;
    pthread_mutex_unlock(&s->lock);
    return inode | life << CVFS_NODE_LIFE_SHIFT;
}

/* Sets how many more responses forbid the kernel to cache a directory's attributes. With 0, it frees the node if
 * nothing else uses it. Call under the shard's lock. */
static void set_uncached(struct cvfs_node_shard *s, struct cvfs_node *node, uint16_t responses)
{
    s->uncached += responses != 0;
    s->uncached -= node->uncached != 0;
    node->uncached = responses;
    if (!responses && !node->life && !node->opens)
        drop(s, find(s, node->inode));
}

void cvfs_node_set_uncached(struct cvfs_nodes *n, uint64_t inode, uint16_t responses)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = find_or_add(s, inode);
    if (node)
        set_uncached(s, node, responses);
    pthread_mutex_unlock(&s->lock);
}

bool cvfs_node_is_uncached(struct cvfs_nodes *n, uint64_t inode, bool shown)
{
    if (!shard_of(n, inode)->uncached)
        return false;
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    const bool uncached = node && node->uncached;
    if (uncached && shown)
        set_uncached(s, node, node->uncached - 1);
    pthread_mutex_unlock(&s->lock);
    return uncached;
}

void cvfs_node_forget(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node **at = find(s, inode);
    if (*at && (*at)->opens == 0 && !(*at)->is_back)
        drop(s, at);
    pthread_mutex_unlock(&s->lock);
}

void cvfs_node_doubt_size(struct cvfs_nodes *n, uint64_t inode)
{
    if (!cvfs_node_lock(n, inode))
        cvfs_node_report_size(n, inode, CVFS_EOF_UNKNOWN);
    cvfs_node_unlock(n, inode);
}

/* Notes a size that the kernel gets. The kernel may ignore a lower size, so the bound only rises here. */
void cvfs_node_report_size(struct cvfs_nodes *n, uint64_t inode, uint64_t size)
{
    uint64_t *size_max = size_max_of(n, inode);
    *size_max = max(*size_max, size);
}

/* As cvfs_eof_updated(), but e is NULL if the file has no reader. Call under the shard's lock. */
static void note_updated(struct cvfs_node_shard *s, struct cvfs_eof *e, struct cvfs_call call)
{
    const uint64_t now = clock_ns();
    if (e) {
        cvfs_eof_updated(e, call, now);
        cvfs_eof_responded(e, now);
    } else {
        s->callers_until_ns = now + CVFS_STALL_NS;
    }
}

void cvfs_node_updated(struct cvfs_nodes *n, uint64_t inode)
{
    note_updated(shard_of(n, inode), cvfs_node_lock(n, inode), (struct cvfs_call){});
    cvfs_node_unlock(n, inode);
}

void cvfs_node_caller_has_lock(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_eof *e = cvfs_node_lock(n, inode);
    if (e)
        e->callers_until_ns = 0;
    cvfs_node_unlock(n, inode);
}

void cvfs_node_refreshed(struct cvfs_nodes *n, uint64_t inode, uint32_t tid)
{
    struct cvfs_eof *e = cvfs_node_lock(n, inode);
    if (e && tid && tid == e->prober_tid)
        e->callers_until_ns = e->prober_tid = 0;
    cvfs_node_unlock(n, inode);
}

void cvfs_node_returned_locked(struct cvfs_nodes *n, uint64_t inode, uint32_t caller)
{
    struct cvfs_node *node = *find(shard_of(n, inode), inode);
    if (node && caller && caller == node->truncator)
        node->truncated_by_ns = 0;
    if (node && node->eof)
        cvfs_eof_returned(node->eof, caller);
}

void cvfs_node_returned(struct cvfs_nodes *n, uint64_t inode, uint32_t caller)
{
    shard_lock(n, inode);
    cvfs_node_returned_locked(n, inode, caller);
    cvfs_node_unlock(n, inode);
}

bool cvfs_node_changed(struct cvfs_nodes *n, uint64_t inode, uint64_t version, uint64_t size)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    bool outdated = node && node->readers && (node->version != version || node->readers_version != version);
    /* A file that was read-only at its open has no `eof` yet. It can change once its attachment is writable. */
    if (outdated && !node->eof && !node->backing && (node->eof = malloc(sizeof(*node->eof))))
        cvfs_eof_init(node->eof, size, false);
    if (outdated && node->eof)
        node->eof->size_due = size;
    /* Another host has shrunk a file that is open here only for writing, so treat the kernel's size of it as unknown.
     * The kernel adds each append to its own, too large size, so that size stays too large as the file grows. */
    if (node && node->opens && !node->readers && version && size < *size_max_of(n, inode))
        cvfs_node_report_size(n, inode, CVFS_EOF_UNKNOWN);
    pthread_mutex_unlock(&s->lock);
    return outdated;
}

bool cvfs_node_appended(struct cvfs_nodes *n, uint64_t inode, bool is_unread)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    bool is_read = node && node->readers && (!is_unread || node->was_shared);
    if (node)
        node->version = 0;
    pthread_mutex_unlock(&s->lock);
    return is_read;
}

void cvfs_node_note_mode(struct cvfs_nodes *n, const struct curvine_attr *attr)
{
    struct cvfs_node_shard *s = shard_lock(n, attr->inode);
    struct cvfs_node *node = *find(s, attr->inode);
    if (node && node->opens)
        node->mode = attr->mode;
    pthread_mutex_unlock(&s->lock);
}

uint32_t cvfs_node_mode(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node_shard *s = shard_lock(n, inode);
    struct cvfs_node *node = *find(s, inode);
    uint32_t mode = node && node->opens ? node->mode : 0;
    pthread_mutex_unlock(&s->lock);
    return mode;
}

struct cvfs_eof *cvfs_node_lock(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node *node = *find(shard_lock(n, inode), inode);
    return node ? node->eof : NULL;
}

void cvfs_node_unlock(struct cvfs_nodes *n, uint64_t inode)
{
    pthread_mutex_unlock(&shard_of(n, inode)->lock);
}

void cvfs_node_wrote(struct cvfs_nodes *n, uint64_t inode, uint64_t end, struct cvfs_call call)
{
    struct cvfs_eof *e = cvfs_node_lock(n, inode);
    if (e)
        cvfs_eof_wrote(e, end);
    else
        cvfs_node_report_size(n, inode, end);
    note_updated(shard_of(n, inode), e, call);
    cvfs_node_unlock(n, inode);
}

uint32_t cvfs_node_opens(struct cvfs_nodes *n, uint64_t inode)
{
    const struct cvfs_node *node = *find(shard_of(n, inode), inode);
    return node ? node->opens : 0;
}

uint64_t cvfs_node_truncated_by_ns(struct cvfs_nodes *n, uint64_t inode)
{
    const struct cvfs_node *node = *find(shard_of(n, inode), inode);
    return node ? node->truncated_by_ns : 0;
}

void cvfs_node_truncation_followed(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_node *node = *find(shard_of(n, inode), inode);
    if (node)
        node->truncated_by_ns = 0;
}

void cvfs_node_raise_end(struct cvfs_nodes *n, uint64_t inode)
{
    struct cvfs_eof *e = cvfs_node_lock(n, inode);
    if (e)
        cvfs_eof_raise_end(e);
    pthread_cond_broadcast(&shard_of(n, inode)->raised);
    cvfs_node_unlock(n, inode);
}

/* Notes that a truncation begins. It first waits up to a second while we raise the kernel's size, since the raise
 * must not land after the truncation. A raise that takes longer has already set the size, and only waits for a page,
 * perhaps for our response. */
void cvfs_node_truncating(struct cvfs_nodes *n, uint64_t inode, uint64_t unique)
{
    struct cvfs_node_shard *s = shard_of(n, inode);
    struct cvfs_eof *e = cvfs_node_lock(n, inode);
    for (const uint64_t until_ns = clock_ns() + NS_PER_S; e && e->raising && clock_ns() < until_ns;) {
        thread_cond_wait(&s->raised, &s->lock, until_ns);
        const struct cvfs_node *node = *find(s, inode);
        e = node ? node->eof : NULL;
    }
    if (e) {
        e->truncating = true;
        e->truncation = unique;
    }
    struct cvfs_node *node = find_or_add(s, inode);
    if (node)
        node->truncations++;
    cvfs_node_unlock(n, inode);
}

/* Returns whether an earlier truncation may still be running. A SETATTR holds the inode's lock, so the previous one has
 * returned. An OPEN with O_TRUNC takes no lock. */
static bool overlaps_truncation(const struct cvfs_node *node, uint32_t caller)
{
    const bool both_lock = !((node->truncator | caller) & CVFS_CALLER_OPENS);
    return node->truncations || (!both_lock && is_truncated_lately(node));
}

void cvfs_node_truncated(struct cvfs_nodes *n, uint64_t inode, uint32_t caller, const struct curvine_attr *attr)
{
    struct cvfs_eof *e = cvfs_node_lock(n, inode);
    struct cvfs_node *node = *find(shard_of(n, inode), inode);
    uint64_t *size_max = e ? &e->size_max : size_max_of(n, inode);
    const uint64_t now = clock_ns();
    if (node && node->truncations)
        node->truncations--;
    const bool overlaps = !node || overlaps_truncation(node, caller);
    if (node && attr && (attr->size < *size_max || overlaps)) {
        node->truncator = overlaps ? 0 : caller;
        node->truncated_by_ns = now + CVFS_STALL_NS;
    }
    if (e)
        e->truncating = node->truncations;
    note_updated(shard_of(n, inode), e, (struct cvfs_call){});
    if (e && attr)
        cvfs_eof_truncated(e, attr->size, now);
    if (attr) /* of overlapping truncations, the kernel keeps the size of the caller that wakes up last */
        *size_max = overlaps ? CVFS_EOF_UNKNOWN : attr->size;
    cvfs_node_unlock(n, inode);
}

void cvfs_node_write_begin(struct cvfs_nodes *n, struct cvfs_page_write *w, uint32_t tid)
{
    list_init(&w->link);
    list_init(&w->reads);
    struct cvfs_node_shard *s = shard_lock(n, w->inode);
    cvfs_node_returned_locked(n, w->inode, tid);
    list_push_back(&s->writes, &w->link);
    s->write_count++;
    pthread_mutex_unlock(&s->lock);
}

void cvfs_node_write_end(struct cvfs_nodes *n, struct cvfs_page_write *w)
{
    struct cvfs_node_shard *s = shard_lock(n, w->inode);
    list_remove(&w->link);
    s->write_count--;
    pthread_mutex_unlock(&s->lock);
}

/* Queues a READ behind an overlapping write through the page cache. The kernel sends one such write of a file at a
 * time. */
bool cvfs_node_read_waits(struct cvfs_nodes *n, uint64_t inode, uint64_t offset, uint64_t end, struct list *read)
{
    bool waits = false;
    if (!shard_of(n, inode)->write_count)
        return false;
    struct cvfs_node_shard *s = shard_lock(n, inode);
    list_for_each (e, &s->writes) {
        struct cvfs_page_write *w = list_entry(e, struct cvfs_page_write, link);
        waits = w->inode == inode && w->offset < end && offset < w->end;
        if (waits) {
            list_init(read);
            list_push_back(&w->reads, read);
            break;
        }
    }
    pthread_mutex_unlock(&s->lock);
    return waits;
}
