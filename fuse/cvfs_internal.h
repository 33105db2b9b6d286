/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the state of a mount and of its requests, which all parts of cv-fuse share. Each folder includes only those
 * below it, and this header, which embeds their state:
 *
 *      supervisor/       the process that holds the mount while daemons come and go
 *      daemon/           starting, stopping and continuing; the threads that read requests
 *      ops/              the handlers
 *      request/          requests of the kernel, and their responses
 *      coherence/        keeps the kernel's caches of names, attributes, sizes and pages true
 *      directory/        open directories and their listings
 *      file/             open files, access times, and which inodes have no extended attributes
 *      mlock/            keeps the pages of passthrough files in memory
 *      caller/           the process that sent a request: its identity and groups
 *      .                 options, metrics, the kernel's protocol, the state file, mounting
 *
 * These sources share that state. Each calls only those below it:
 *
 *      request/cvfs_interrupt.c  requests whose caller was interrupted or killed
 *      coherence/cvfs_notify.c   what other hosts have changed
 *      request/cvfs_waiter.c     requests that wait outside the slots
 *      request/cvfs_reply.c      responses; attributes as the kernel has them
 *      coherence/cvfs_forget.c   makes the kernel forget names, attributes and pages
 *      coherence/cvfs_size.c     makes the kernel lower a size
 *      request/cvfs_activity.c   counters; when inodes were changed and listed
 *      request/cvfs_request.c    requests: taken, handed to the library, given back
 *      request/cvfs_retry.c      calls whose inode is removed during the call
 *      caller/cvfs_caller.c      in whose name they go to the master
 *      coherence/cvfs_locked.c   the pages that requests keep locked
 *      request/cvfs_readers.c    how many threads read
 *      file/cvfs_rows.c          open files and listings in the state file
 *      directory/cvfs_dir.c      an open directory: pages, cookies
 *      directory/cvfs_lister.c   the next pages of a long listing
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <sys/uio.h>

#include "base/list.h"
#include "base/slow.h"
#include "client/api/client_delegation.h"
#include "client/session/client_closes.h"
#include "fuse/caller/cvfs_groups.h"
#include "fuse/coherence/cvfs_entries.h"
#include "fuse/coherence/cvfs_locked.h"
#include "fuse/coherence/cvfs_node.h"
#include "fuse/coherence/cvfs_notify.h"
#include "fuse/coherence/cvfs_size.h"
#include "fuse/cvfs.h"
#include "fuse/cvfs_metrics.h"
#include "fuse/cvfs_proto.h"
#include "fuse/directory/cvfs_ahead.h"
#include "fuse/directory/cvfs_dir.h"
#include "fuse/file/cvfs_atime.h"
#include "fuse/file/cvfs_handle.h"
#include "fuse/file/cvfs_last_attrs.h"
#include "fuse/file/cvfs_plain.h"
#include "fuse/mlock/cvfs_mlock.h"
#include "fuse/request/cvfs_readers.h"
#include "fuse/request/cvfs_retry.h"

#define CVFS_THREADS_MAX 64
#define CVFS_FAULTS_MAX  2 /* a request that was running in this many crashes fails: it may be their cause */
#define CVFS_GROUPS_MAX  CVFS_GROUPS_EACH

struct cvfs_request;

/* One opcode: a row of cvfs_ops.def. */
struct cvfs_op {
    const char *name;
    uint32_t argument_bytes; /* the size of the fixed struct after the request's header */
    uint32_t names;          /* the number of zero-terminated names after the fixed struct */
    void (*run)(struct cvfs_request *r);
};

/*
 * One request of the kernel. Its memory in the state file:
 *
 *      slot                     slot + CVFS_DATA_AT
 *      | ........ | in_header args | data of a WRITE, or of the response to a READ ... |
 *                 ^ request begins so that the data of a WRITE lies on a page boundary
 *
 * The dispatching thread holds a reference, the operation holds one until it has responded, and so does a thread that
 * cancels it. The struct is not reused before all are gone.
 */
