/* SPDX-License-Identifier: Apache-2.0 */
/*
 * After sendfile a socket refers to the pages of the worker's file, and a worker punches holes into files that nobody holds. A loan has
 * the pins of one answer until the client has read it. It belongs to its connection's thread until it ends. Nothing here waits.
 */
#pragma once

#include "gateway/account.h"

/* Loans that have ended and may be unread. Any thread. */
struct pinned_backlog {
    pthread_mutex_t lock;
    struct list list;
};

void pinned_backlog_init(struct pinned_backlog *all);
/* Free those that are read or due by now_ms; with UINT64_MAX all. */
void pinned_backlog_collect(struct pinned_backlog *all, uint64_t now_ms);

struct pinned_pages *pinned_pages_new(struct account *a);
/* Takes the pin of what is sent next, up to this position of the response. */
void pinned_pages_add(struct pinned_pages *l, void *pin, uint64_t end);
/* The client asks again, or the socket is about to be closed. It is due when the client has taken nothing for idle_ms. */
void pinned_pages_end(struct pinned_pages *l, struct pinned_backlog *all, int socket, bool closing, uint64_t idle_ms);
