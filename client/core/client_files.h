/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the state that the read path and the write path share: the table of open inodes, and one operation on a
 * file's content. Here and in the folders above, only the library handle's control loop may use a thing, unless its
 * comment says "any thread".
 */
#pragma once

#include <sys/stat.h>
#include <sys/types.h>

#include "base/uuid.h"
#include "client/core/client_inode.h"
#include "client/core/client_internal.h"
#include "place/place.h"
#include "wire/data_flags.h"
#include "wire/meta_flags.h"
#include "wire/replica.h"
#include "wire/worker_map.h"

#define CLIENT_OWNERS_MAX 8 /* workers tried for one block */
/* Bytes of a chunk in the cache of remote content; a large chunk has CLIENT_IO_MAX. */
#define CLIENT_CHUNK_BYTES     (256u << 10)
#define CLIENT_FILL_BYTES      (1u << 20)   /* the bytes that one bit of client_block.readable covers */
#define CLIENT_IO_MAX          (1u << 20)   /* the most bytes of one block_read or block_write */
#define CLIENT_LARGE_WRITE     (256u << 10) /* a write of this size waits for memory that is shared with the worker */
#define CLIENT_SHIFT_MIN       12           /* log2 of the smallest block size */
#define CLIENT_SHIFT_MAX       30
#define CLIENT_TICK_MS         100
#define CLIENT_WATCH_MS        100
#define CLIENT_READ_SILENT_MS  700  /* if a replica is silent for this long, another replica is read */
#define CLIENT_WRITE_SILENT_MS 1000 /* a replica that is silent for this long during a write becomes stale */
#define CLIENT_WRITE_BUSY_MS   2000 /* a replica that responds "busy" for this long becomes stale */

/* ---- client_inode.c ---- */

struct client_bytes {
    _Atomic uint32_t refs;
    uint32_t n;
    uint8_t p[];
};

struct client_bytes *client_bytes_allocate(uint32_t n); /* undefined content; NULL: no memory */
struct client_bytes *client_bytes_new(uint32_t n);      /* zeros; NULL: no memory */
void client_bytes_unref(struct client_bytes *b);        /* NULL is fine */

/* Tracks which regions of mapped cache files were touched lately: read/client_pages.c. Any thread. */
struct client_pages {
    uint32_t set_count, ways;
    struct client_page_set {
        pthread_mutex_t lock; /* guards changes of the regions */
        uint32_t next;
        struct client_region {
            struct client_map *_Atomic map; /* the region's mapping; NULL: the slot is free */
            _Atomic uintptr_t number;
        } regions[8];
    } sets[32];
};

/* The workers' connections for reads that bypass the control loop: read/client_routes.c. Any thread. */
struct client_routes {
    pthread_rwlock_t lock; /* guards all fields but the last two */
    uint64_t until_ns;
    struct client_worker_map *map;
    /* `width` links for each worker of the map; NULL: only the control loop may read from that worker. */
    struct client_link **links;
    uint32_t width;
    struct client_worker *home; /* the worker that keeps this host's copies of remote blocks; NULL: none */
    _Atomic uint64_t skipped_bytes;
    struct client_probes {
        _Atomic uint32_t refusals;
        _Atomic uint64_t refused_ns;
    } probes[16]; /* by attachment: whether this host's worker keeps copies (read/client_light_fetch.c) */
};

