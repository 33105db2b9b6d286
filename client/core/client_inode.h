/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the state that all open files of one inode share: its layout, cached data and uncommitted writes. The
 * control loop owns it. Readers on other threads read the size, extents, blocks and cached chunks. The loop changes
 * those under the inode's write lock, and readers hold the read lock. Nobody takes another lock while holding that one.
 */
#pragma once

#include <pthread.h>

#include "base/data/coverage.h"
#include "base/data/link_table.h"
#include "base/data/strides.h"
#include "client/client_open_file.h"
#include "client/core/client_cancel.h"
#include "client/core/client_holds.h"
#include "client/core/client_save.h"
#include "client/core/client_finalize.h"
#include "client/rpc/client_query.h"
#include "report/served.h"

#define CLIENT_REPLICAS_MAX 4

struct client_extent {
    uint32_t block;
    uint32_t valid, committed; /* the length that workers have acknowledged; the length that the master knows */
    uint8_t replica_count;
    bool granted;    /* we hold a grant for the block now */
    bool ours;       /* no other client has had a grant since ours */
    bool carried;    /* the previous grant was ours too, so its data stays valid under the current grant */
    bool recount;    /* `holes` may be wrong: the worker has to count them */
    bool counted;    /* the next commit reports `holes` */
    bool unsettled;  /* the master knows that the block's replicas may differ */
    bool overwrites; /* the next grant must notify the master that the replicas will differ */
    /* The block's next write grant must bring a new epoch, so that workers refuse writes of the old one. An old write
     * of the same bytes may still reach the replica in the field `late`. */
    bool renews;
    bool failed;            /* a write has failed, and the master does not know yet that the replicas may differ */
    uint32_t holes, sent;   /* unallocated bytes below `valid`; the end of the data that was sent */
    uint32_t synced_length; /* bytes beyond this length were added since the last fsync */
    uint64_t version, epoch;
    uint64_t copy_version; /* the version of the block's host copies (wire/written_copy.h); 0: it has none */
    uint64_t min_epoch;    /* the version of the last write that is known to have been acknowledged */
    /* unsynced: the block's version at our first write since the last fsync began. syncing: its version at the first
     * write from before that fsync that is not synced yet. 0: there is no such write. */
    uint64_t unsynced, syncing;
    uint64_t session; /* the session that got the grant */
    uint64_t avoid;   /* a replica that failed a write under this grant; 0: none */
    uint64_t late; /* a replica that has left a write of this epoch without a response; UINT64_MAX: several; 0: none */
    uint64_t written; /* client_inode.dirty_generation of the last write to the block */
    uint64_t replicas[CLIENT_REPLICAS_MAX];
};

/* A call to a worker on this host: block_open or block_fill. */
struct client_local_call {
    struct rpc_call rpc;
    struct client_worker *worker;
    struct client_opening opening;
    uint64_t version, epoch; /* the version and epoch that the request named */
    uint32_t valid;          /* for block_open: the block's length that the request named */
};

/* Whether the worker of this host keeps a copy of a block that another host has: client_copy.c. */
struct client_copy {
    struct client_worker *worker; /* the worker that was queried; NULL: none was */
    uint64_t version;
    uint64_t fetched; /* bytes read from other hosts since the worker gave `verdict` */
    uint8_t verdict;  /* enum block_keep */
    bool requesting;
    bool loads; /* the request said that the whole file is being loaded */
};

/* A block that a worker on this host has, or was queried for. */
struct client_block {
    struct client_inode *inode;
    struct list lru;
    uint32_t index;
    bool open;
    uint64_t version, epoch, worker;
    struct client_map *map;
    uint64_t fd_offset, readable;
    uint32_t length, valid; /* the length of the mapping; the length of the block, as we sent it to the worker */
    _Atomic uint64_t file_end;
    struct client_trust {
        /* Points at the block's counter in the worker's shared table of generations; NULL: the block has none. */
        const _Atomic uint32_t *word;
        uint32_t generation; /* `readable` is valid while the word has this value */
        uint32_t end;        /* the end of the bytes that the worker has */
        bool shows_pages;    /* the kernel reports which pages of the file are in memory */
        uint64_t watch;      /* mask of chunks whose checksum check holds only while they stay in the page cache */
        uint64_t gone;       /* chunks of `watch` that have left the page cache, to be reported to the worker */
        _Atomic uint32_t seen[64]; /* when each chunk was last checked to be in the page cache: client_trust.c */
    } trust;
    struct client_copy copy;
    uint64_t remote_until_ns; /* until this time, the block is read like a block of another host */
    /* The block's file lacked data, so until this time workers verify the block before they respond. */
    uint64_t verify_until_ns;

