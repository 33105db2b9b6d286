/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each file calls those below it:
 *
 *      master_history.c   the thread, and the inbox
 *      history_notes.c    removals as the apply thread notes them; the paths of inodes
 *      history_floods.c   keeps one source from pushing out the others
 *      history_pages.c    the records
 *
 * Unless it says otherwise, a function needs master_history.lock, and not the namespace's.
 */
#pragma once

#include "base/bound.h"
#include "base/clock.h"
#include "base/thread.h"
#include "master/history/master_history.h"
#include "master/records/master_records.h"

#define HISTORY_PATH_SIZE 4096 /* of a longer path the end is kept */
#define HISTORY_SOURCES   256
#define NOTE_BUCKETS      4096

/* The newest page of a stream. It is stored again as it grows. */
struct history_page {
    uint64_t number; /* the steady time at which it began */
    struct buf entries;
    uint32_t count;
    bool is_unsaved;
};

/* Whoever adds entries to a stream: a user with a key on a host, or a process that logs. */
struct history_source {
    uint64_t id;
    enum history_stream stream;
    uint64_t rested_ns;           /* from then on it may add a whole burst again */
    struct buf merged;            /* one encoded entry, for those beyond its burst; may be empty */
    uint64_t began_ns, latest_ns; /* of that merging */
};

/* A ring. The apply thread adds under the namespace's write lock, and the holder of master_history.lock takes under its read lock. */
struct history_notes {
    struct removal_note *ring;
    uint64_t first, end, lost;
    uint16_t children[NOTE_BUCKETS]; /* by hash: the notes that lie in a directory */
};

struct master_history {
    struct master_core *core;
    const struct master_options *options;
    struct master_records records;
    struct thread thread;
    struct history_notes notes;
    _Atomic uint32_t changing; /* records that the apply thread has not answered for */

    pthread_mutex_t inbox_lock; /* guards inbox; taken last */
    struct history_inbox {
        struct buf entries;
        uint32_t count;
        uint64_t skipped;
    } inbox[HISTORY_STREAMS];

    pthread_mutex_t lock;  /* guards all below; taken before the namespace's */
    uint64_t led_since_ns; /* pages and sources belong to this leadership */
    uint64_t save_ns, trim_ns;
    struct history_page pages[HISTORY_STREAMS];
    struct history_source sources[HISTORY_SOURCES];
    uint32_t names_budget;     /* for searches in memory, in this turn */
    uint64_t search_rested_ns; /* as rested_ns, for searches on the disk */
    struct meta_request request;
};

/* history_notes.c */
int history_notes_init(struct master_history *h); /* Errors: -ENOMEM */
void history_notes_take(struct master_history *h);
/* Add a slow operation, with texts for its inode, worker and store. */
void history_add_slow(struct master_history *h, struct rec_history_entry e);

/* history_floods.c */
void history_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e);
/* Add the merged entries that are due, or all. */
void history_floods_end(struct master_history *h, bool all);

/* history_pages.c */
void history_pages_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e);
/* Store the pages that have changed, and delete those that are too old or too many. */
void history_pages_save(struct master_history *h);
/* Errors: -ENOMEM. */
int history_pages_read(struct master_history *h, const struct msg_slow_log *m, struct buf *texts,
                       struct msg_slow_log_response *ret);
