/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches the next pages of a long listing while the program works on the last ones. It is at most as many pages ahead as were taken
 * from it, so a program that stops early wastes little. Any thread; one request of the directory at a time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cvfs;
struct cvfs_lister;
struct cvfs_request;
struct cvfs_page;

/* Go on after the page that r has just got, with its rights. NULL: no memory. */
struct cvfs_lister *cvfs_lister_new(const struct cvfs_request *r);
struct cvfs_lister *cvfs_lister_free(struct cvfs_lister *l); /* NULL is fine; so is a page on its way */

/* True: the next page is on its way. again(r) runs when it is here, or when its request has failed. */
bool cvfs_lister_waits(struct cvfs_lister *l, struct cvfs_request *r, void (*again)(struct cvfs_request *r));

/* Replace *ret by the next page. False: there is none that is fresh and was asked for with these flags. */
bool cvfs_lister_take(struct cvfs_lister *l, uint32_t flags, struct cvfs_page *ret, bool *ret_end);

/* After all are freed: until no page is on its way. */
void cvfs_listers_wait(const struct cvfs *fs);