struct cvfs_request {
    struct cvfs *fs;
    uint8_t *slot; /* the request's memory in the state file; NULL: the request waits on the heap (cvfs_waiter.c) */
    struct cvfs_record *record; /* the slot's record of progress, for a successor */
    _Atomic uint32_t refs;
    _Atomic uint64_t unique;      /* the kernel's number of the request; 0: the struct is idle */
    _Atomic uint64_t interrupted; /* the clock_ns() at which the caller interrupted the request; 0: never */
    _Atomic bool cancellable;     /* the request was submitted to the library */
    _Atomic bool held;            /* the request is a write that waits for the successor daemon */
    bool touched;                 /* the first pages of the slot have memory */
    /* The bytes that the response takes in the slot. The handler sets this before it returns. */
    uint32_t response_bytes;
    uint32_t resident; /* bytes of the slot beyond its head that may have memory */
    /* This request's share of the channel's three memory sums: memory in use, memory kept unused, and memory of
     * WRITEs. */
    uint32_t needed, spare, writing;
    const struct cvfs_op *op;
    const struct fuse_in_header *in;
    const void *arg;       /* the request's fixed struct, after its header */
    struct curvine_text a; /* the request's first name */
    struct curvine_text b; /* the second name, or the data after the first name */
    uint64_t start_ns;
    /* When a step last succeeded; the deadline counts from this time or start_ns, whichever is later. */
    uint64_t advanced_ns;
    struct hops hops;
    char program[SLOW_PROGRAM_SIZE]; /* the caller's program, if the request is slow; otherwise empty */
    struct cvfs_handle *handle;
    struct list link; /* links the request while it waits for a directory or for a write */
    struct cvfs_page_write write;
    struct cvfs_mlock_call mlock; /* for an open with passthrough */
    struct fuse_open_out opened;  /* the response to an open, while it waits for the kernel's file size to be checked */
    struct {
        _Atomic uint64_t inode, offset, end;
        _Atomic uint8_t state;
    } locked;              /* the pages that the request keeps locked: cvfs_locked.c */
    uint8_t first;         /* the buffer for the one byte that an open reads to check that the file is readable */
    uint64_t scratch;      /* for the handler's use: the flags of an OPEN, the offset of a READDIR, ... */
    uint64_t requested_ns; /* when a page of names was requested; since when a short READ is held */
    void (*read_again)(struct cvfs_request *r); /* fetches the data of a short READ anew */
    bool as_root; /* the request is sent as root, since the kernel would run it whatever the caller's rights */

    struct curvine_caller caller;
    uint32_t groups[CVFS_GROUPS_MAX];
    struct curvine_request q;
    void (*then)(struct cvfs_request *r); /* runs when q is done */
};

#define CVFS_WRITE_AT ((uint32_t)(CVFS_DATA_AT - sizeof(struct fuse_in_header) - sizeof(struct fuse_write_in)))

struct cvfs_channel {
    size_t slot_bytes, head_bytes; /* the size of a slot, and of its head, which always has memory */
    struct cvfs_request *requests;
    uint32_t request_count;

    pthread_mutex_t lock; /* guards the fields from here to `held` */
    pthread_cond_t freed;
    uint32_t *idle; /* a stack of request numbers: the last used is the next */
    uint32_t idle_count;
    /* The memory of all request buffers (slots), without the first pages that each slot keeps: the limit, the part in
     * use, and the part that is kept unused (cvfs_request.c). */
    uint64_t budget_bytes, needed_bytes, spare_bytes;
    uint64_t writing_bytes; /* the part of needed_bytes that WRITEs have */
    /* The WRITE that has brought writing_bytes to its limit, and so has paused the reading of requests. */
    const struct cvfs_request *_Atomic paused_by;
    uint64_t paused_until_ns;
    _Atomic bool holding; /* the daemon is about to be replaced, so new writes wait */
    struct list held;

    struct cvfs_thread {
        struct cvfs *fs;
        pthread_t thread;
        struct cvfs_request *kept; /* the request struct that the thread keeps for its next request, or NULL */
        bool started;
        _Atomic bool ended;
        pid_t id;
        /* A counter that is odd from before the thread reads a request until it has dispatched that request. */
        _Atomic uint32_t dispatch_seq;
        _Atomic uint32_t served; /* how many requests the thread has served */
    } threads[CVFS_THREADS_MAX];
    uint32_t thread_count;
    struct cvfs_readers readers;
    _Atomic bool serving, stopping, over;
};