    /* The state of block_fill and block_open. One call runs at a time, plus calls for read-ahead. */
    uint64_t need;   /* chunks that readers wait for */
    uint64_t filled; /* chunks that we have requested the worker to fetch */
    struct list waiting;
    bool busy;
    int error;
    struct client_local_call call;
    uint64_t began_ns, deadline_ns;
    uint64_t ahead_chunks; /* the chunks that ahead_calls have requested */
    unsigned ahead_calls;
};

/* A range of a block that was read from a worker by message, and is cached in memory. */
struct client_chunk {
    struct link by_place; /* the entry in client_inode.chunk_table */
    struct list lru, of_inode;
    struct list waiting;
    struct client_inode *inode;
    uint32_t block, offset, n;
    uint64_t version, epoch;
    bool ready, stale;
    struct client_bytes *bytes;
    struct client_fetch *fetch;
};

/* A file's size and blocks, from the master and with our writes: client_layout.c, client_extent.c. */
struct client_layout {
    _Atomic uint64_t size, until_ns; /* until_ns: when the layout must be fetched again */
    _Atomic bool used;               /* the layout was read since the last tick */
    struct client_times {
        uint64_t mtime_ns, ctime_ns; /* the current times, with our writes */
        uint64_t atime_ns;           /* set here and not committed yet; 0: none */
        uint64_t reported_mtime_ns;  /* the mtime as the master knows it */
    } times;
    uint64_t version, base_version, base_bytes;
    /* The file's space in the cache: what the master last reported; what we wrote since; the part of that which the
     * commit in flight reports. */
    uint64_t allocated_bytes, fresh_bytes, reported_bytes;
    uint64_t size_limit; /* how far the quota lets the file grow; 0: no limit */
    uint32_t attachment, lease_ms;
    _Atomic uint32_t flags; /* readers load the flags without the lock */
    uint8_t shift;
    bool marks;       /* the master lets clients mark replicas as stale */
    bool replicated;  /* `marks` is set, and some block has had several replicas */
    unsigned marking; /* requests in flight that mark a replica as stale */
    bool next_known;  /* the layout is partial: the file has unknown extents from known_end on */
    uint32_t known_end;
    struct client_extent *extents; /* sorted by block */
    uint32_t extent_count, extent_capacity;
    /* The file's content, which zeros follow up to the size. NULL: the content is in blocks. */
    struct client_bytes *inline_data;
    uint64_t generation; /* responses to requests of an earlier generation are not applied */
    uint64_t index;      /* the log index that this layout reflects */
    struct client_master_call *call;
    uint64_t requested_generation;
    uint64_t noticed_ns; /* when a notice last said that the layout has changed */
    bool missed;         /* notices were missed, so the listener is notified if the next layout shows a change */
    struct list waiting;
};

/* Counts of overwrites, for CURVINE_ONE_STATE readers: client_state.c. Any thread reads the atomic fields. */
struct client_overwrites {
    _Atomic uint64_t reported; /* the highest count of overwrites that the master has reported in a layout */
    _Atomic uint64_t here;     /* overwrites by this client, which are counted here before the master counts them */
    _Atomic uint64_t until_ns; /* until this time, a notice arrives before `reported` becomes outdated */
    uint64_t requested_ns;     /* `reported` was true at this time or later */
    uint64_t noticed_ns;
    enum { OVERWRITE_NO, OVERWRITE_WANTED, OVERWRITE_REQUESTED, OVERWRITE_ALLOWED } ours;
    /* The file was finalized under a delegation, or an early upload may read it. Its layout may have no count of
     * overwrites, but we still tell the master before we overwrite its bytes. */
    bool finalized;
    bool inlined; /* we have overwritten inline content, and not committed it */
};

/* This client's uncommitted writes to a file. A new layout must not undo them, and readers must see them. */
struct client_pending {
    uint64_t dirty_generation, committed_generation;
    struct list writes;            /* the unfinished writes (client_io), in order */
    uint64_t size_next;            /* the file's size after the pending writes */
    _Atomic uint64_t gathered_end; /* the file's size including buffered writes; 0: there are none. Any thread */
    struct client_master_call *grant_call, *commit_call;
    uint32_t grant_first, grant_count; /* the blocks of grant_call */
    bool inline_dirty;
    bool inline_reported; /* the master may have inline content, and somebody may have fsynced it */
    bool converting;      /* the inline content is moving to block 0 */
    unsigned reopening;   /* open files whose handle is not valid now */
};

