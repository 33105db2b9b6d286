/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a local worker from changing file data that a socket still refers to. After sendfile(), a socket refers to the
 * pages of the worker's file, but a worker punches holes into files to which no client has a reference (a pin). A
 * struct pinned_pages therefore keeps the pins of one response until the client has read it. It belongs to its
 * connection's thread until pinned_pages_end(). Nothing here blocks.
 */
#pragma once

#include "gateway/account.h"

/* The references to workers' files (pins) of responses that have ended, but that the client may not have read yet. Any
 * thread may use the backlog. */
struct pinned_backlog {
    pthread_mutex_t lock;
    struct list list;
};

void pinned_backlog_init(struct pinned_backlog *all);
/* Releases the pins of responses that have been read or have timed out by now_ms. UINT64_MAX releases all. */
void pinned_backlog_collect(struct pinned_backlog *all, uint64_t now_ms);

struct pinned_pages *pinned_pages_new(struct account *a);
/* Takes ownership of `pin`, the reference to the worker's file with the bytes that are sent next, up to position `end`
 * of the response. */
void pinned_pages_add(struct pinned_pages *l, void *pin, uint64_t end);
/* Frees a response's pins, or moves them to the backlog if bytes may be unread. Call this when the client sends its
 * next request, or before the socket is closed. The pins time out when the client has read nothing for idle_ms. */
void pinned_pages_end(struct pinned_pages *l, struct pinned_backlog *all, int socket, bool closing, uint64_t idle_ms);
