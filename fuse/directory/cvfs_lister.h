/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the next pages of a long listing while the program works on the last ones. It is ahead by at most one page
 * more than the program has taken so far, so a program that stops early wastes little. Any thread; one request of the
 * directory at a time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cvfs;
struct cvfs_lister;
struct cvfs_request;
struct cvfs_page;

/* Starts to prefetch the pages after the one that r has just got, with r's rights. NULL: no memory. */
struct cvfs_lister *cvfs_lister_new(const struct cvfs_request *r);
struct cvfs_lister *cvfs_lister_free(struct cvfs_lister *l); /* l may be NULL, or have a page in flight */

/* True: the next page is in flight. again(r) runs when it has come, or when its request has failed. */
bool cvfs_lister_waits(struct cvfs_lister *l, struct cvfs_request *r, void (*again)(struct cvfs_request *r));

/* Replaces *ret by the next page. False: there is none that is fresh and was requested with these flags. */
bool cvfs_lister_take(struct cvfs_lister *l, uint32_t flags, struct cvfs_page *ret, bool *ret_end);

/* Call after all listers are freed. Waits until no page is in flight. */
void cvfs_listers_wait(const struct cvfs *fs);