/* Callbacks through which the lower folders reach the upper ones, which they may not include. client_content.c fills
 * them in. */
struct client_inode_ops {
    int (*init)(struct client_inode *in);   /* initializes a new inode. Errors: -ENOMEM */
    void (*adopt)(struct client_inode *in); /* called after the inode has entered the table */
    /* Resumes waiters after a write, a move of inline content or a commit has ended. */
    void (*advance)(struct client_inode *in);
    void (*reopened)(struct client_inode *in); /* called when the leader knows all the inode's handles again */
    /* Called when no request to mark a replica as stale is in flight any more. */
    void (*marked)(struct client_inode *in);
    void (*sync)(struct client_inode *in);            /* syncs our writes without an fsync: client_sync_ahead() */
    void (*lost)(struct client_inode *in, int error); /* records that written data is lost: client_error() */
    void (*release)(struct client_inode *in);         /* called when the inode's last reference is gone */
};

/* The read-ahead state that all readers of a file share: client_ahead.c. Any thread may use the atomic fields. */
struct client_ahead {
    struct coverage coverage;
    _Atomic bool footer_first;    /* the file's end was read before its data, as with a Parquet footer */
    _Atomic uint64_t extra_bytes; /* bytes added to read-ahead windows because readers have waited for the store */
    uint32_t misses;              /* reads that have had to wait */
    uint32_t guess_calls;         /* speculative prefetch calls in flight */
    bool guess_refused;
    /* Set while readers load the whole file, so that its blocks are gathered on this host. It continues that. */
    void (*gather)(struct client_inode *in);
    uint64_t rest_earned; /* how many bytes of the rest of the file may be prefetched */
    /* The range that is prefetched while we fetch the unread rest of the file: its start and its length. It wraps
     * around at the file's end. */
    uint64_t rest_first, rest_bytes;
};

struct client_inode {
    struct link link; /* key: the inode number */
    struct list of_all;
    struct curvine *cv;
    uint64_t inode;
    const struct client_inode_ops *ops;
    unsigned refs; /* one for each open file, operation, piece and call in flight */
    /* The worker's file with the whole content, held while the inode is open: client_whole.c. */
    struct client_backing *whole;
    struct client_direct *direct; /* the files for curvine_extents(), held while the inode is open: client_whole.c */
    struct list open_files;
    pthread_rwlock_t lock; /* guards what readers on other threads use: see the head of this file */

    uint32_t uid, gid; /* the user who opened the file */
    _Atomic bool had_locks;
    uint64_t coherent_version; /* up to this version, this host's caches have all writes of others: client_lock.c */

    struct client_layout layout;
    struct client_ahead ahead;
    struct client_pending pending;
    struct client_writer *writer; /* private to write/ */
    struct client_overwrites overwrites;

    struct client_block **blocks; /* the local blocks, by block index */
    uint32_t block_count, block_capacity;
    struct list chunks;
    struct link_table chunk_table; /* the cached chunks; the table is created with the first chunk */
};

