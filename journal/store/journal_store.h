/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the Raft log of one voter on its disk, and reads it back. Formats: journal_format.h; settings of RocksDB:
 * journal_db.h.
 *
 *      add(unit) add(unit) ... sync()      one WriteBatch, one synced write for any number of units
 *
 * Threads: opening and closing anywhere; adding, syncing and compacting on one thread (the log writer); reading on any.
 * After an error from add, sync, idle or compact nothing is known about the disk: the caller stops the process, and
 * the next open checks what is there. Nothing is retried.
 *
 * Ongaro (2014) 3.8 says in which order things must be durable.
 */
#pragma once

#include "base/cleanup.h"
#include "journal/store/journal_state.h"

enum {
    JOURNAL_READ_ENTRIES_MAX = 64,
    JOURNAL_ENTRY_SIZE_MAX = 8 << 20, /* payload bytes of one entry */
};

struct journal_store;

/* An entry as the store writes and reads it. */
struct journal_entry {
    uint64_t index, term;
    uint64_t chain;      /* the entry's hash chain (journal_format.h); set by the store */
    const uint8_t *data; /* payload */
    uint32_t size, op_count, data_crc;
    uint8_t type; /* enum raft_entry_type */
};

/* Switch to the state of a snapshot: see struct raft_write. */
struct journal_install {
    uint64_t index, term, chain;
    uint64_t conf_index;
    const uint8_t *conf; /* raft_conf_encode() of the configuration at the snapshot's index */
    uint32_t conf_size;
    uint64_t manifest_hash;
    const char *directory;
};

/* One atomic write of the log: struct raft_write with the entries' payloads. */
struct journal_unit {
    uint64_t term, vote;
    uint64_t commit;
    uint64_t truncate_from; /* remove the entries from this index on; 0: remove none */
    const struct journal_install *install;
    /* The entries to append, with consecutive indexes from last + 1 on; the store sets their `chain`. */
    struct journal_entry *const *entries;
    uint32_t count;
};

/* ---- lifetime ---- */

struct journal_format {
    struct uuid cluster;
    uint64_t node;        /* the new node's id; 0: choose a random one */
    uint32_t incarnation; /* the cluster's incarnation; 0 means 1 */
    /* The founding members, as raft_conf_encode() writes them. They become entry 1 of term 1, the same on all. NULL:
     * the node waits to be added. */
    const uint8_t *conf;
    uint32_t conf_size;
    /* For a restore from a backup: the log index of the master's restored state. The log begins after it, with the
     * members in `conf`. 0: the log begins at entry 1. */
    uint64_t behind;
};

/* Make the log of a new member in dir, which is created if its parent is there. This never happens implicitly, only by
 * an operator's command. why gets the cause. Errors: -CV_ALREADY_FORMATTED, -CV_LOCKED, errno. */
int journal_store_format(const char *dir, const struct journal_format *format, struct buf *why);

/* Get the cluster that the log in dir belongs to. Changes nothing, and may be called while a journal runs there.
 * Errors: -CV_NOT_FORMATTED no log; those of journal_state_load_ident(). */
int journal_store_whose(const char *dir, struct uuid *ret);

struct journal_store_options {
    bool read_only;          /* for tools: nothing is changed, and add and sync may not be called */
    bool no_check;           /* skip the check at open, for tools that check the log themselves */
    uint64_t memtable_bytes; /* 0: 64 MiB */
};

/* Lock dir, and open the log. It checks the settings, the rows, durable.mark, and the entries that a crash could have
 * damaged: all that RocksDB read back from its write-ahead log, and at least 16 MiB. options and why may be NULL; why
 * gets the cause and what to do next, for people.
 * Errors: -CV_NOT_FORMATTED; -CV_LOCKED; -CV_LOG_DAMAGED: must not act as voter; -CV_FORMAT_TOO_NEW; -CV_CONFIG_BAD
 * RocksDB runs with other settings than needed; errno. */
int journal_store_open(const char *dir, const struct journal_store_options *options, struct buf *why,
                       struct journal_store **ret);
struct journal_store *journal_store_free(struct journal_store *s);
DEFINE_CLEANUP(struct journal_store *, journal_store_free)

/* The log's state, valid as long as the store. Once the log writer has started, it owns the state. */
const struct journal_state *journal_store_state(const struct journal_store *s);
const struct journal_db *journal_store_db(const struct journal_store *s);

/* journal_store_mark() returns durable.mark as it is on disk. journal_store_check_mark() checks the log against it, as
 * opening does unless no_check. Errors: -CV_LOG_DAMAGED. */
const struct journal_mark *journal_store_mark(const struct journal_store *s);
int journal_store_check_mark(const struct journal_store *s, struct buf *why);

/* The encoded configuration at index, one of state->confs. Errors: -ENOENT, -ENOMEM, -CV_LOG_DAMAGED. */
int journal_store_conf(const struct journal_store *s, uint64_t index, struct buf *ret);

/* ---- writing: one thread ---- */

/* Add one atomic write to the batch, and copy its payloads. If it truncates, this first syncs the earlier writes and
 * lowers durable.mark. Errors: fatal. */
int journal_store_add(struct journal_store *s, const struct journal_unit *unit);

/* Bytes added since the last sync: the caller bounds its groups by it. */
size_t journal_store_batch_bytes(const struct journal_store *s);

/* Write and sync the batch, and raise durable.mark if it is a second old. An empty batch costs no system call. Errors:
 * fatal. */
[[nodiscard]] int journal_store_sync(struct journal_store *s, uint64_t now_ns);

/* Bring durable.mark up to date while nothing is written. *ret_due_ns: when to call again; UINT64_MAX: not before the
 * next sync. Errors: fatal. */
int journal_store_idle(struct journal_store *s, uint64_t now_ns, uint64_t *ret_due_ns);

/* Delete all entries below `first`, which is at most last + 1. It deletes whole files, so only large steps are worth
 * it. No write may be waiting for a sync. Errors: -EINVAL; fatal. */
int journal_store_compact(struct journal_store *s, uint64_t first);

/* ---- reading: any thread ---- */

struct journal_read {
    struct journal_entry entries[JOURNAL_READ_ENTRIES_MAX]; /* data points into bytes */
    uint32_t count;
    struct buf bytes;
};

/* Read and check the entries from..to: as many as fit in bytes_max, but at least one. *ret is all zero before the first
 * read; free it with journal_read_fini(). Errors: -ENOENT from is not there; -CV_LOG_DAMAGED; -ENOMEM. */
int journal_store_read(const struct journal_store *s, uint64_t from, uint64_t to, size_t bytes_max,
                       struct journal_read *ret);
void journal_read_fini(struct journal_read *r);

/* Get the hash chain of an entry, or of the one before the first. Errors: -ENOENT; -CV_LOG_DAMAGED. */
int journal_store_chain(const struct journal_store *s, uint64_t index, uint64_t *ret);

/* Returns the approximate bytes that the log takes on disk and in memtables. */
uint64_t journal_store_bytes(const struct journal_store *s);
