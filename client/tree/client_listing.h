/* SPDX-License-Identifier: Apache-2.0 */
/* Lets our programs iterate over the entries of a directory, in the order of their names. One thread uses a listing,
 * and not the control loop. */
#pragma once

#include "client/curvine.h"

#define CLIENT_NAME_SIZE 256

/* A listing in progress. Set the first fields and zero the rest. */
struct client_listing {
    struct curvine *cv;
    const struct curvine_caller *caller;
    uint64_t inode;
    /* Entries to request at a time, for a caller that may need no more. 0: the master chooses, and the next page is
     * requested while one is read. */
    uint32_t page_max;
    uint32_t flags;              /* READDIR flags that are sent in addition to CURVINE_LIST_ATTRS */
    char name[CLIENT_NAME_SIZE]; /* the name of the current entry; at first, the name to begin after */

    /* The current entry, valid until the next call. tag: empty without CURVINE_LIST_TAGS. */
    const struct curvine_dirent *entry;
    const struct curvine_attr *attr;
    const char *tag;
    struct listing_pages *pages;
};

/* Advances to the next entry. Returns 1, or 0 at the end. Errors: those of READDIR. */
int client_listing_next(struct client_listing *l);
/* Requests the first page now, with at most `max` entries. The struct may be moved afterwards. */
void client_listing_begin(struct client_listing *l, uint32_t max);
/* Returns how many entries after l->entry have already arrived in the same page. */
uint32_t client_listing_at_hand(const struct client_listing *l);
void client_listing_fini(struct client_listing *l);