#define CVFS_EARLY 1024

struct cvfs_interrupts {
    pthread_t thread;
    pthread_mutex_t lock; /* guards the next two fields */
    pthread_cond_t changed;
    uint32_t pending; /* requests that were interrupted since the last check */
    bool stopping, started;
    /* Requests whose interrupt was read before they were dispatched, by number: see cvfs_op_interrupt(). */
    _Atomic uint64_t early[CVFS_EARLY];
};

struct cvfs_locks {
    pthread_mutex_t lock; /* guards the next two fields */
    struct list waiting;  /* requests that may wait for a file lock */
    bool stopping;
    _Atomic uint32_t dropping; /* requests that have their lock, and wait until the kernel has dropped its pages */
};

/* The state of the search for closes that the kernel has queued and that we have not processed yet:
 * daemon/cvfs_closes.c. */
struct cvfs_closes {
    struct client_closes requested;
    /* Where the search looks now: in the kernel's queue, at the threads that read it, or among our running requests. */
    enum { CLOSES_IN_KERNEL, CLOSES_IN_THREADS, CLOSES_IN_SLOTS } place;
    uint32_t passes, background;
    /* Each thread's counters at the moment when the kernel's queue was found empty. */
    uint32_t dispatch_seqs[CVFS_THREADS_MAX], served[CVFS_THREADS_MAX];
    uint64_t dispatched_ns;
};

struct cvfs_waiters {
    pthread_mutex_t lock;
    struct buf free_rows;    /* u32 each: indexes into cvfs_state.waiters */
    _Atomic uint32_t writes; /* how many of the waiting requests are writes */
};

#define CVFS_TOUCHED 4096

struct cvfs {
    struct cvfs_config config;
    const struct cvfs_options *options;
    struct curvine *client;
    struct cvfs_state *state;
    uint64_t root;               /* the inode of the mounted directory */
    uint32_t write_max;          /* the most bytes of a READ or WRITE */
    _Atomic bool passes_nothing; /* this mount cannot use passthrough */
    uint64_t features;           /* the FUSE_INIT flags in use */
    bool sync;                   /* mounted with "sync" */
    struct cvfs_channel channel;
    struct cvfs_interrupts interrupts;
    struct cvfs_locks locks;
    struct cvfs_closes closes;
    struct cvfs_waiters waiters;
    struct cvfs_handles handles;
    struct cvfs_places {
        pthread_mutex_t lock;
        struct buf free; /* u32 each: the indexes of free pairs of cvfs_state.places, below `made` */
        uint32_t made;
    } places;
    struct cvfs_dirs parked;
    struct cvfs_nodes nodes;
    struct cvfs_notify notify;
    struct cvfs_sizes sizes;
    struct cvfs_entries entries;
    struct cvfs_plain plain;
    struct cvfs_ahead ahead;
    struct cvfs_retries retries;
    struct cvfs_last_attrs last_attrs;
    _Atomic uint32_t pages_ahead; /* the directory pages that all listings have prefetched */
    struct cvfs_groups groups;
    struct cvfs_atimes atimes;
    struct cvfs_mlock mlock;
    dev_t device; /* the mount's st_dev; 0: not known */
    /* When an inode was last changed through this mount, by hash. A listing does not give the kernel attributes that
     * are older than that. */
    _Atomic uint64_t touched[CVFS_TOUCHED];
    /* When a directory of this hash was last listed here, and when its names were last looked up in sequence. */
    _Atomic uint64_t listed[CVFS_TOUCHED], scanned[CVFS_TOUCHED];
    pthread_mutex_t metrics_lock; /* guards the list of the threads' counter blocks */
    struct cvfs_block {
        struct cvfs_block *next;
        struct cvfs_metrics *metrics;
    } * blocks;
    /* The mount's number, unique in this process. A thread uses it to find its counters for this mount. */
    uint64_t number;
};

/* ---- cvfs_request.c --------------------------------------------------------------------------------------------- */

