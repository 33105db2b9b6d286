/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CURVINE_FILL_TICKETS: one catalog_renew resolves the paths of many samples, for all processes that share their
 * tickets. Tickets that it does not fill are left to walks, which can wait for a store. An older leader renews only the
 * directories.
 */
#pragma once

#include "client/api/client_steps.h"

/* A flag beside CURVINE_FILL_TICKETS that binds tickets to ETags, for curvine_urls_fill_tickets(). The request then
 * also fails with the errors of the cluster. */
#define CLIENT_FILL_BY_ETAG 0x01000000

/* The job of p->end_job, on the loop. It ends the call. */
void client_ticket_fill(struct loop_job *job);
