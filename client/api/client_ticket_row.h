/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renews the tickets of a row of directories (CURVINE_IN_ROW) with one request, for all processes that share them.
 * A handle has one such request at a time. What it does not renew is left to walks, which can wait for a store.
 * On the loop.
 */
#pragma once

#include "client/api/client_steps.h"
#include "client/api/client_ticket.h"

/* A GET has this verdict. True: it waits for a renewal, and then runs p->end_job again. */
bool client_ticket_row_takes(struct path_call *p, enum ticket_verdict verdict);
/* Any thread: it was read by valid tickets that are not near their end. */
void client_ticket_row_hit(struct path_call *p);
