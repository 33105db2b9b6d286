/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What all open files of one inode share. It belongs to the loop. Readers on other threads look at size, extents, blocks and cached
 * chunks: the loop changes those under the lock held for writing, and readers hold it for reading. Nobody takes another lock under it.
 */
#pragma once

#include <pthread.h>

#include "base/coverage.h"
#include "base/link_table.h"
#include "base/strides.h"
#include "client/core/client_cancel.h"
#include "client/core/client_holds.h"
#include "client/core/client_save.h"
#include "client/core/client_finalize.h"
#include "client/rpc/client_query.h"
#include "report/served.h"

#define CLIENT_REPLICAS_MAX 4

struct client_extent {
    uint32_t block;
    uint32_t valid, committed; /* length as acknowledged here, as the master knows it */
    uint8_t replica_count;
    bool granted;    /* to us, now */
    bool ours;       /* nobody else had a grant since it was granted to us */
    bool carried;    /* the grant before was ours, too: what was written under it is content under this one */
    bool recount;    /* it may have more holes than `holes`, or fewer: its worker is to be asked */
    bool counted;    /* `holes` is to be told with the next commit */
    bool unsettled;  /* the master knows that its replicas may differ */
    bool overwrites; /* the next grant is to say that they will */
    bool renews; /* the next grant is to bring a new epoch, since `late` may have a write of the bytes that come next */
    bool failed; /* a piece of ours has ended with an error, and the master does not know that they may */
    uint32_t holes, sent;   /* bytes below valid that are not allocated; what was sent ends there */
    uint32_t synced_length; /* what follows it was added since the last fsync */
    uint64_t version, epoch;
    uint64_t min_epoch; /* the version of the last write that is known to have been acknowledged */
    uint64_t unsynced,
        syncing;      /* the version of our first write since the last fsync began; of those before it; 0: none */
    uint64_t session; /* that it was granted to */
    uint64_t avoid;   /* a replica that did not take a piece under this grant; 0: none */
    uint64_t late;    /* a replica that has not answered a piece under this epoch; UINT64_MAX: several; 0: none */
    uint64_t written; /* client_inode.dirty_generation of the last write to it */
    uint64_t replicas[CLIENT_REPLICAS_MAX];
};

/* A call to a worker on this host: block_open or block_fill. */
struct client_local_call {
    struct rpc_call rpc;
    struct client_worker *worker;
    struct client_opening opening;
    uint64_t version, epoch; /* that were asked for */
    uint32_t valid;          /* block_open: the length that it named */
};

/* What the worker of this host says of a clean block of another host: client_copy.c. */
struct client_copy {
    struct client_worker *worker; /* NULL: it was not asked */
    uint64_t version;
    uint64_t fetched; /* bytes from other hosts since then */
    uint8_t verdict;  /* enum block_keep */
    bool requesting;
};

/* A block that a worker on this host has, or was asked about. */
struct client_block {
    struct client_inode *inode;
    struct list lru;
    uint32_t index;
    bool open;
    uint64_t version, epoch, worker;
    struct client_map *map;
    uint64_t fd_offset, readable;
    uint32_t length, valid; /* of the mapping; of the block, as the worker has heard it */
    _Atomic uint64_t file_end;
    struct client_trust {
        const _Atomic uint32_t *word; /* in the worker's table of generations; NULL: it has none */
        uint32_t generation;          /* readable holds while the word has this value */
        uint32_t end;                 /* of the bytes that the worker has */
        bool shows_pages;             /* the kernel tells us which pages of the file it has */
        uint64_t watch;               /* chunks that are verified only while they stay in the page cache */
        uint64_t gone;                /* of them, found to have left: the worker is to be told */
        _Atomic uint32_t seen[64];    /* of each chunk: client_trust.c */
    } trust;
    struct client_copy copy;
    uint64_t remote_until_ns; /* read like a block of another host */
    uint64_t verify_until_ns; /* its file did not have what it should: workers look at it before they answer */

    /* filling and opening, one call at a time; and some for what is ahead of readers */
    uint64_t need;   /* chunks somebody waits for */
    uint64_t filled; /* those that the worker was asked to fetch */
    struct list waiting;
    bool busy;
    int error;
    struct client_local_call call;
    uint64_t began_ns, deadline_ns;
    uint64_t ahead_chunks; /* asked for by ahead_calls */
    unsigned ahead_calls;
};

/* Content of another host in memory. */
struct client_chunk {
    struct link by_place; /* client_inode.chunk_table */
    struct list lru, of_inode;
    struct list waiting;
    struct client_inode *inode;
    uint32_t block, offset, n;
    uint64_t version, epoch;
    bool ready, stale;
    struct client_bytes *bytes;
    struct client_fetch *fetch;
};

