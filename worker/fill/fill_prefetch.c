/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the next files of a directory that programs are reading. fill_prefetch.h explains the design, and calls
 * such a speculative prefetch a *guess*. Prefetching begins after programs have read 16 uncached files, or 16 MiB of
 * whole files. For a reader in order it is up to 128 files or 256 MiB ahead. The rest of a directory follows after a
 * sixteenth of it, and at least three files, were read.
 *
 * Eviction takes cold data before warm data in use (block_evict.h), so guesses have space if the data in use fits into
 * four fifths of what is empty or cold. The data in use is one directory, or all that were read out of order in the
 * last minute, or the file whose rest a client guesses. The guesses for a larger set would displace each other, so they
 * continue only while a quarter of the cache is empty.
 *
 * Without space, readers in order get a 64th of the cache, and a client's file may have a sixteenth of it.
 */
#include "worker/fill/fill_prefetch.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/data/bits.h"
#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/data/rate.h"
#include "worker/fill/fill_peers.h"
#include "worker/core/worker_history.h"

#define SMALL_BYTES BLOCK_CHUNK_BYTES /* any read of a file up to this size fetches all of it */
/* Programs must read this many chunks of an attachment before prefetching begins. */
#define FIRST_READS 16u
/* Misses out of order after which we ask the master again for a directory's next files. */
#define MISSES_PER_REQUEST 16u
#define NEAR_FILES         4u /* a reader still counts as in order if it skips fewer files than this */
#define WINDOW_FILES       128u
#define FLYING_MAX         128u
/* The most bytes prefetched ahead of a reader, and the most in flight for all readers. */
#define WINDOW_BYTES    (256u << 20)
#define DENSE_READS     3u
#define DENSE_PART      16u
#define RESERVE_PERCENT 2u /* eviction keeps this percentage of the cache empty */
/* Prefetched files that nobody has read may always take 1/UNREAD_PART of the cache, far less than the share of rarely
 * read data. */
#define UNREAD_PART 64u
/* A client may always prefetch the rest of a file that takes at most this fraction of the cache. */
#define FILE_PART 16u
#define GUESS_NS  (120 * NS_PER_S)
#define FORGET_NS (60 * NS_PER_S)
#define CALL_NS   (30 * NS_PER_S)

/* The budget and the statistics of prefetching for one attachment. */
struct account {
    uint32_t attachment;
    uint64_t used_ns, refused_ns;
    uint64_t credit_bytes, credit_files, unread_bytes;
    uint64_t reads, guesses, hits;
    /* set_bytes: the sizes of the directories that were read out of order in `minute`, and in the one before. */
    uint64_t minute, set_bytes[2];
    struct earnings {
        uint64_t bytes, files;
    } pending;
};

struct directory {
    struct fill_prefetch *prefetch;
    struct list link; /* the entry in fill_prefetch.hungry */
    uint64_t inode, used_ns;
    uint32_t attachment;
    uint64_t reads, entries; /* files read on this worker; all entries of the directory */
    uint64_t offered, owned; /* files that the master has listed; those of them that this worker owns */
    uint64_t owned_bytes;
    uint64_t minute;         /* the minute in which account.set_bytes last counted the directory; 0: never */
    uint32_t misses;         /* misses out of order since the last request for names */
    uint32_t wanted, unread; /* in the read-ahead window: files still to prefetch; prefetched files not yet read */
    uint32_t unread_before;  /* the window's unread files in earlier directories, which the reader has yet to finish */
    uint64_t next_directory; /* the directory that follows in the parent; 0: none, or not known yet */
    bool is_walked;          /* a read-ahead window has reached the end of the previous directory */
    bool large;              /* programs also read the directory's large files */
    bool shuffled;           /* a reader has missed a file out of order */
    bool requesting, ended, wrapped;
    struct buf files; /* the files of the master's last response that this worker owns (struct rec_sibling) */
    size_t next;      /* the index in `files` of the next file to prefetch */
    char after[NAME_MAX + 1];
    struct worker_call call;
};

/* Tracks how much of the first block of an uncached large file its reader has requested. */
struct reading {
    uint64_t inode, chunks;
    uint64_t directory; /* 0: not known yet */
    struct earnings pending;
    bool counted;
    char name[NAME_MAX + 1];
};

/* Marks a prefetched block that nobody has read yet. The thread that resets `block` to 0 updates the statistics for
 * it. */
