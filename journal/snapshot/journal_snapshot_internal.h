/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the transfer of snapshots between journals (journal_snapshot.h). Each file calls those below
 * it:
 *
 *      journal_snapshot.c         callbacks of driver, link and peers; messages; lifetime
 *      journal_snapshot_want.c    the leader's part: chooses the node that sends a snapshot
 *      journal_snapshot_fetch.c   the receiver's part
 *      journal_snapshot_source.c  the sender's part
 *      journal_snapshot_bulk.c    connections, removal of unused states, stopping
 *      journal_snapshot_files.c   reads, writes and checks the files, on file threads
 */
#pragma once

#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/data/rate.h"
#include "journal/snapshot/journal_snapshot.h"
#include "manifest/manifest.h"

#define CHECKPOINT_PREFIX "checkpoint-" /* the prefix with which the master names its checkpoints */
#define STAGING           "staging"

enum {
    BULK_MAX = 8, /* the most snapshot connections */
    LEASE_S = 600,
    FETCH_RETRY_MS = 300,
    FETCH_SILENT_S = 30, /* after this many seconds without a byte, request another source from the leader */
};

/* A connection that transfers snapshots (PEER_SNAPSHOT), whichever end made it. */
struct bulk {
    struct list link; /* link in journal_snapshots.bulks */
    struct journal_snapshots *s;
    struct rpc_conn *conn; /* NULL: the connection is closed, and waits for `op` to end */
    uint64_t node;

    /* The other end's requests. */
    bool prepare, open; /* the peer's bulk_prepare or bulk_open waits for our checkpoint */
    uint64_t prepare_index, open_index, open_term;
    struct msg_bulk_need needs[BULK_WINDOW]; /* a ring of the peer's requests for ranges of files */
    uint32_t head, count;
    struct io_op op; /* reads the range for the first request in `needs` */
    struct loop_timer rate;
    char *path;
    uint8_t *piece;
    uint32_t piece_crc;
};

enum source_state { SOURCE_NONE, SOURCE_REQUESTED, SOURCE_COMPLETE, SOURCE_READY };

struct journal_snapshots;

/* The one checkpoint that this node can send. */
struct source {
    enum source_state state;
    uint64_t context; /* in SOURCE_REQUESTED: the id of our request to the master */
    uint64_t requested_ns;
    /* In state SOURCE_COMPLETE: the log index of the checkpoint, if we reuse one that an earlier process left on disk.
     * 0 for a new checkpoint. */
    uint64_t adopt_index;
    struct io_op op;
    char *path; /* the checkpoint's directory */
    struct manifest manifest;
    struct buf encoded;
    uint64_t used_ns;
    /* The callback of source_want(); NULL: none. */
    void (*wanted)(struct journal_snapshots *s, int result, uint64_t index);
    uint64_t wanted_index;
};

/* A peer for which the core has requested a snapshot. */
struct want {
    uint64_t peer, min_index;
    bool self; /* followers were tried, so the leader is the source */
};

enum want_state { WANT_IDLE, WANT_SELF, WANT_DIAL, WANT_REQUESTED, WANT_REACH };

struct wants {
    struct want queue[RAFT_MEMBERS_MAX];
    uint32_t count;
    enum want_state state;
    uint64_t source, index; /* the source and index of the snapshot for the first peer in the queue */
    struct journal_dial dial;
    struct loop_timer late;
    uint64_t warned_ns; /* when it was last logged that there is no source */
};

enum fetch_state {
    FETCH_IDLE,
    FETCH_WAIT,
    FETCH_DIAL,
    FETCH_OPEN,
    FETCH_RESUME,
    FETCH_RUN,
    FETCH_VERIFY,
    FETCH_SWITCH
};

/* A range of a snapshot's file that was received and is not on disk yet. */
struct piece {
    struct list link;
    uint32_t file, n;
    uint64_t offset;
    uint8_t *p; /* the n received bytes; free them with rpc_buffer_free() */
};

struct fetch {
    enum fetch_state state;
    struct raft_snapshot_offer offer;
    bool again; /* the offer was replaced: start over when what is in flight has ended */
    struct bulk *bulk;
    struct journal_dial dial;
    struct loop_timer timer;
    struct io_op op;
    bool working; /* `op` is writing received data or checking files */
    /* The master's directory; the temporary directory of the fetched files; their final directory. */
    char *directory, *staging, *target;
    char name[64]; /* the name of `target` within `directory` */
    bool log_only;
    struct manifest manifest;
    struct raft_conf conf;
    uint64_t *have;     /* for each file: the bytes that have arrived */
    uint32_t next_file; /* the next file to request */
    uint64_t next_offset;
    uint32_t requested; /* requests for file data that are in flight */
    uint32_t synced;    /* the files with a lower number are complete and synced */
    struct list pieces; /* received data that waits to be written */
    struct piece *writing;
    uint64_t progress_ns; /* when data last arrived */
    uint64_t none_ns;     /* since when the source has reported no snapshot; 0: it has one */
    uint64_t began_ns;
    uint32_t damaged;                 /* how often the fetched files failed their verification */
    uint64_t total, reused, received; /* bytes: of all files; kept from an earlier attempt; received now */
};

