/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens by a ticket. Such a file has no handle at the master, so its blocks may be deleted: then a read fails. On the loop.
 * A ticket is valid only with the salt that it was made with, which stands for the user and for what they have asked for.
 */
#pragma once

#include <stdbool.h>

#include "client/curvine.h"
#include "client/curvine_reread.h"

/* It is empty unless all content is that of an object in a store. */
struct curvine_ticket client_ticket_of(const struct curvine_file *f, uint64_t salt);

/* NULL: the ticket is not valid. */
struct curvine_file *client_ticket_open(struct curvine *cv, const struct curvine_caller *caller,
                                        const struct curvine_ticket *ticket, uint64_t salt,
                                        struct curvine_attr *ret_attr);

/* After each read: another open, or a renewal, may have brought a newer layout than that of the ticket's version. */
bool client_ticket_holds(const struct curvine_file *f, uint64_t version);