struct mark {
    _Atomic uint64_t block;     /* the block's id_of(); 0: none */
    _Atomic uint64_t directory; /* the file's directory; 0: a client has requested the prefetch */
    _Atomic uint64_t charged;   /* the block's id_of(), until a reader has been charged for the fetched bytes */
    _Atomic uint32_t bytes;
    _Atomic bool chargeable; /* no GET of the block has begun yet */
};

struct guess {
    struct fill_wait wait;
    struct fill_prefetch *prefetch;
    uint64_t directory;
};

struct hit {
    struct loop_job job;
    struct fill_prefetch *prefetch;
    uint64_t directory;
    uint32_t attachment, bytes;
    bool large;
    uint64_t inode;
};

/* The state of a worker's prefetching. Its tables are direct-mapped: a new entry replaces the one in its slot. */
struct fill_prefetch {
    struct fill_prefetch_options o;
    struct account accounts[16];
    struct reading readings[256];
    struct recent_hit {
        uint64_t inode, at_ns;
    } recent_hits[256];
    struct directory **directories;
    struct mark *marks;
    size_t directory_count, mark_count;
    struct list hungry; /* directories that may need more prefetching, the most recently used first */
    struct rate pages;  /* limits the requests for pages of names; each counts once for each worker of the cluster */
    uint32_t flying;
    uint64_t flying_bytes;
    _Atomic uint32_t busy; /* prefetches, requests for names and posted hits that have not ended */
    bool stopping;
};

static void start_prefetches(struct fill_prefetch *p);

/* ---- tables ---- */

static struct account *account_of(struct fill_prefetch *p, uint32_t attachment)
{
    struct account *a = &p->accounts[attachment % array_size(p->accounts)];
    const uint64_t now = loop_now(p->o.loop);
    if (a->attachment != attachment || a->used_ns + FORGET_NS < now)
        *a = (struct account){.attachment = attachment, .used_ns = now};
    return a;
}

static struct directory **place_of(const struct fill_prefetch *p, uint64_t inode)
{
    return &p->directories[hash_u64(inode) % p->directory_count];
}

static void directory_free(struct directory *d)
{
    if (!d)
        return;
    list_remove(&d->link);
    buf_fini(&d->files);
    free(d);
}

/* Returns the directory's state, which is created if it is missing or too old. NULL: memory is short, or its slot's
 * entry awaits a response. */
static struct directory *directory_get(struct fill_prefetch *p, uint64_t inode, uint32_t attachment)
{
    struct directory **place = place_of(p, inode), *d = *place;
    if (d && d->inode == inode && d->used_ns + FORGET_NS > loop_now(p->o.loop))
        return d;
    if (d && d->requesting)
        return NULL;
    directory_free(d);
    *place = d = malloc(sizeof(*d));
    if (d)
        *d = (struct directory){.prefetch = p, .link = LIST_INIT(d->link), .inode = inode, .attachment = attachment};
    return d;
}

static void queue_directory(struct directory *d)
{
    list_remove(&d->link);
    list_push_front(&d->prefetch->hungry, &d->link);
}

static const struct rec_sibling *file_at(const struct directory *d, size_t i)
{
    return i < d->files.n / sizeof(struct rec_sibling) ? (const struct rec_sibling *)d->files.p + i : NULL;
}

/* Returns the block's key in the table of prefetched blocks. For a file's first block, that is its inode. */
static uint64_t id_of(const struct rec_block *b)
{
    return b->index ? hash_u64(b->inode) + b->index : b->inode;
}

static struct mark *mark_of(const struct fill_prefetch *p, uint64_t id)
{
    return &p->marks[id % p->mark_count];
}

static bool mark_take(struct mark *m, uint64_t id)
{
    return m->block == id && atomic_compare_exchange_strong(&m->block, &id, 0);
}

static uint32_t chunks_of(uint32_t bytes)
{
    return (bytes + BLOCK_CHUNK_BYTES - 1) / BLOCK_CHUNK_BYTES;
}

static bool has_empty_space(const struct block_store_status *cache, uint64_t bytes)
{
    return cache->used_bytes + cache->reserved_bytes + bytes < cache->capacity_bytes / 4 * 3;
}