struct cvfs_request *cvfs_request_take(struct cvfs *fs); /* waits for a free slot; NULL: the mount is stopping */
void cvfs_request_take_this(struct cvfs_request *r);     /* takes r, which must be idle, before any thread runs */
void cvfs_request_cool(struct cvfs_request *r);          /* frees the memory of r's slot, except the head */
/* Frees the part of the slot that r does not need. Call after n bytes were read and dispatched. */
void cvfs_request_settle(struct cvfs_request *r, size_t n);
/* Lets r's thread keep the slot for its next request, which takes no lock. Returns whether it does. Among other
 * conditions, r must have its response and be no WRITE. */
bool cvfs_request_reuse(struct cvfs_request *r);
void cvfs_request_unref(struct cvfs_request *r);
void cvfs_request_end(struct cvfs_request *r); /* the operation drops its reference */
bool cvfs_is_append(const struct cvfs_request *r);
/* Takes a reference, if r is running and still has this number. */
bool cvfs_request_ref_unique(struct cvfs_request *r, uint64_t unique);
/* Fills in r->q.caller and the common fields, and submits r->q to the library. then(r) runs with the result, on the
 * library's thread. */
void cvfs_submit(struct cvfs_request *r, void (*then)(struct cvfs_request *r));

/* As cvfs_submit(), for a LOOKUP or GETATTR. If the name cache has the response, then(r) runs at once. */
void cvfs_submit_or_view(struct cvfs_request *r, void (*then)(struct cvfs_request *r));
/* As cvfs_submit(), but through client_submit_parent(). */
void cvfs_submit_parent(struct cvfs_request *r, void (*then)(struct cvfs_request *r));

/* ---- cvfs_caller.c ---------------------------------------------------------------------------------------------- */

void cvfs_fill_caller(struct cvfs_request *r);

/* ---- cvfs_rows.c ------------------------------------------------------------------------------------------------ */

/* Records that r has opened this handle. Call it before the response, and for a file on the library's thread. */
void cvfs_row_open(struct cvfs_request *r, uint64_t number, const struct cvfs_handle *h, uint32_t mode);
/* Clears a handle's passthrough backing id in the state file. Call it before that id is closed and used again. */
void cvfs_row_forget_backing(struct cvfs *fs, uint64_t number);
int cvfs_row_swap_append_error(struct cvfs *fs, uint64_t number, int code); /* returns the previous error */
void cvfs_row_close(struct cvfs *fs, uint64_t number); /* the handle's number is invalid from now on */
/* Returns a number that changes whenever the file gets uncommitted writes, and when they are committed. Never 0. */
uint32_t cvfs_row_mark(const struct cvfs *fs, uint64_t number);

/* Returns the record in the state file that gets this listing's next position; NULL: none is left.
 * cvfs_place_commit() makes the record valid. */
struct cvfs_place *cvfs_place_next(struct cvfs *fs, uint64_t number, struct cvfs_handle *h);
void cvfs_place_commit(struct cvfs *fs, uint64_t number, const struct cvfs_place *p);
/* Restores the positions of listings; call after all handles were restored. Errors: -ENOMEM. */
int cvfs_places_restore(struct cvfs *fs);

/* ---- cvfs_interrupt.c ------------------------------------------------------------------------------------------- */

/* Call when r->unique has been set: checks whether its interrupt came first. */
void cvfs_interrupts_check(struct cvfs_request *r);
void cvfs_op_interrupt(struct cvfs_request *r);
int cvfs_interrupts_start(struct cvfs *fs);
void cvfs_interrupts_stop(struct cvfs *fs);
void cvfs_cancel_all(struct cvfs *fs);
/* End the wait of this request (0: of any) for a file lock. False: there is none. */
bool cvfs_locks_interrupt(struct cvfs *fs, uint64_t unique);

/* ---- cvfs_waiter.c ---------------------------------------------------------------------------------------------- */

/* Moves a request that will wait long out of its slot: returns a copy on the heap, with a row in the state file. The
 * caller ends r with cvfs_request_end(). NULL: no row or no memory. */