/* Size and blocks, as the master said them and as our writes have changed them: client_layout.c, client_extent.c. */
struct client_layout {
    _Atomic uint64_t size, until_ns; /* until_ns: when the layout must be asked for again */
    _Atomic bool used;               /* read since the last tick */
    struct client_times {
        uint64_t mtime_ns, ctime_ns; /* as they are */
        uint64_t atime_ns;           /* set here and not committed; 0: not so */
        uint64_t reported_mtime_ns;  /* as the master knows it */
    } times;
    uint64_t version, base_version, base_bytes;
    /* What it takes of the cache: as the master said; written since; of that, in the commit on its way. */
    uint64_t allocated_bytes, fresh_bytes, reported_bytes;
    uint64_t size_limit; /* by its quota; 0: none */
    uint32_t attachment, lease_ms;
    _Atomic uint32_t flags; /* readers look at it without the lock */
    uint8_t shift;
    bool marks;       /* the master takes stale marks */
    bool replicated;  /* and some block has had several replicas */
    unsigned marking; /* such marks are on their way */
    bool next_known;  /* extents after known_end are not known */
    uint32_t known_end;
    struct client_extent *extents; /* by block */
    uint32_t extent_count, extent_capacity;
    struct client_bytes *inline_data; /* the content is this, followed by zeros. NULL: it is in blocks */
    uint64_t generation;              /* of the layout: answers to what was asked earlier are not applied */
    uint64_t index;                   /* log index of what we know */
    struct client_master_call *call;
    uint64_t requested_generation;
    uint64_t noticed_ns; /* when a notice last said that it has changed */
    bool missed;         /* notices were missed: the listener hears if it has changed */
    struct list waiting;
};

/* client_state.c. Any thread reads the atomic fields. */
struct client_overwrites {
    _Atomic uint64_t reported; /* the highest rec_layout.overwrites */
    _Atomic uint64_t here;     /* those of this client that the master counts only afterwards */
    _Atomic uint64_t until_ns; /* so long a notice comes before `told` is outdated */
    uint64_t requested_ns;     /* `told` was true at this time or later */
    uint64_t noticed_ns;
    enum { OVERWRITE_NO, OVERWRITE_WANTED, OVERWRITE_REQUESTED, OVERWRITE_ALLOWED } ours;
    bool finalized; /* in an own directory, whose layouts have no count: we announce overwrites all the same */
    bool inlined;   /* we have overwritten inline content, and not committed it */
};

/* What this client has written and the master does not know yet, as far as layouts and readers have to respect it. */
struct client_pending {
    uint64_t dirty_generation, committed_generation;
    struct list writes;            /* client_io: WRITE, in order */
    uint64_t size_next;            /* the size when they have ended */
    _Atomic uint64_t gathered_end; /* the size with the gathered writes; 0: there are none. Any thread */
    struct client_master_call *grant_call, *commit_call;
    uint32_t grant_first, grant_count; /* the blocks of grant_call */
    bool inline_dirty;
    bool inline_reported; /* the master may have inline content, and somebody may have fsynced it */
    bool converting;      /* the inline content is on its way to block 0 */
    unsigned reopening;   /* files whose handle is not good now */
};

/* How lower files reach upper ones. client_content.c fills it in. */
struct client_inode_ops {
    int (*init)(struct client_inode *in);             /* it is new. Errors: -ENOMEM */
    void (*adopt)(struct client_inode *in);           /* and it is in the table now */
    void (*advance)(struct client_inode *in);         /* a write, conversion or commit has ended: what waited goes on */
    void (*reopened)(struct client_inode *in);        /* the leader knows all its handles again */
    void (*marked)(struct client_inode *in);          /* no stale mark is on its way any more */
    void (*sync)(struct client_inode *in);            /* client_sync_ahead() */
    void (*lost)(struct client_inode *in, int error); /* client_error() */
    void (*release)(struct client_inode *in);         /* its last reference is gone */
};

/* Read-ahead, as far as all readers of a file share it: client_ahead.c. Atomic fields are for any thread. */
struct client_ahead {
    struct coverage coverage;
    _Atomic bool footer_first;    /* the file's end was read before any stretch of data */
    _Atomic uint64_t extra_bytes; /* by which windows are wider, because readers have waited for the store */
    uint32_t misses;              /* reads that have had to wait */
    uint32_t guess_calls;         /* on their way */
    bool guess_refused;
    uint64_t rest_earned;            /* bytes of the rest that may be guessed */
    uint64_t rest_first, rest_bytes; /* that were guessed: from there, around the end */
};

struct client_inode {
    struct link link; /* key: its number */
    struct list of_all;
    struct curvine *cv;
    uint64_t inode;
    const struct client_inode_ops *ops;
    unsigned refs;                /* one for each open file, operation, piece and call in flight */
    struct client_backing *whole; /* held while it is open: client_whole.c */
    struct client_direct *direct; /* likewise: client_direct.c */
    struct list open_files;
    pthread_rwlock_t lock; /* see the top */

