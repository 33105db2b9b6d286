/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv freeze makes an attached data set (a "set") immutable, and cv thaw undoes that. See wire/freeze.h and
 * docs/guides/training.md. Each file calls those below it:
 *
 *      cmd_freeze.c        arguments, attaching, and the output
 *      freeze_steps.c      leads an attachment through the states of a freeze       freeze_check.c   --check
 *      freeze_compare.c    has the master list all directories                      freeze_digest.c  the set's digest
 *      freeze_set.c        the attachment, as the leader has it
 */
#pragma once

#include <limits.h>

#include "cli/progress/progress.h"
#include "cli/rpc/connect.h"
#include "wire/freeze.h"

#define FREEZE_DIGEST_SIZE (2 * FREEZE_DIGEST_BYTES + 1)

struct freeze_set {
    struct cli *cli;
    struct curvine *cv;
    char path[PATH_MAX];              /* the data set's path in the namespace, such as "/data" */
    struct wire_list attachments;     /* all attachments. This field and the next borrow from `list` */
    struct rec_attachment attachment; /* the attachment at `path` */
    struct buf list;
    char reason[800]; /* the leader's reason in its last response to freeze_set_step() */
};
void freeze_set_fini(struct freeze_set *s);

/* Fetches the attachment from the leader. Errors: -ENOENT if nothing is attached at its path; those of the query. */
int freeze_set_read(struct freeze_set *s);
/* Requests that the freeze moves to another state. Errors: see MSG attachment_update. */
int freeze_set_step(struct freeze_set *s, const struct rec_freeze *to);
void freeze_set_detach(struct freeze_set *s); /* also prints the outcome */
/* Reports a failure of the store or the cluster. Returns an exit status. */
int freeze_set_fail(struct freeze_set *s, int r, const char *what, const char *path);

struct freeze_comparison {
    bool takes;                /* import the differences, rather than only report them */
    struct progress *progress; /* counts the files: as remaining work with `takes`, otherwise as finished work */
    /* Called for each difference whose name the master reports, on any thread. It may be NULL. */
    void (*each)(struct freeze_comparison *c, const struct rec_store_change *change, const char *path);
    /* The results of the comparison. */
    uint64_t differences, left_out;
    uint64_t unnamed_losses; /* changed or deleted files that were counted, but not reported by name */
    /* If the freeze lists the store's history of object versions: the time of the newest write or deletion that those
     * listings have seen, by the store's clock. */
    uint64_t newest_ns;
    char where[PATH_MAX]; /* the path of the error, or of one difference */
};
int freeze_compare(struct freeze_set *s, struct freeze_comparison *c);

struct freeze_digest {
    uint64_t files, bytes;
    uint64_t without_version; /* files without a version id, if the freeze has versions */
    uint8_t sum[FREEZE_DIGEST_BYTES];
    char where[PATH_MAX]; /* the path at which an error occurred */
};
/* Computes the digest of the data set. Errors: -EAGAIN if a directory lacks names; -ENODATA if a file has no ETag;
 * those of listing. */
int freeze_digest(struct freeze_set *s, struct freeze_digest *ret);
const char *freeze_digest_format(const void *sum, char out[FREEZE_DIGEST_SIZE]);

/* The options of a freeze. The two functions below report failures, and return an exit status. */
struct freeze_wish {
    bool no_versions;
    uint64_t as_of_ns;  /* the time whose state is frozen; 0: now */
    const char *digest; /* the digest that the set must have; NULL: any */
    bool detaches;      /* detach the store after a failure */
};
/* Freezes the data set. Afterwards s->attachment is the frozen attachment. s->reason may say why the freeze cannot use
 * the store's object versions. */
int freeze_steps(struct freeze_set *s, const struct freeze_wish *wish);
int freeze_check(struct freeze_set *s);
