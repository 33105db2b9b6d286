/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CURVINE_FILL_TICKETS: one catalog_renew resolves the paths of many samples, for all processes that share their tickets.
 * What it does not fill is left to walks, which can wait for a store. An older leader renews only the directories.
 */
#pragma once

#include "client/api/client_steps.h"

/* The job of p->end_job, on the loop. It ends the call. */
void client_ticket_fill(struct loop_job *job);