struct client_content {
    struct client_lights *lights; /* the open light files, private to content/client_light.c */
    struct client_routes routes;
    /* Data loops hold this lock for reading while they end a read of a light file, including done(). The control loop
     * holds it for writing while it cancels a request or applies notices. So those never meet a request that is half
     * ended. */
    pthread_rwlock_t endings;
    _Atomic uint64_t memory_bytes;    /* a copy of the option memory_bytes for other threads; the value may grow */
    _Atomic uint64_t write_bytes_max; /* the limit that client_limit_memory() sets */
    uint64_t slow_until_ns;           /* until this time, the client sends one piece at a time: client_piece.c */
    struct client_pages pages;
    struct client_tasks {
        struct loop_group *loops; /* the data loops, which are created with the first task */
        uint32_t chosen_loops;    /* the configured number of data loops; 0: as many as the load needs */
        unsigned count;           /* tasks that have not come back yet */
        bool memory_grows;        /* memory_bytes grows with the number of loops */
        _Atomic bool loops_help;  /* a data loop may do work of the control loop */
        struct rdma_budget rdma;
        void (*closed)(void *arg);
        void *closed_arg;
    } tasks; /* the state of the work that runs on other threads: transport/client_task.c */
    struct client_spares {
        struct buf stacks[2]; /* stacks of spare client_bytes *, of sizes CLIENT_CHUNK_BYTES and CLIENT_IO_MAX */
        uint64_t used_ns;
    } spares;
    struct client_readers {
        uint64_t second;
        uint32_t counts[2]; /* counts of readers, by the second in which they last read */
    } readers;              /* open files that are read ahead from other hosts: client_ahead.c */
    uint32_t ahead_calls;   /* read-ahead calls in flight, for all blocks */
    uint64_t fetched_bytes; /* bytes that workers have fetched for us since report_closed_files() last reported */
    struct client_space {
        bool requesting;
        uint64_t responded_ns, bytes;
        /* Until when the workers' free space counts as ample or as tight, according to their recent reports. */
        uint64_t ample_until_ns, tight_until_ns;
        /* No uploads are expected until this time, since the master responded OUTLOOK_NONE. */
        uint64_t no_uploads_until_ns;
        uint64_t progress, progress_ns; /* the uploads' progress, and when we saw it change */
    } space;                            /* what we know of the cluster's free space: client_space.c */
    struct curvine *cv;
    const struct client_inode_ops *ops;
    struct client_worker **workers;
    struct link_table workers_by_id; /* all workers, including those that have left the cluster */
    unsigned worker_count;
    pthread_mutex_t map_lock;             /* guards worker_map against other threads */
    struct client_worker_map *worker_map; /* the map of workers; NULL until the first one arrives */
    struct client_retries {
        uint32_t spent;
        uint64_t refilled_ns;
    } retries; /* the budget that limits retries of failed reads: client_fetch.c */
    uint64_t map_version, map_requested_ns;
    uint64_t map_of_ns; /* when the current map was requested; 0: none */
    uint8_t map_digests[WORKER_MAP_DIGEST_BYTES];
    bool map_known, map_stale, map_has_digests;
    struct client_master_call *map_call;
    struct list map_waiting; /* the operations (client_io) that wait for a new map */
    char boot[UUID_STRING];  /* the boot id of this host */

    pthread_rwlock_t inodes_lock; /* guards changes of `inodes`, and client_inode_exists() */
    struct link_table inodes;     /* the inodes by number, linked through client_inode.link */
    struct list all_inodes;       /* the inodes as a list, linked through client_inode.of_all */
    struct list blocks;           /* client_block.lru of all inodes, in the order of their creation */
    unsigned block_count;

    struct list chunks;                /* client_chunk.lru, least recently used first */
    uint64_t chunk_bytes, write_bytes; /* bytes in cached chunks; bytes that are written and not acknowledged */
    struct client_finalize_order finalize_order;
    struct list write_waiters; /* inodes (client_inode.writer.waiter) whose data waits for write_bytes to fall */

    uint64_t gather_bytes; /* the memory of all buffers that gather writes */

    /* Counts: open files whose handle the leader does not know; calls in flight that open a file anew; calls in flight
     * that report existing handles to the leader (MSG reassert). */
    unsigned stale_files, reopens, reassertions;
    bool as_self;     /* the master lets us act only as our own user */
    bool report_done; /* once all handles are reasserted, notify the new leader that no more follow */

    /* When the last notice about an inode came, in slots that inodes share. A notice may overtake the response to an
     * open. */
    uint64_t noticed_ns[1024];