struct journal_snapshots {
    struct journal_snapshots_options options;
    struct journal_driver *driver;
    struct journal_link *link;
    struct journal_peers *peers;
    const struct rpc_conn_ops *bulk_ops;
    struct list bulks;
    uint32_t bulk_count;
    struct source source;
    struct wants wants;
    struct fetch fetch;
    struct loop_hook iteration_hook; /* handles the driver's callbacks outside of its step */
    struct loop_timer poll_timer;
    struct rate rate;   /* limits the bandwidth to all receivers together */
    struct io_op sweep; /* removes unused states and checkpoints */
    void (*swept)(struct journal_snapshots *s);
    char *sweep_directory, *sweep_keep[4];
    /* Counts since the start: bytes sent, bytes received, snapshots installed, offers taken. */
    uint64_t sent, fetched, fetches, offers;
    bool started, stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* Converts an error that another process has sent to a negative code, whatever its value. 0 stays 0. */
static inline int bulk_error(uint32_t sent)
{
    return sent <= INT32_MAX ? -(int)sent : -CV_BAD_MESSAGE;
}

/* ---- journal_snapshot_bulk.c ---- */
/* Send a one-way message. A failure ends the connection. */
void bulk_send(struct bulk *b, uint16_t type, const void *message);
struct bulk *bulk_find(struct journal_snapshots *s, uint64_t node);
/* Take over a connection that has passed its hello. If there are too many, close it and return NULL. */
struct bulk *bulk_add(struct journal_snapshots *s, struct rpc_conn *conn, uint64_t node);
/* Like bulk_add(), for the result of a connection attempt. NULL: the attempt has failed, or we are stopping. */
struct bulk *bulk_dialed(struct journal_snapshots *s, const struct journal_dial *d, int result);
/* Free b if it is closed and no read runs for it. */
void bulk_release(struct bulk *b);
bool snapshots_busy(const struct journal_snapshots *s); /* returns whether something is open or in flight */
/* Run stopped() if a stop has begun and nothing is in flight any more. Call it whenever an operation has ended. */
void snapshots_finish_stop(struct journal_snapshots *s);
/* Remove unused states from the master's directory. */
void snapshots_sweep(struct journal_snapshots *s);

/* ---- journal_snapshot_source.c ---- */
void source_on_prepare(struct bulk *b, const struct msg_bulk_prepare *m);
void source_on_open(struct bulk *b, const struct msg_bulk_open *m);
int source_on_need(struct bulk *b, const struct msg_bulk_need *m);
void source_on_ready(struct journal_snapshots *s, const struct msg_link_snapshot_ready *m);
/* Get a checkpoint of our own master, for a leader that sends the snapshot itself. wanted() runs once, with
 * the result. */
void source_want(struct journal_snapshots *s, uint64_t min_index,
                 void (*wanted)(struct journal_snapshots *s, int result, uint64_t index));
void source_drained(struct bulk *b);
void source_poll(struct journal_snapshots *s);
void source_fini(struct source *source);

/* ---- journal_snapshot_want.c ---- */
void wants_init(struct journal_snapshots *s);
void wants_add(struct journal_snapshots *s, uint64_t peer, uint64_t min_index);
void wants_step(struct journal_snapshots *s);
void wants_on_prepared(struct bulk *b, const struct msg_bulk_prepared *m);
void wants_bulk_closed(struct bulk *b);
void wants_stop(struct journal_snapshots *s);

/* ---- journal_snapshot_fetch.c ---- */
void fetch_init(struct journal_snapshots *s);
void fetch_offer(struct journal_snapshots *s);
void fetch_on_manifest(struct bulk *b, const struct msg_bulk_manifest *m, const struct rpc_frame *f);
int fetch_on_data(struct bulk *b, const struct msg_bulk_data *m, const struct rpc_frame *f);
void fetch_bulk_closed(struct bulk *b);
void fetch_installed(struct journal_snapshots *s);
void fetch_swept(struct journal_snapshots *s); /* call it when the removal of unused states has ended */
void fetch_stop(struct journal_snapshots *s);
void fetch_fini(struct fetch *f);

/* ---- journal_snapshot_files.c: file threads ---- */
/* Prepare the temporary directory to resume a fetch. Delete the files that are not in the manifest, and truncate the
 * others to their matching prefix. have: the bytes kept of each. */
int files_resume(const char *staging, const struct manifest *m, uint64_t *have);
/* Write a received range of a file. The last range also syncs the file. */
int files_write(const char *staging, const struct manifest_file *f, uint64_t offset, const uint8_t *p, uint32_t n);
/* Verify and sync the complete files, and move them into place. Errors: -CV_BAD_CHECKSUM a file was damaged, and has
 * been removed. */
int files_finish(const char *directory, const char *staging, const char *target, const struct manifest *m);
/* Read a range of a snapshot's file. Errors: -ENOENT, -EIO the file is too short. */
int files_read(const char *path, uint64_t offset, uint8_t *p, uint32_t n, uint32_t *ret_crc);
/* Remove what a receiver or source left in a master's directory, except the names in keep (NULLs are skipped). */
void files_sweep(const char *directory, char *const *keep, uint32_t count, uint64_t lease_s);

/* Returns the advice to add to a log line about the master's directory. */
static inline const char *snapshots_advice(int error)
{
    return error == -EROFS ? " (the unit cv-journal needs master.dir in ReadWritePaths=)" : "";
}
