/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread "ufs" sends the master's requests to the stores (under file systems). It checks a store before it is
 * attached (preflight), and fetches names (master_import.h). File data never passes through it.
 *
 *      check       ufs_open + ufs_check before an attachment is created or changed; a failure comes with a message
 *      attachment  opened at its first use, with the namespace's current parameters. A removed one is closed. One
 *                  with new parameters is reopened, and running requests continue there
 *      failing     the store's last error, kept until a request succeeds again
 *      down        a probe has failed, or the store has not responded for five seconds while a request waited
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "io/loop.h"
#include "ufs/clouds/host_settings.h"
#include "ufs/ufs.h"
#include "wire/message.h"

struct master_ufs;

/* Creates the thread's state. io_backend: enum loop_backend. Errors: -ENOMEM; those of loop_new(). */
int master_ufs_new(uint32_t io_backend, struct master_ufs **ret);
/* Call it after the stop, or if the thread never started; accepts NULL. */
struct master_ufs *master_ufs_free(struct master_ufs *u);
DEFINE_CLEANUP(struct master_ufs *, master_ufs_free)

int master_ufs_start(struct master_ufs *u);

/* master_ufs_refuse() refuses new requests and cancels running preflights. Once no users remain, master_ufs_stop()
 * closes all stores and ends the thread. Call both from another thread. */
void master_ufs_refuse(struct master_ufs *u);
void master_ufs_stop(struct master_ufs *u);

struct loop *master_ufs_loop(struct master_ufs *u);

/* --- preflight: checks a store before an attachment is created or changed --- */
#define SAMPLE_KEYS 7u

struct master_ufs_check {
    /* The results of the check. message has the failure and its remedy, or a remark, or "". */
    int result;
    char message[800];
    bool is_new;               /* input: the check is for a new attachment */
    bool is_shared;            /* input: other programs may write there too, so writes need conditions (--rw) */
    bool takes_host_settings;  /* input: try first with the settings of the leader's environment */
    struct rec_freeze *freeze; /* the freeze to begin, or NULL; the check sets its versions and time */
    uint64_t deadline_ns;      /* for a freeze; 0: a few seconds, so that a mistyped endpoint is reported soon */
    void (*done)(struct master_ufs_check *c); /* on the thread ufs; the caller owns c again, and frees it */
    void *arg;

    /* The following fields are private to the implementation. */
    struct master_ufs *u;
    struct loop_job job;
    struct list link;
    struct ufs *ufs;
    struct ufs_op op;
    char *uri;
    struct ufs_param *params;
    unsigned count;
    bool writes, is_cluster;
    unsigned open_uploads;
    char conditions[64];
    struct host_settings host; /* the leader's settings, which are appended to params */
    int host_result;           /* not 0: the store has refused the leader's settings, and host_message says why */
    char host_message[800];
    struct buf amended;
    struct master_sample {        /* see master_sample.h */
        bool is_ours, is_unknown; /* is_unknown: the store has failed to show a part of the sample */
        void (*done)(struct master_ufs_check *c, int result);
        struct buf keys[SAMPLE_KEYS];
        uint64_t newest_ns, smallest_bytes;
        unsigned directories, next;
    } sample;
    /* The following fields belong to master_versions.c. */
    void (*versions_done)(struct master_ufs_check *c, int result);
    struct loop *versions_loop;
    const char *versions_right; /* the permission that the running request needs */
    uint64_t store_ns;
    struct loop_timer margin;
    struct buf first_key;
    char first_version[UFS_VERSION_SIZE];
};

/* Creates a check of the store at uri. With `writes`, the store must accept writes, and may be empty. The arguments are
 * copied. Errors: -ENOMEM; -EINVAL for a zero byte in a string, or too many parameters. */
int master_ufs_check_new(struct text uri, const struct wire_list *params, bool writes, struct master_ufs_check **ret);
struct master_ufs_check *master_ufs_check_free(struct master_ufs_check *c);

/* Any thread. Starts the check. The thread ufs owns c until it calls done(), which it does even if the store never
 * responds. */
void master_ufs_check(struct master_ufs *u, struct master_ufs_check *c);

/* Adds the settings that the finished check has detected to the parameters, which then borrow from c. */
void master_ufs_check_amend(struct master_ufs_check *c, struct wire_list *params);
/* Adds one parameter to `params`, unless it is present. Returns whether it was added. A failure sets c->result. */
bool master_ufs_check_add(struct master_ufs_check *c, struct wire_list *params, const char *name, const char *value);