/* Returns how many bytes prefetching may fill: four fifths of the empty and cold space, after eviction's reserve.
 * Running fills count as cold data. worker_volumes_free_space() leaves out volumes that take no writes, so the empty
 * space may be larger. It also ignores other data on the disks, so the capacity limits it. */
static uint64_t space_for_guesses(const struct fill_prefetch *p, struct block_store_status *ret_cache)
{
    struct worker_volumes *volumes = p->o.worker.core->volumes;
    worker_volumes_status(volumes, ret_cache);
    uint64_t unsaved;
    (void)worker_volumes_dirty(volumes, &unsaved);
    const uint64_t beside_unsaved = ret_cache->capacity_bytes - min(ret_cache->capacity_bytes, unsaved);
    const uint64_t evictable = min(worker_volumes_free_space(volumes) + ret_cache->reserved_bytes, beside_unsaved);
    const uint64_t empty = ret_cache->capacity_bytes - min(ret_cache->capacity_bytes, ret_cache->used_bytes);
    const uint64_t space = max(evictable - min(evictable, ret_cache->warm_bytes), empty);
    return (space - min(space, ret_cache->capacity_bytes / 100 * RESERVE_PERCENT)) / 5 * 4;
}

static void step_ended(struct fill_prefetch *p)
{
    p->busy--;
    if (p->stopping)
        p->o.ended(p->o.fill);
    else
        start_prefetches(p);
}

/* ---- the next files ---- */

static bool is_ours(const struct fill_prefetch *p, uint64_t inode)
{
    uint64_t owner;
    return fill_peers_order(p->o.worker.core->peers, inode, 0, PEERS_OWNING, 1, &owner) &&
           owner == p->o.worker.core->worker;
}

static int take_files(struct directory *d, const struct rpc_frame *f)
{
    struct msg_siblings_response a;
    int r = msg_siblings_response_decode(f->body, f->header.body_len, &a);
    if (r < 0)
        return r;
    rec_for_each (sibling, file, &a.files) {
        d->offered++;
        if (is_ours(d->prefetch, file.inode) && buf_append(&d->files, &file, sizeof(file)) == 0) {
            d->owned++;
            d->owned_bytes += file.bytes;
        }
    }
    d->entries = a.entries;
    d->next_directory = a.next_directory;
    d->wrapped &= a.entries > 0;
    d->ended = !a.last.n || !a.files.count;
    snprintf(d->after, sizeof(d->after), TEXT_FMT, TEXT_ARG(a.last));
    return 0;
}

/* Take the master's list of a directory's next files. After an error, new misses in the attachment start no prefetching
 * for a minute. The master refuses if the attachment forbids prefetching. */
static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct directory *d = container_of(call, struct directory, call);
    struct fill_prefetch *p = d->prefetch;
    d->requesting = false;
    if (result < 0 || take_files(d, f) < 0) {
        account_of(p, d->attachment)->refused_ns = loop_now(p->o.loop);
        d->ended = d->wrapped = true;
    }
    queue_directory(d);
    step_ended(p);
}

/* Returns whether the rate limit allows another request for names. Every worker needs the same names, so the leader's
 * work would grow with the cluster. Each worker therefore gets an equal share of one budget. */
static bool may_request_siblings(struct fill_prefetch *p)
{
    return !rate_delay_ns(&p->pages, loop_now(p->o.loop), bound(worker_prefetch_pages), NS_PER_S);
}

static void request_siblings(struct directory *d)
{
    struct fill_prefetch *p = d->prefetch;
    const struct msg_siblings m = {d->inode, text_of(d->after), d->large ? UINT32_MAX : SMALL_BYTES};
    assert(!d->requesting);
    rate_add(&p->pages, fill_peers_count(p->o.worker.core->peers));
    d->requesting = true;
    d->files.n = d->next = d->misses = 0;
    d->call = (struct worker_call){.done = on_response};
    p->busy++;
    worker_master_call(p->o.worker.master, &d->call, MSG_siblings, msg_siblings_desc(), &m, clock_ns() + CALL_NS);
}

/* ---- speculative prefetches ---- */

static void refund(struct account *a, uint32_t bytes)
{
    a->credit_bytes += bytes;
    a->credit_files++;
    a->unread_bytes -= min(a->unread_bytes, (uint64_t)bytes);
}

