/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the cluster's history. Each file calls those below it:
 *
 *      master_history.c   the thread, and the queue of new entries
 *      history_notes.c    the applier's notes of removals; the paths of inodes
 *      history_floods.c   the rate limit of each source
 *      history_pages.c    the stored pages
 *
 * Unless noted otherwise, a function needs master_history.lock, and not the namespace's.
 */
#pragma once

#include "base/bound.h"
#include "base/clock.h"
#include "base/thread.h"
#include "master/history/master_history.h"
#include "master/records/master_records.h"

#define HISTORY_PATH_SIZE 4096 /* a longer path is truncated at its beginning */
#define HISTORY_SOURCES   256
#define NOTE_BUCKETS      4096

/* The newest page of a stream. It is stored again as it grows. */
struct history_page {
    uint64_t number; /* the steady time at which the page began */
    struct buf entries;
    uint32_t count;
    bool is_unsaved;
};

/* A source of a stream's entries: a user with a key on a host, or a process that logs. */
struct history_source {
    uint64_t id;
    enum history_stream stream;
    uint64_t rested_ns;           /* when the source's rate limit is fully replenished */
    struct buf merged;            /* one encoded entry that sums up the entries beyond the rate limit; may be empty */
    uint64_t began_ns, latest_ns; /* the times of the first and the last merged entry */
};

/* A ring of removals that await their history entry. The applier adds notes under the namespace's write lock. The
 * holder of master_history.lock takes them under the namespace's read lock. */
struct history_notes {
    struct removal_note *ring;
    uint64_t first, end, lost;
    uint16_t children[NOTE_BUCKETS]; /* counts the pending removals in each directory, by the directory's hash */
};

struct master_history {
    struct master_core *core;
    const struct master_options *options;
    struct master_records records;
    struct thread thread;
    struct history_notes notes;
    _Atomic uint32_t changing; /* changes of records that the applier has not finished */

    pthread_mutex_t inbox_lock; /* guards inbox; taken last */
    struct history_inbox {
        struct buf entries;
        uint32_t count;
        uint64_t skipped;
    } inbox[HISTORY_STREAMS];

    pthread_mutex_t lock;  /* guards all fields below; taken before the namespace's lock */
    uint64_t led_since_ns; /* the start of the leadership to which the pages and sources belong */
    uint64_t save_ns, trim_ns;
    struct history_page pages[HISTORY_STREAMS];
    struct history_source sources[HISTORY_SOURCES];
    uint32_t names_budget;     /* names that path searches in memory may still compare in this iteration */
    uint64_t search_rested_ns; /* until when path searches on the disk have used up their time allowance */
    struct meta_request request;
};

/* history_notes.c */
int history_notes_init(struct master_history *h); /* Errors: -ENOMEM */
void history_notes_take(struct master_history *h);
/* Adds a slow operation, with its inode, worker and store resolved to strings. */
void history_add_slow(struct master_history *h, struct rec_history_entry e);

/* history_floods.c */
void history_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e);
/* Stores the entries that sum up rate-limited sources: those that are due, or with `all` every one. */
void history_floods_end(struct master_history *h, bool all);

/* history_pages.c */
void history_pages_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e);
/* Stores the changed pages, and deletes those that are too old or too many. */
void history_pages_save(struct master_history *h);
/* Reads entries from the stored pages. Errors: -ENOMEM. */
int history_pages_read(struct master_history *h, const struct msg_slow_log *m, struct buf *texts,
                       struct msg_slow_log_response *ret);
