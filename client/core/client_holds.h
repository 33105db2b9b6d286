/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which files of one worker on this host are open here, and reports the closed ones. A worker that mistook an
 * open file for closed would punch holes into it, and readers would see zeros. But messages of both sides cross,
 * connections break, and responses get lost. So the client numbers its calls of block_open:
 *
 *      block_open order=7  ──►                          the worker notes for each file the newest call that gave it
 *                          ◄──  file 12, a descriptor
 *      ... closed ...
 *      block_release order=9, files 12  ──►             "of what calls up to 9 gave me, 12 is closed"
 *
 * A release's `order` is the highest number up to which every call has ended here. A file that a later call gave still
 * counts as open, however late the release arrives and however often it is sent. When a call ended without a response,
 * the client does not know which file it was given. Then the next release names the files that are open, and the worker
 * takes back all others.
 *
 * This code uses neither loop nor network, so tests can shuffle the messages. It runs on the control loop, but any
 * thread may drop a reference.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/text.h"
#include "wire/message.h"

#define CLIENT_HOLDS_BUCKETS 256

/* A cache file whose descriptor a worker on this host has passed to us. */
struct client_backing {
    _Atomic uint32_t refs; /* the table holds one of the references */
    int fd;                /* the descriptor; -1: closed, and not yet reported to the worker */
    bool reporting;        /* the file is closed, and the release in flight names it */
    bool on_tmpfs;         /* the file is on tmpfs, where touching a hole in a mapping allocates a page of zeros */
    uint64_t file;         /* the file's id at the worker */
    uint64_t order;        /* the number of the newest call that returned this file */
    struct client_holds *holds;
    struct list link;
};

/* A call of block_open in flight. Its caller embeds this. */
struct client_opening {
    struct list link;
    uint64_t order;
    struct client_backing *have; /* an open file that the call names, so the response may come without a descriptor */
};

struct client_holds {
    struct list *files;          /* client_backing by hash of file; NULL until the first file */
    unsigned open_count, closed; /* closed: files whose closing is not reported yet */
    struct list openings;        /* client_opening, by order */
    uint64_t order;              /* the number of the newest call */
    uint64_t lost;               /* the order of the newest call that ended without a response; 0: none is unreported */
    bool reporting;              /* a release is in flight */
    uint64_t reporting_lost;
    struct buf text; /* the file ids in the release in flight */
};

void client_holds_init(struct client_holds *h);
void client_holds_fini(struct client_holds *h); /* closes everything */

/* Registers a call of block_open. have: an open file to name in the call, or NULL. Errors: -ENOMEM. */
int client_opening_begin(struct client_holds *h, struct client_opening *o, struct client_backing *have);
/* Ends a call of block_open that brought no file. lost: no response came, so the worker may have given us a file. */
void client_opening_end(struct client_holds *h, struct client_opening *o, bool lost);
/* Ends a call of block_open whose response names a file. *fd is the descriptor that came with the response, which
 * this function takes, or -1. Returns a reference for
 * client_backing_unref(). NULL: we have no descriptor of the file, and will report it as closed. */
struct client_backing *client_opening_given(struct client_holds *h, struct client_opening *o, uint64_t file, int *fd);

void client_backing_unref(struct client_backing *b); /* any thread */

/* Closes the files that nobody uses. */
void client_holds_sweep(struct client_holds *h);
/* Drops what was still to be reported. Call it when the session has ended, since the worker then takes back all
 * files by itself. */
void client_holds_forget(struct client_holds *h);

/* Makes our calls to this worker count on from `order`, after a restart of the daemon. The previous process may have
 * got descriptors through calls with lower numbers, and those are all closed now. */
static inline void client_holds_inherit(struct client_holds *h, uint64_t order)
{
    h->order = h->lost = order;
}

/* Returns whether a closed file or a lost response has yet to be reported to the worker. */
static inline bool client_holds_unreported(const struct client_holds *h)
{
    return h->closed || h->lost;
}
/* Composes the next block_release. False: there is nothing to report, or not now. ret borrows from h until
 * client_holds_release_done(). */
bool client_holds_next_release(struct client_holds *h, struct msg_block_release *ret);
/* Call it when a block_release has ended. After an error it may never have arrived, so its files are reported again. */
void client_holds_release_done(struct client_holds *h, int error);