static void prefetch_ended(struct fill_wait *w)
{
    struct guess *g = container_of(w, struct guess, wait);
    struct fill_prefetch *p = g->prefetch;
    const struct rec_block *b = &w->block;
    struct directory *d = *place_of(p, g->directory);
    if (w->fetched || w->peer)
        worker_history_note(p->o.worker.core->history, &(struct block_key){.inode = b->inode, .version = b->version},
                            FETCH_AHEAD, "", w->peer);
    if (w->fetched || !mark_take(mark_of(p, b->inode), b->inode)) {
        WORKER_COUNT(p->o.worker.metrics, prefetch_bytes, b->base_length);
    } else if (w->result == 0) { /* the file was already cached, so refund the budget */
        struct account *a = account_of(p, b->attachment);
        refund(a, b->base_length);
        a->guesses -= a->guesses > 0;
        if (d && d->inode == g->directory)
            d->unread -= d->unread > 0;
    }
    p->flying_bytes -= b->base_length;
    free(g);
    p->flying--;
    step_ended(p);
}

static void guess(struct directory *d, struct account *a, const struct rec_sibling *file)
{
    struct fill_prefetch *p = d->prefetch;
    struct mark *m = mark_of(p, file->inode);
    struct guess *g = m->block == file->inode ? NULL : malloc(sizeof(*g));
    if (!g)
        return;
    *g = (struct guess){.prefetch = p, .directory = d->inode};
    g->wait = (struct fill_wait){
        .block = {.inode = file->inode,
                  .version = file->version,
                  .valid_length = file->bytes,
                  .base_version = file->version,
                  .base_length = file->bytes,
                  .block_bytes = file->block_bytes,
                  .file_bytes = file->file_bytes,
                  .attachment = d->attachment},
        .chunks = bits_run(0, chunks_of(file->bytes)),
        .ahead = true,
        .guess = true,
        /* The first files are needed soon, so fetch in small parallel ranges while little is in flight. */
        .range_chunks = chunks_of((uint32_t)((p->flying_bytes + file->bytes) / FLYING_MAX)),
        .deadline_ns = clock_ns() + GUESS_NS,
        .home = p->o.loop,
        .done = prefetch_ended,
    };
    m->directory = d->inode;
    m->bytes = file->bytes;
    m->chargeable = true;
    m->block = file->inode;
    a->credit_bytes -= file->bytes;
    a->credit_files--;
    a->unread_bytes += file->bytes;
    a->guesses++;
    d->wanted -= d->wanted > 0;
    d->unread++;
    p->flying++;
    p->flying_bytes += file->bytes;
    p->busy++;
    p->o.want(p->o.fill, &g->wait);
}

static bool is_dense(const struct directory *d)
{
    return d->reads >= DENSE_READS && d->owned && d->reads * DENSE_PART * d->offered >= d->entries * d->owned;
}

/* Add the directory to the attachment's working set if it is read out of order. Returns the size of that set, or of the
 * directory if it is larger. Only files that this worker owns count. */
static uint64_t count_in_set(struct account *a, struct directory *d)
{
    const uint64_t minute = loop_now(d->prefetch->o.loop) / FORGET_NS + 1;
    if (a->minute != minute) {
        a->set_bytes[1] = a->minute + 1 == minute ? a->set_bytes[0] : 0;
        a->set_bytes[0] = 0;
        a->minute = minute;
    }
    const uint64_t bytes = d->offered ? d->owned_bytes / d->offered * d->entries : 0;
    if (bytes && d->shuffled && d->minute != minute) {
        a->set_bytes[0] += bytes;
        d->minute = minute;
    }
    return max(bytes, max(a->set_bytes[0], a->set_bytes[1]));
}

/* Continue the read-ahead window in the next directory, now that it has reached the end of d. That happens only if the
 * reader came to d from the previous directory. So a program that reads just one directory, such as a partition, causes
 * no prefetch beyond it. */
static void extend_window_to_next(struct directory *d)
{
    struct fill_prefetch *p = d->prefetch;
    if (!d->next_directory || d->shuffled || place_of(p, d->next_directory) == place_of(p, d->inode))
        return;
    struct directory *next = directory_get(p, d->next_directory, d->attachment);
    if (!next || next->reads)
        return;
    next->used_ns = d->used_ns;
    next->is_walked = true;
    if (!d->is_walked)
        return;
    next->wanted = min(next->wanted + d->wanted, WINDOW_FILES);
    next->unread_before = d->unread_before + max(d->unread, 1u);
    d->wanted = 0;
    if (!next->entries && !next->requesting && !next->ended && may_request_siblings(p)) {
        next->large = d->large;
        next->wrapped = true; /* the listing starts at the first name, so it need not wrap around */
        request_siblings(next);
    }
    list_remove(&next->link);
    list_push_back(&p->hungry, &next->link);
}