struct cvfs_request *cvfs_waiter_new(const struct cvfs_request *r, const union cvfs_waiter_arg *arg);
/* Restores a predecessor's waiting request; NULL: no memory. */
struct cvfs_request *cvfs_waiter_of_row(struct cvfs *fs, uint32_t index);
void cvfs_waiter_free_row(struct cvfs *fs, uint32_t index);
/* Responds to a request that waits on the heap or in a slot, with data if n is not 0. */
void cvfs_waiter_reply(struct cvfs_request *r, int error, const void *p, size_t n);

static inline bool cvfs_writes_content(const struct fuse_in_header *in)
{
    return in->opcode == FUSE_WRITE || in->opcode == FUSE_FALLOCATE;
}

static inline uint64_t cvfs_inode_of(const struct cvfs *fs, uint64_t node)
{
    return node == CVFS_ROOT_NODE ? fs->root : node & ~CVFS_NODE_LIFE;
}

/* Returns the kernel's node id for an inode. shown: the id is being given to the kernel in a directory entry. */
static inline uint64_t cvfs_node_of(struct cvfs *fs, uint64_t inode, bool shown)
{
    return inode == fs->root ? CVFS_ROOT_NODE : cvfs_node_id(&fs->nodes, inode, shown);
}

/* ---- cvfs_reply.c: each ends the request ------------------------------------------------------------------------ */

/* Responds with one of our negative error codes, or for code 0 with a success without data. */
void cvfs_reply_error(struct cvfs_request *r, int code);
void cvfs_reply_data(struct cvfs_request *r, const void *p, size_t n); /* p must be readable: see cvfs_ops_read.c */
/* Responds to a READ with fewer bytes than it requested, from r's slot. The kernel takes that as the end of the
 * file: see cvfs_eof.h. It may call r->read_again instead. */
void cvfs_reply_short_read(struct cvfs_request *r, uint32_t n);
void cvfs_reply_none(struct cvfs_request *r); /* r needs no response, or already has one */
void cvfs_reply_vector(struct cvfs_request *r, const struct iovec *v, unsigned count);
/* Sends the response, but does not end r. */
int cvfs_send_vector(struct cvfs_request *r, int error, const struct iovec *v, unsigned count);
void cvfs_reply_entry(struct cvfs_request *r, const struct curvine_attr *attr);
void cvfs_reply_attr(struct cvfs_request *r, const struct curvine_attr *attr);
void cvfs_reply_statx(struct cvfs_request *r, const struct curvine_attr *attr);

/* Remembers that an inode has no extended attributes, if these attributes say so. They were requested at
 * requested_ns. */
void cvfs_note_plain(struct cvfs *fs, const struct curvine_attr *attr, uint64_t requested_ns, uint32_t lease_ms);

void cvfs_fill_attr(struct cvfs *fs, const struct curvine_attr *attr, struct fuse_attr *out);
/* Fills the entry for a name in the request's directory. With an empty name the kernel does not cache it. */
void cvfs_fill_entry(struct cvfs_request *r, struct curvine_text name, const struct curvine_attr *attr,
                     uint64_t requested_ns, uint32_t lease_ms, struct fuse_entry_out *out);

/* ---- cvfs_activity.c -------------------------------------------------------------------------------------------- */

/* Notes that the inode was changed through this mount. */
void cvfs_touch(struct cvfs *fs, uint64_t inode);
uint64_t cvfs_touched_ns(struct cvfs *fs, uint64_t inode);

/* Note that a directory is listed, or that its names are looked up in sequence. Both are remembered for a while. */
void cvfs_listed(struct cvfs *fs, uint64_t inode);
void cvfs_scanned(struct cvfs *fs, uint64_t inode);
bool cvfs_was_listed(struct cvfs *fs, uint64_t inode);
bool cvfs_was_scanned(struct cvfs *fs, uint64_t inode);

/* This thread's counters; NULL when there is no memory. */
struct cvfs_metrics *cvfs_count(struct cvfs *fs);

#define cvfs_add(fs, counter, n)                                                                                       \
    do {                                                                                                               \
        struct cvfs_metrics *count_ = cvfs_count(fs);                                                                  \
        if (count_)                                                                                                    \
            counter_add(&count_->counter, (n));                                                                        \
    } while (0)