struct curvine_file {
    struct curvine *cv;
    struct client_inode *inode; /* NULL while the file is light */
    struct client_light *light; /* NULL: the file was never light. Any thread may read this field and is_light */
    _Atomic bool is_light;
    _Atomic uint64_t handle; /* 0: the leader does not know that the file is open */
    uint64_t register_ns;    /* when to register a file without a handle with the leader; 0: never */
    struct buf unsent_open;  /* the open message that registers the file with the leader; may be empty */
    int flags;
    uint32_t attachment; /* the file's attachment, for cv cost; 0: not known */
    struct list link;    /* the entry in the inode's list open_files */
    /* Read-ahead: where a sequential reader began; its next byte; the window's size; the end of what was requested. */
    _Atomic uint64_t began, next, window, ahead;
    _Atomic uint64_t earned;          /* bytes read since `began`, less half of the chunks that were skipped */
    _Atomic uint64_t ahead_of_owners; /* the blocks' workers were told to fetch from the store up to this offset */
    _Atomic uint64_t ahead_due;       /* the reader's share of the cache is full until it has read up to this offset */
    uint64_t reader_second;           /* the second in which the file counts in client_readers; 0: none */
    uint64_t parallel_until_ns;       /* until then, the reader counts as one that keeps large reads in flight */
    struct served_runs runs;
    /* A read-ahead job is posted. Other threads set this flag, so it must not adjoin the loop's flags, which gcc
     * reads as one word. */
    _Atomic bool ahead_posted;
    _Atomic bool random; /* CURVINE_ADVISE_RANDOM has turned read-ahead off */
    _Atomic uint64_t jumps;
    _Atomic uint64_t first_bytes; /* the size of the first read after the last jump */
    /* The size at which the kernel seems to split long reads: after a seek, a read of this size was only the first part
     * of a longer one. 0: not known. */
    _Atomic uint64_t split_bytes;
    struct strides strides;
    uint64_t strides_end, strides_bytes; /* the end of the prefetched ranges of a strided reader; their total size */
    uint8_t small_reads; /* how many reads went by message; after a few, a small file is mapped instead */
    /* The state of the handle (client_reopen.c). stale: it has yet to be reported to the leader. reopening: that
     * request is in flight. refused: the file needs a new handle. recalled: the file counts in notices.recalled. */
    bool stale, reopening, refused, recalled;
    bool locked, lock_lost; /* a lock was taken through this file; that lock ended with the session */
    bool append_only;       /* the inode was append-only at the open */
    /* A link is copying the file, or has copied it, since this open. Writes would not reach the copy, so they fail. */
    bool is_being_linked, is_linked;
    bool released;            /* the file's RELEASE has begun */
    bool closing;             /* the handle is being closed: the file is not reopened, and may be freed at any time */
    bool closes_later;        /* RELEASE does not wait until the master has closed its handle */
    uint32_t errors_reported; /* client_writer.error_count when this file last reported the error */
    uint32_t errors_closed;   /* as errors_reported, but including errors that only a close on a mount has reported */
    /* Why buffered writes were lost. Later writes fail with it, since they would leave zeros in the gap. */
    int gather_error;
    struct client_original original; /* the source, if this file is a copy; else zeros */
    struct client_saves saves;
    struct client_finalization finalization;
    struct client_opened {
        bool checked; /* the file was opened with CURVINE_ONE_STATE and can change, so reads check for changes */
        uint64_t reported, here, size;
    } state;                      /* the overwrite counts and the size at the open */
    _Atomic int users;            /* operations in flight, except RELEASE. RELEASE subtracts 1, and continues at -1 */
    struct loop_job *release_job; /* the job that continues the RELEASE; NULL until RELEASE has decremented `users` */
    struct loop_job ahead_job;
    struct resume_file *_Atomic row; /* the file's record for the daemon that takes over the session; may be NULL */
    /* The previous daemon died with unsaved writes of this file. Set before any request has the file. */
    bool writes_lost;
};

/* The description of an unchanged object, for an open without the leader. */
struct client_object {
    struct curvine_attr attr;
    struct rec_layout layout;
    uint32_t flags, uid, gid; /* the flags and the caller of the open */
    uint64_t opened_ns;
    bool registers; /* the file is registered with the leader if it stays open; false: opened by a ticket */
};

enum client_light_copy { COPY_UNREQUESTED, COPY_REQUESTING, COPY_KEPT, COPY_REFUSED };

/*
 * A light file is a small object that is open for reading, without a client_inode. Any thread opens, reads and closes
 * it. For anything else the loop promotes it: it turns the file, in place, into an ordinary open file:
 * content/client_light.c.
 */
struct client_light {
    struct curvine_file file;    /* must be first: both are freed as one */
    struct client_object object; /* the object's description, which never changes */
    struct link link;            /* key: the inode */
    struct list by_age;
    struct client_bytes *content;        /* the whole content; NULL: not fetched */
    _Atomic enum client_light_copy copy; /* whether this host's worker keeps a copy */
    _Atomic bool had_locks, had_setattr; /* a lock or SETATTR request was submitted, and will promote the file */
    char inline_data[];                  /* the inline content, to which the object's layout points */
};

/* Returns the object of a light file, or NULL: then use f->inode. Threads other than the control loop still get the
 * object after the file was promoted to an ordinary one. */
static inline const struct client_object *client_object_of(const struct curvine_file *f)
{
    return f->light && (f->is_light || !loop_is_here(f->cv->loop)) ? &f->light->object : NULL;
}