/* Start the prefetches that the directory needs. Returns true if more are needed, but must wait for budget or for
 * running ones to end. */
static bool prefetch_directory(struct directory *d, const struct block_store_status *cache, uint64_t space)
{
    struct fill_prefetch *p = d->prefetch;
    struct account *a = account_of(p, d->attachment);
    const bool set_fits = count_in_set(a, d) <= space;
    while (!d->requesting && d->entries && d->used_ns + FORGET_NS > loop_now(p->o.loop)) {
        const struct rec_sibling *file = file_at(d, d->next);
        const uint64_t bytes = file ? file->bytes : 0;
        const bool has_space = set_fits || has_empty_space(cache, p->flying_bytes + bytes),
                   all = has_space && is_dense(d);
        const bool fits = has_space || a->unread_bytes + bytes <= cache->capacity_bytes / UNREAD_PART;
        const uint64_t unread = d->unread_before + d->unread;
        const bool in_window = fits && d->wanted && unread < WINDOW_FILES && unread * bytes < WINDOW_BYTES;
        if (!all && !in_window)
            return false;
        if (file &&
            (p->flying == FLYING_MAX || p->flying_bytes >= WINDOW_BYTES || !a->credit_files || a->credit_bytes < bytes))
            return true;
        if (file) {
            d->next++;
            guess(d, a, file);
            continue;
        }
        if (d->ended && in_window)
            extend_window_to_next(d);
        if ((d->ended && (!all || d->wrapped)) || !may_request_siblings(p))
            return false;
        if (d->ended) {
            d->wrapped = true;
            d->after[0] = '\0';
        }
        request_siblings(d);
    }
    return false;
}

static void start_prefetches(struct fill_prefetch *p)
{
    struct block_store_status cache;
    if (list_empty(&p->hungry) || p->flying == FLYING_MAX)
        return;
    const uint64_t space = space_for_guesses(p, &cache);
    while (!list_empty(&p->hungry) &&
           !prefetch_directory(list_entry(p->hungry.next, struct directory, link), &cache, space))
        list_remove(p->hungry.next);
}

/* ---- what readers do ---- */

/* Count the read of a file for its attachment and its directory. Returns the directory's state, or NULL if that is not
 * available. */
static struct directory *note_read(struct fill_prefetch *p, struct account *a, uint64_t directory, uint32_t bytes)
{
    struct directory *d = directory_get(p, directory, a->attachment);
    a->used_ns = loop_now(p->o.loop);
    a->reads += chunks_of(bytes);
    if (d) {
        d->used_ns = a->used_ns;
        d->reads++;
        d->unread_before = 0;
    }
    return d;
}

static bool skip_to(struct directory *d, uint64_t inode)
{
    for (size_t i = d->next; i < d->next + NEAR_FILES && file_at(d, i); i++)
        if (file_at(d, i)->inode == inode) {
            d->next = i + 1;
            return true;
        }
    return false;
}

static void note_miss(struct fill_prefetch *p, const struct rec_block *b, uint64_t directory, const char *name)
{
    struct account *a = account_of(p, b->attachment);
    struct directory *d = note_read(p, a, directory, b->base_length);
    a->credit_files++;
    a->credit_bytes += b->base_length;
    /* The first miss of a large file resets the directory's state, because our list of its names has only the small
     * files. */
    if (d && !d->large && !d->requesting && b->file_bytes > SMALL_BYTES) {
        d->large = true;
        d->wrapped = false;
        d->entries = 0;
        d->reads = 1;
    }
    /* Let the count of unread prefetched bytes decay, because eviction removes those that are never read. */
    a->unread_bytes -= min(a->unread_bytes, (uint64_t)b->base_length / UNREAD_PART);
    if (!d || d->requesting || a->reads < FIRST_READS || (a->refused_ns && a->refused_ns + FORGET_NS > a->used_ns))
        return;
    /* If most prefetches were read, prefetch in a new directory from its first miss on. */
    const bool trusted = a->hits >= FIRST_READS && 4 * a->hits >= 3 * a->guesses;
    const bool in_order = skip_to(d, b->inode);
    d->shuffled |= d->entries && !in_order;
    d->misses += d->entries && !in_order;
    const bool needs_names = d->entries ? d->misses >= MISSES_PER_REQUEST && !(is_dense(d) && !list_empty(&d->link))
                                        : trusted || d->reads > 1;
    if (in_order) {
        d->wanted = min(d->wanted + NEAR_FILES, WINDOW_FILES);
    } else if (needs_names && may_request_siblings(p)) {
        snprintf(d->after, sizeof(d->after), "%s", name);
        d->wanted = trusted && !d->entries ? WINDOW_FILES / 2 : 0;
        d->unread = 0;
        request_siblings(d);
    }
    queue_directory(d);
    start_prefetches(p);
}

