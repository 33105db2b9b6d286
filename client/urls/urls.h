/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the private state of a handle that reads cached objects by their store's URLs (curvine_urls.h).
 *
 *      urls_object.c   finds the file of an object, and reads it
 *      urls.c          the handle, and its thread: it connects, fetches the attachments, and finds the end of an outage
 *      urls_saved.c    the attachments, for processes that start during an outage
 */
#pragma once

#include <stdatomic.h>

#include "base/thread.h"
#include "client/cache/client_listen.h"
#include "client/curvine_urls.h"
#include "wire/message.h"

/* How far a list of attachments can be trusted. */
enum urls_knowledge {
    URLS_NOTHING,
    URLS_EARLIER, /* the list was saved by a process that has ended, so it only says where not to use the store */
    URLS_ALL,     /* the list is from the cluster, or from a process that still runs */
};

struct urls_saved {
    char *path; /* the file with the saved list; may be NULL */
    int fd;
};

/* Reads the saved list, which is the body of an attachment_list_response. Returns how far it can be trusted. */
enum urls_knowledge urls_saved_init(struct urls_saved *s, const struct curvine_options *options, struct buf *ret);
void urls_saved_update(struct urls_saved *s, const struct buf *body);
void urls_saved_fini(struct urls_saved *s);

struct curvine_urls {
    struct curvine_options options; /* the handle's options, with copies of their texts */
    const char *fallback_urls;      /* a copy of the argument of curvine_urls_open(); may be NULL */
    struct urls_saved saved;        /* guarded by `refreshing` */
    pid_t pid;
    uint64_t opened_ns;
    struct thread watcher;
    struct curvine *_Atomic cv; /* NULL until the handle has connected once */
    _Atomic int trouble;        /* the error for which the cluster is bypassed now; 0: none */
    _Atomic uint64_t fallbacks, mismatches;
    _Atomic uint64_t *matches; /* a cache of hashes of files and object identities that are known to match */
    size_t match_count;

    /* Receives the NOTICE_ALL that a new attachment in mode fs sends. That attachment waits until we have fetched
     * the list again. */
    struct client_listener listener;
    _Atomic uint64_t notices; /* the notices so far. listener.finished has the count at which the list was requested */
    pthread_mutex_t refreshing;

    pthread_mutex_t lock; /* guards the fields below */
    pthread_cond_t changed;
    bool tried; /* the first attempt to connect has ended */
    enum urls_knowledge knowledge;
    struct buf body; /* the response from which `list` borrows */
    struct msg_attachment_list_response list;
    /* The read that failed in the outage. The outage ends when this read works, or, without a path, when the master
     * responds. */
    struct urls_read {
        char path[sizeof(((struct curvine_place *)0)->path)];
        uint64_t offset;
    } failed;
    unsigned releasing; /* files that are being closed */
};

bool urls_is_outage(int error);
/* Returns whether the cluster refuses the caller. Neither waiting nor reading from the store is then right. */
bool urls_is_refusal(int error);

/* Notes that the cluster has not responded. path may be "". */
void urls_note_outage(struct curvine_urls *u, int error, const char *path, uint64_t offset);