    struct loop_timer tick;
};

static inline uint64_t *client_noticed_ns(struct curvine *cv, uint64_t inode)
{
    return &cv->content->noticed_ns[inode % array_size(cv->content->noticed_ns)];
}

/* Readers cannot starve a writer of this lock; no thread may take it twice. */
void client_rwlock_init(pthread_rwlock_t *lock);

bool client_inode_exists(struct curvine *cv, uint64_t inode); /* any thread */
struct client_inode *client_inode_find(struct curvine *cv, uint64_t inode);
/* Finds or creates the inode, with a reference; NULL: no memory. */
struct client_inode *client_inode_get(struct curvine *cv, uint64_t inode);

static inline void client_inode_ref(struct client_inode *in)
{
    in->refs++;
}

void client_inode_unref(struct client_inode *in);

/* Iterates over all open inodes. The loop holds a reference to the current inode, so the body may release any inode.
 * The body must not break or return. */
#define client_inode_for_each(in, cv)                                                                                  \
    for (struct client_inode *in = client_inode_next(cv, NULL); in; in = client_inode_next(cv, in))
struct client_inode *client_inode_next(struct curvine *cv, struct client_inode *held);
void client_head(struct client_inode *in, struct rec_op_head *ret);

static inline uint32_t client_block_bytes(const struct client_inode *in)
{
    return 1u << in->layout.shift;
}

static inline bool client_inode_dirty(const struct client_inode *in)
{
    return in->pending.dirty_generation != in->pending.committed_generation;
}

/* Returns a limit for the write data of all files together: a quarter of memory_bytes, clamped between `least` and
 * `most`. */
static inline uint64_t client_window(const struct curvine *cv, uint64_t least, uint64_t most)
{
    return min(max(cv->options.memory_bytes / 4, least), most);
}

/* The memory that writes may use: half of memory_bytes, at most `window` and write_bytes_max. */
static inline uint64_t client_write_memory(const struct curvine *cv, uint64_t window)
{
    return min(min(cv->options.memory_bytes / 2, (uint64_t)cv->content->write_bytes_max), window);
}

/* Returns the file's size, including writes that are still buffered here. Any thread. */
static inline uint64_t client_size(const struct client_inode *in)
{
    /* Read gathered_end before the size. When a buffer is acknowledged, the size grows before gathered_end falls, so
     * this order misses no bytes. */
    uint64_t gathered = in->pending.gathered_end;
    return max(gathered, (uint64_t)in->layout.size);
}

/* Returns whether a read up to `end` may reach buffered writes. Those lie either beyond the size, or in a hole below
 * it. The loop, or any thread with the inode's lock. */
static inline bool client_reaches_buffers(const struct client_inode *in, uint64_t end)
{
    const uint64_t gathered = in->pending.gathered_end, size = in->layout.size;
    return gathered && (gathered <= size || end > size);
}

void client_tick_start(struct curvine *cv);

/* ---- client_io.c ---- */