/* Returns the entry that tracks the reads of this block, and creates it if necessary. NULL: b is not the clean first
 * block of a large file, or the worker stops. */
static struct reading *reading_get(struct fill_prefetch *p, const struct rec_block *b)
{
    struct reading *r = &p->readings[b->inode % array_size(p->readings)];
    if (p->stopping || b->epoch || b->index || b->file_bytes <= SMALL_BYTES)
        return NULL;
    if (r->inode != b->inode)
        *r = (struct reading){.inode = b->inode};
    return r;
}

static void count_if_read(struct fill_prefetch *p, struct reading *r, const struct rec_block *b)
{
    if (r->counted || !r->directory || 8 * (uint32_t)__builtin_popcountll(r->chunks) < 7 * chunks_of(b->base_length))
        return;
    struct account *a = account_of(p, b->attachment);
    r->counted = true;
    a->credit_bytes += r->pending.bytes;
    a->credit_files += r->pending.files;
    note_miss(p, b, r->directory, r->name);
}

void fill_prefetch_wanted(struct fill_prefetch *p, const struct rec_block *b, uint64_t chunks)
{
    struct reading *r = reading_get(p, b);
    if (!r)
        return;
    r->chunks |= chunks;
    count_if_read(p, r, b);
}

/* Take back the hit that fill_prefetch_used() has just counted for this block, if there was one. The block was
 * prefetched, but evicted before its reader came. */
static void undo_hit(struct fill_prefetch *p, const struct rec_block *b, uint64_t directory)
{
    struct recent_hit *h = &p->recent_hits[b->inode % array_size(p->recent_hits)];
    if (b->index || h->inode != b->inode || h->at_ns + NS_PER_S < loop_now(p->o.loop))
        return;
    struct account *a = account_of(p, b->attachment);
    struct directory *d = *place_of(p, directory);
    h->inode = 0;
    a->hits -= a->hits > 0;
    /* Count the bytes as unread twice, because another prefetch may have taken the space that the hit had released. */
    a->unread_bytes += 2ull * b->base_length;
    a->credit_bytes -= min(a->credit_bytes, 2 * (uint64_t)b->base_length);
    a->credit_files -= min(a->credit_files, (uint64_t)2);
    if (d && d->inode == directory)
        d->wanted = 0;
}

void fill_prefetch_missed(struct fill_prefetch *p, const struct rec_block *b, const struct origin *origin)
{
    const char *slash = strrchr(origin->key, '/'), *name = slash ? slash + 1 : origin->key;
    undo_hit(p, b, origin->parent);
    if (!p->stopping && !b->epoch && b->file_bytes <= SMALL_BYTES)
        return note_miss(p, b, origin->parent, name);
    struct reading *r = reading_get(p, b);
    if (!r || r->directory)
        return;
    struct account *a = account_of(p, b->attachment);
    r->directory = origin->parent;
    snprintf(r->name, sizeof(r->name), "%s", name);
    r->pending = a->pending;
    a->pending = (struct earnings){};
    count_if_read(p, r, b);
}

/* Count the read of a prefetched file. It adds twice the file's cost to the prefetch budget, and widens the read-ahead
 * window. For a large file, that amount goes to `pending` instead, and cannot be spent yet. */