    uint32_t uid, gid; /* who opened it */
    _Atomic bool had_locks;
    uint64_t coherent_version; /* up to it, no cache of this host lacks what others wrote: see lock/client_lock.c */

    struct client_layout layout;
    struct client_ahead ahead;
    struct client_pending pending;
    struct client_writer *writer; /* private to write/ */
    struct client_overwrites overwrites;

    struct client_block **blocks; /* by index */
    uint32_t block_count, block_capacity;
    struct list chunks;
    struct link_table chunk_table; /* made with the first chunk */
};

struct curvine_file {
    struct curvine *cv;
    struct client_inode *inode; /* NULL while it is light */
    struct client_light *light; /* NULL: it never was. Any thread, like the next */
    _Atomic bool is_light;
    _Atomic uint64_t handle; /* 0: the leader does not know that it is open, */
    uint64_t register_ns;    /* and is to be told then; 0: never */
    struct buf unsent_open;  /* the message for that; may be empty */
    int flags;
    uint32_t attachment; /* for cv cost; 0: not known */
    struct list link;    /* inode.open_files */
    /* read-ahead: where a sequential reader began, its next byte; how far; asked for up to */
    _Atomic uint64_t began, next, window, ahead;
    _Atomic uint64_t earned; /* bytes that it has read since then, less half of the chunks that it has skipped */
    _Atomic uint64_t ahead_of_owners; /* up to here the owners were asked to fetch */
    _Atomic uint64_t ahead_due;       /* its share of the cache is full until it has read up to here */
    uint64_t reader_second;           /* in which it is counted: client_readers; 0: in none */
    struct served_runs runs;
    _Atomic bool ahead_posted; /* apart from the loop's flags, which gcc reads as one word */
    _Atomic bool random;       /* by advice: no read-ahead */
    _Atomic uint64_t jumps;
    _Atomic uint64_t first_bytes; /* of the first read after the last jump */
    _Atomic uint64_t split_bytes; /* such a read of this size was only the start of a longer one; 0: not known */
    struct strides strides;
    uint64_t strides_end, strides_bytes;      /* they were guessed up to there; so much in all */
    uint8_t small_reads;                      /* that went by message: client_read.c */
    bool stale, reopening, refused, recalled; /* client_reopen.c */
    bool locked, lock_lost;                   /* a lock was taken through it; and ended with the session */
    bool append_only;                         /* the inode was, when it was opened */
    bool released;                            /* its RELEASE has begun */
    bool closing;                    /* its handle is being closed: not opened again, the file may be freed any time */
    bool closes_later;               /* RELEASE does not wait until the master has closed its handle */
    uint32_t errors_reported;        /* of inode.error_count */
    uint32_t errors_closed;          /* the same, with those that only a close on a mount has reported */
    int gather_error;                /* why gathered writes were lost: later ones would leave zeros in their place */
    struct client_original original; /* of a copy; zeros: it is none */
    struct client_saves saves;
    struct client_finalization finalization;
    struct client_opened {
        bool checked; /* CURVINE_ONE_STATE, of a file that can change */
        uint64_t reported, here, size;
    } state;                      /* at the open */
    _Atomic int users;            /* operations in flight, but for RELEASE. That subtracts 1, and goes on at -1 */
    struct loop_job *release_job; /* NULL: it has not subtracted yet */
    struct loop_job ahead_job;
    struct resume_file *_Atomic row; /* for a successor; may be NULL */
    bool writes_lost;                /* with the predecessor. Set before any request has the file */
};

/* What an open without the leader knows of an unchanged object. */
struct client_object {
    struct curvine_attr attr;
    struct rec_layout layout;
    uint32_t flags, uid, gid; /* of the open */
    uint64_t opened_ns;
    bool registers; /* the leader is told if it stays open; false: it was opened by a ticket */
};

enum client_light_copy { COPY_UNREQUESTED, COPY_REQUESTING, COPY_KEPT, COPY_REFUSED };

/*
 * A light file is a small object that is open for reading, without a client_inode. Any thread opens, reads and closes it. For all else
 * the loop promotes it, in place, to an ordinary open file: content/client_light.c.
 */
struct client_light {
    struct curvine_file file;    /* first: they are freed as one */
    struct client_object object; /* never changes */
    struct link link;            /* key: the inode */
    struct list by_age;
    struct client_bytes *content;        /* all of it; NULL: not here */
    _Atomic enum client_light_copy copy; /* what the worker of this host has said */
    _Atomic bool had_locks, had_setattr; /* such a request is on its way to promote it */
    char inline_data[];                  /* the object's layout points here */
};

/* NULL: look at f->inode. A file that was promoted while another thread works on it is still its object to that thread. */
static inline const struct client_object *client_object_of(const struct curvine_file *f)
{
    return f->light && (f->is_light || !loop_is_here(f->cv->loop)) ? &f->light->object : NULL;
}