struct client_io {
    struct loop_job job;
    struct loop_timer timer; /* fires at the operation's deadline */
    struct list link;        /* links the operation into the list where it waits, if any */
    struct list order;       /* WRITE: in client_inode.pending.writes */
    struct list subs;        /* the operation's fetches in flight (client_fetch), which its deadline cancels */
    struct curvine *cv;
    struct curvine_request *request;
    struct client_inode *inode;
    void (*resume)(struct client_io *io); /* called when the operation's wait has ended */
    void (*go)(struct client_io *io); /* WRITE, ALLOCATE: called when one of its messages to the workers has ended */
    uint64_t began_ns, deadline_ns;
    uint64_t position, end; /* the next byte to handle, and the end of the range that is read or written */
    uint64_t sequence;      /* orders writes and the operations that wait for them */
    uint64_t ordered_size;  /* WRITE: the file's size without the writes that were submitted after it */
    uint64_t read_ns;       /* READ, SEEK: when the operation had its result */
    union {
        uint64_t reached;          /* WRITE: the highest end of the parts that workers have acknowledged */
        uint64_t finalized_change; /* FLUSH, FSYNC, RELEASE: the last change that the operation finalizes; 0: none */
    };
    uint64_t generation;     /* FLUSH, FSYNC, RELEASE: ends when committed_generation reaches this value */
    uint32_t outstanding;    /* parts in flight */
    uint32_t crc, crc_bytes; /* a buffered write: the CRC of its data, and how many bytes the CRC covers */
    uint16_t attempts;
    uint8_t state;
    bool expired;
    /* The operation has fixed its range (for a READ: its end). Truncations wait for a started WRITE or ALLOCATE. */
    bool started;
    bool grows;         /* WRITE: each of its messages ends at the file's end or beyond */
    bool in_place;      /* WRITE, ALLOCATE: the operation changes bytes below the file's size */
    bool unreserved;    /* ALLOCATE: the file will not fit into the cache, so only its size changes */
    bool gathered;      /* WRITE: the data is buffered and already acknowledged, and request is NULL */
    bool whole;         /* WRITE: the data is probably the whole file */
    bool caller_copies; /* READ, WRITE: the thread that gets the result makes the large copies */
    bool doubted;       /* READ: damaged data has made the read fetch the layout again, which it does once */
    bool rewound;       /* READ: `position` was moved back, perhaps behind parts that are in flight */
    bool exact;         /* READ: fetch only the requested bytes, since neighbours are damaged */
    bool jumped;        /* READ: the read is not sequential, so it is sent with BLOCK_RANDOM */
    bool by_message;    /* READ: this host's worker has advised reading by message */
    int error;
    int undoing;                      /* ALLOCATE: the error that makes it free its space again; 0: none */
    struct client_shared_slot *slot;  /* a buffered write: the shared memory that holds its data; NULL: none */
    struct client_delivery *delivery; /* READ: bytes that are not in the request's buffer yet */
    /* READ: the fetch that runs on data loops before the control loop begins the read. */
    struct client_light_fetch *light_fetch;
    struct client_fill *fill;       /* WRITE: the pending copy of the data into the gather buffer */
    struct rpc_call *requested;     /* the call that a SEEK waits for */
    struct client_sync *sync;       /* the sync that an FSYNC waits for */
    struct client_durable *durable; /* the request for a majority of masters that an FSYNC waits for */
};

static_assert(sizeof(struct client_io) <= CLIENT_RESERVED, "reserved is too small");

static inline struct client_io *io_of(struct curvine_request *q)
{
    return (struct client_io *)(void *)q->reserved;
}

void client_io_wait(struct client_io *io, struct list *where, void (*resume)(struct client_io *));
void client_io_wake(struct list *where);                  /* resumes all operations that wait in the list */
void client_io_wake_error(struct list *where, int error); /* waiters with time left may retry */
/* Restart the timeout of operations whose wait has made progress. Both return the latest deadline; 0: there is none. */
uint64_t client_io_extend(struct client_io *io, uint64_t from_ns);
uint64_t client_io_extend_all(struct list *where, uint64_t from_ns);
void client_io_finish(struct client_io *io, int result);
/* Mark the start and the end of an operation on an open file, so that the file's RELEASE waits for it.
 * client_io_end() runs the request's done(). Any thread. */
void client_io_begin(struct client_io *io);
void client_io_end(struct client_io *io);
bool client_worker_error(int r); /* true: the error is temporary, so retry at another worker or later */

/* ---- client_bytes.c ---- */

/* Returns a spare or new buffer, with undefined content. NULL: no memory. */
struct client_bytes *client_bytes_take(struct curvine *cv, uint32_t n);
void client_bytes_give_back(struct curvine *cv, struct client_bytes *b); /* drops a reference; NULL is fine */
bool client_bytes_tick(struct curvine *cv, uint64_t now_ns);             /* true: spare buffers remain */