static void note_hit(struct fill_prefetch *p, const struct hit *h)
{
    struct account *a = account_of(p, h->attachment);
    struct directory *d = note_read(p, a, h->directory, h->bytes);
    *(h->large ? &a->pending.bytes : &a->credit_bytes) += 2ull * h->bytes;
    *(h->large ? &a->pending.files : &a->credit_files) += 2;
    a->unread_bytes -= min(a->unread_bytes, (uint64_t)h->bytes);
    a->hits++;
    p->recent_hits[h->inode % array_size(p->recent_hits)] = (struct recent_hit){h->inode, a->used_ns};
    if (d) {
        d->unread -= d->unread > 0;
        d->wanted = min(d->wanted + 2, WINDOW_FILES);
        queue_directory(d);
    }
}

static void hit_run(struct loop_job *job)
{
    struct hit *h = container_of(job, struct hit, job);
    struct fill_prefetch *p = h->prefetch;
    WORKER_COUNT(p->o.worker.metrics, prefetch_used_bytes, h->bytes);
    if (h->directory)
        note_hit(p, h);
    free(h);
    step_ended(p);
}

void fill_prefetch_used(struct fill_prefetch *p, const struct rec_block *b)
{
    struct mark *m = mark_of(p, id_of(b));
    struct hit *h = !b->epoch && mark_take(m, id_of(b)) ? malloc(sizeof(*h)) : NULL;
    if (!h)
        return;
    *h =
        (struct hit){{.run = hit_run}, p, m->directory, b->attachment, m->bytes, b->file_bytes > SMALL_BYTES, b->inode};
    p->busy++;
    loop_post(p->o.loop, &h->job);
}

/* ---- speculative prefetches of clients ---- */

bool fill_prefetch_admits(const struct fill_prefetch *p, const struct rec_block *b)
{
    struct block_store_status cache;
    const uint64_t space = space_for_guesses(p, &cache);
    return b->file_bytes <= max(space, cache.capacity_bytes / FILE_PART) ||
           has_empty_space(&cache, min(b->file_bytes, (uint64_t)WINDOW_BYTES));
}

/* This takes no lock. A race only makes the metric of used prefetched bytes inexact. */
void fill_prefetch_guessed(struct fill_prefetch *p, const struct rec_block *b, uint32_t bytes)
{
    struct mark *m = mark_of(p, id_of(b));
    m->bytes = m->block == id_of(b) ? m->bytes + bytes : bytes;
    m->directory = 0;
    m->block = id_of(b);
}

/* ---- charging prefetched bytes to their first reader ---- */

void fill_prefetch_charge(struct fill_prefetch *p, const struct rec_block *b)
{
    struct mark *m = mark_of(p, id_of(b));
    if (atomic_exchange(&m->chargeable, false))
        m->charged = id_of(b);
}

bool fill_prefetch_has_charge(const struct fill_prefetch *p, const struct rec_block *b)
{
    return !b->epoch && mark_of(p, id_of(b))->charged == id_of(b);
}

uint32_t fill_prefetch_take_charge(struct fill_prefetch *p, const struct rec_block *b)
{
    uint64_t id = id_of(b);
    return fill_prefetch_has_charge(p, b) && atomic_compare_exchange_strong(&mark_of(p, id)->charged, &id, 0)
               ? b->base_length
               : 0;
}

/* ---- lifetime ---- */

int fill_prefetch_new(const struct fill_prefetch_options *o, struct fill_prefetch **ret)
{
    struct fill_prefetch *p = calloc(1, sizeof(*p));
    if (!p)
        return -ENOMEM;
    p->o = *o;
    list_init(&p->hungry);
    p->directory_count = bound(worker_prefetch_directories);
    p->mark_count = bound(worker_prefetch_files);
    p->directories = calloc(p->directory_count, sizeof(struct directory *));
    p->marks = calloc(p->mark_count, sizeof(*p->marks));
    if (!p->directories || !p->marks) {
        fill_prefetch_free(p);
        return -ENOMEM;
    }
    *ret = p;
    return 0;
}

void fill_prefetch_stop(struct fill_prefetch *p)
{
    p->stopping = true;
}

bool fill_prefetch_is_quiet(const struct fill_prefetch *p)
{
    return !p->busy;
}

struct fill_prefetch *fill_prefetch_free(struct fill_prefetch *p)
{
    if (!p)
        return NULL;
    for (size_t i = 0; p->directories && i < p->directory_count; i++)
        directory_free(p->directories[i]);
    free(p->directories);
    free(p->marks);
    free(p);
    return NULL;
}
