/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread "ufs" asks the under file systems: before an attachment is made (preflight), and for names (master_import.h).
 * Data of files never passes through it.
 *
 *      check       ufs_open + ufs_check before an attachment is made or changed: a refusal comes back in words
 *      attachment  opened at the first use, as the namespace describes it then. One that was removed is closed; one with new
 *                  parameters is opened again, and running requests continue there
 *      failing     the last refusal of an attachment's under file system, until something works again
 *      down        a probe has failed, or the store has not responded for five seconds while somebody waited
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "io/loop.h"
#include "ufs/clouds/host_settings.h"
#include "ufs/ufs.h"
#include "wire/message.h"

struct master_ufs; /* opaque */

/* io_backend: enum loop_backend. Errors: -ENOMEM; those of loop_new(). */
int master_ufs_new(uint32_t io_backend, struct master_ufs **ret);
struct master_ufs *master_ufs_free(struct master_ufs *u); /* after stop, or when it never ran. NULL is fine */
DEFINE_CLEANUP(struct master_ufs *, master_ufs_free)

int master_ufs_start(struct master_ufs *u);

/* Not on its thread: refuse what comes and cancel preflights that run. Then, when nobody asks any more: close everything,
 * end the thread. */
void master_ufs_refuse(struct master_ufs *u);
void master_ufs_stop(struct master_ufs *u);

struct loop *master_ufs_loop(struct master_ufs *u);

/* --- preflight --- */
struct master_ufs_check {
    /* Results; message: what failed, and what to do; or a remark, or "". */
    int result;
    char message[800];
    bool is_new;                              /* input: nothing is attached yet */
    bool takes_host_settings;                 /* input: try first with the settings of the leader's environment */
    struct rec_freeze *freeze;                /* that is to begin, or NULL: the check sets its versions and its time */
    uint64_t deadline_ns;                     /* of a freeze; 0: a mistyped endpoint shall be reported within seconds */
    void (*done)(struct master_ufs_check *c); /* on the thread ufs; c is the caller's again, free with _free */
    void *arg;

    /* Private. */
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
    struct host_settings host; /* follow params */
    int host_result;           /* not 0: the store has refused these settings, with host_message */
    char host_message[800];
    struct buf amended;
    /* master_versions.c */
    void (*versions_done)(struct master_ufs_check *c, int result);
    struct loop *versions_loop;
    const char *versions_right; /* that the running request needs */
    uint64_t store_ns;
    struct loop_timer margin;
    struct buf first_key;
    char first_version[UFS_VERSION_SIZE];
};

/* writes: the store must take writes, and may be empty. Copies what it needs. Errors: -ENOMEM; -EINVAL a text with a zero byte in it, too many parameters. */
int master_ufs_check_new(struct text uri, const struct wire_list *params, bool writes, struct master_ufs_check **ret);
struct master_ufs_check *master_ufs_check_free(struct master_ufs_check *c);

/* Any thread: give it away until done(), which comes also when nobody answers. */
void master_ufs_check(struct master_ufs *u, struct master_ufs_check *c);

/* Afterwards: add what the check found out to the parameters, which then borrow from c. */
void master_ufs_check_amend(struct master_ufs_check *c, struct wire_list *params);
/* Add one parameter in that way, unless it is there. Returns whether it was added. A failure sets c->result. */
bool master_ufs_check_add(struct master_ufs_check *c, struct wire_list *params, const char *name, const char *value);

/* --- attachments, on the thread ufs --- */

/* Set before start: what to open for this attachment; texts go into texts. Errors: -ENOENT no such attachment (any more). */
void master_ufs_set_describe(struct master_ufs *u,
                             int (*describe)(void *arg, uint32_t attachment, struct rec_attachment *ret,
                                             struct buf *texts),
                             void *arg);

/* Its under file system, opened if it is not; to be used in this turn. Errors: of describe; -CV_UFS_FAILED it
 * cannot be opened (noted as failing). */
int master_ufs_of(struct master_ufs *u, uint32_t attachment, struct ufs **ret);
/* After that: do its listings take attributes from the metadata of objects? */
bool master_ufs_restores(struct master_ufs *u, uint32_t attachment);

bool master_ufs_is_writable(struct master_ufs *u, uint32_t attachment);

/* Which listings may run though nobody has asked for them. Only buckets have any. */
enum master_ufs_guess {
    GUESS_NOTHING,
    GUESS_LISTED, /* of directories that were listed before, or are next in a walk: each new name costs a HEAD */
    GUESS_ALL,
};
enum master_ufs_guess master_ufs_guess(struct master_ufs *u, uint32_t attachment);
bool master_ufs_is_bucket(struct master_ufs *u, uint32_t attachment); /* false until it is open */

/* Any thread: an attachment may be gone, or have other parameters: that is looked at at the next use. What runs on one that is gone is
 * cancelled. */
void master_ufs_attachments_changed(struct master_ufs *u);

/* How it went: result < 0 with the message of the operation, or 0: it works. -ENOENT, -ENOTDIR and cancellation are no failure. */
void master_ufs_note(struct master_ufs *u, uint32_t attachment, int result, const char *message);

/* Only then may requests get names that are too old. It is probed every 5 s meanwhile. */
bool master_ufs_is_down(struct master_ufs *u, uint32_t attachment);
/* Somebody has waited for the store since then. If it stays silent, it is probed. */
void master_ufs_awaited(struct master_ufs *u, uint32_t attachment, uint64_t since_ns);
/* Has a probe found it up since then? If not, one runs now. */
bool master_ufs_is_up(struct master_ufs *u, uint32_t attachment, uint64_t since_ns);

/* Any thread: a request gets names that are too old. */
void master_ufs_count_stale(struct master_ufs *u, uint32_t attachment);

/* Any thread: a look-up waits for the store, because a known name has expired. */
void master_ufs_count_expired(struct master_ufs *u, uint32_t attachment);

/* The directory whose listing took longest within the last hour. */
struct master_ufs_slow {
    uint64_t inode, took_ns, until_ns;
    char directory[256]; /* its path below the attachment */
    uint64_t expired;    /* look-ups of expired names, in the last minute of this hour that had many; 0: none had */
};
void master_ufs_note_listed(struct master_ufs *u, uint32_t attachment, uint64_t inode, struct text directory,
                            uint64_t took_ns);
/* Any thread. Returns how many requests got old names since the store began to fail. */
uint64_t master_ufs_freshness(struct master_ufs *u, uint32_t attachment, struct master_ufs_slow *ret);

/* Any thread: why it does not answer now, appended; nothing when it does. Errors: -ENOMEM. */
int master_ufs_failing(struct master_ufs *u, uint32_t attachment, struct buf *text);

/* A listing of this directory (its path below the attachment) has left out so many names; one of them. */
void master_ufs_note_left_out(struct master_ufs *u, uint32_t attachment, uint64_t inode, struct text directory,
                              uint64_t count, struct text name);

/* Any thread: what the attachment leaves out, into the record; the list itself is appended to list. Errors: -ENOMEM. */
int master_ufs_left_out(struct master_ufs *u, struct rec_attachment *m, struct buf *list);

struct master_ufs_stats {
    uint64_t requests, failures, retries; /* sent to stores by this thread */
    uint64_t stale_responses;
    uint32_t open, failing; /* attachments */
};
void master_ufs_get_stats(struct master_ufs *u, struct master_ufs_stats *ret); /* any thread */
