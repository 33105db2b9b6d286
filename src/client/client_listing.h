/* SPDX-License-Identifier: Apache-2.0 */
/* The entries of a directory, one by one. While those of one page are taken, the master makes the next. One thread, not the loop. */
#pragma once

#include "client/client_internal.h"

/* It must not move between init and fini. */
struct client_listing {
    struct curvine *cv;
    const struct curvine_caller *caller;
    uint64_t inode;
    struct curvine_request page, coming;
    uint32_t taken; /* entries of page */
    bool asked;     /* coming is in flight */
    struct client_waiter waiter;
    char after[256]; /* the name after which coming begins */
};

void client_listing_init(struct client_listing *l, struct curvine *cv, const struct curvine_caller *caller,
                         uint64_t inode, struct curvine_text after);
void client_listing_fini(struct client_listing *l);

/* Returns 1, or 0 at the end. *ret is valid until the next call. Errors: those of READDIR. */
int client_listing_next(struct client_listing *l, const struct curvine_dirent **ret);