/* --- attachments, on the thread ufs --- */

/* Sets the callback that describes an attachment's store, and keeps its strings in texts. Call before the start. The
 * callback returns -ENOENT if the attachment does not exist. */
void master_ufs_set_describe(struct master_ufs *u,
                             int (*describe)(void *arg, uint32_t attachment, struct rec_attachment *ret,
                                             struct buf *texts),
                             void *arg);

/* Returns the attachment's store, and opens it if necessary. The pointer is valid for this loop iteration. Errors:
 * those of describe; -CV_UFS_FAILED if the store cannot be opened, which marks it as failing. */
int master_ufs_of(struct master_ufs *u, uint32_t attachment, struct ufs **ret);
/* Returns whether listings restore attributes from the objects' metadata. Valid after master_ufs_of(). */
bool master_ufs_restores(struct master_ufs *u, uint32_t attachment);

bool master_ufs_is_writable(struct master_ufs *u, uint32_t attachment);

/* Which directories may be listed speculatively, without a client's request. That happens only in buckets. */
enum master_ufs_guess {
    GUESS_NOTHING,
    GUESS_LISTED, /* list speculatively only what was listed before or is next in a walk: each new name costs a HEAD */
    GUESS_ALL,
};
enum master_ufs_guess master_ufs_guess(struct master_ufs *u, uint32_t attachment);
bool master_ufs_is_bucket(struct master_ufs *u, uint32_t attachment); /* false until the store is open */

/* Any thread. Signals that attachments may have been removed or changed. The next use checks that, and cancels the
 * requests of a removed attachment. */
void master_ufs_attachments_changed(struct master_ufs *u);

/* Records a request's outcome: 0, or an error with the operation's message. -ENOENT, -ENOTDIR and cancellation do not
 * count as failures. */
void master_ufs_note(struct master_ufs *u, uint32_t attachment, int result, const char *message);

/* Returns whether the store is down. Only then may requests get expired names. A store that is down gets a test request
 * every 5 s. */
bool master_ufs_is_down(struct master_ufs *u, uint32_t attachment);
/* Reports that a request has waited for the store since since_ns. A store that stays silent gets a test request. */
void master_ufs_awaited(struct master_ufs *u, uint32_t attachment, uint64_t since_ns);
/* Returns whether a test request has found the store up since since_ns. If not, this sends one. */
bool master_ufs_is_up(struct master_ufs *u, uint32_t attachment, uint64_t since_ns);

/* Any thread. Counts a request that gets expired names. */
void master_ufs_count_stale(struct master_ufs *u, uint32_t attachment);

/* Any thread. Counts a lookup that waits for the store because a known name has expired. */
void master_ufs_count_expired(struct master_ufs *u, uint32_t attachment);

/* The directory whose listing took longest within the last hour. */
struct master_ufs_slow {
    uint64_t inode, took_ns, until_ns;
    char directory[256]; /* the directory's path below the attachment */
    /* The lookups of expired names in the latest minute that had many, if that was within the hour; else 0. */
    uint64_t expired;
};
void master_ufs_note_listed(struct master_ufs *u, uint32_t attachment, uint64_t inode, struct text directory,
                            uint64_t took_ns);
/* Any thread. Returns how many requests were served from expired metadata since the store began to fail. */
uint64_t master_ufs_freshness(struct master_ufs *u, uint32_t attachment, struct master_ufs_slow *ret);

/* Any thread. Appends the store's current error to text, if it is failing. Errors: -ENOMEM. */
int master_ufs_failing(struct master_ufs *u, uint32_t attachment, struct buf *text);

/* Records that a listing of this directory left out `count` names. See left_out_set(). */
void master_ufs_note_left_out(struct master_ufs *u, uint32_t attachment, uint64_t inode, struct text directory,
                              uint64_t count, struct text name);

/* Any thread. Puts the attachment's left-out names into the record, with `list` as their storage. Errors: -ENOMEM. */
int master_ufs_left_out(struct master_ufs *u, struct rec_attachment *m, struct buf *list);

struct master_ufs_stats {
    uint64_t requests, failures, retries; /* counts of the requests that this thread has sent to stores */
    uint64_t stale_responses;
    uint32_t open, failing; /* the numbers of open and of failing attachments */
};
void master_ufs_get_stats(struct master_ufs *u, struct master_ufs_stats *ret); /* any thread */
