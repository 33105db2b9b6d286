/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements CURVINE_FILL_TICKETS: one catalog_renew request fills the tickets of many paths, for all processes that
 * share them. A ticket that it does not fill is left to an ordinary lookup, which can wait for a store.
 */
#pragma once

#include "client/api/client_steps.h"

/* A flag beside CURVINE_FILL_TICKETS that binds tickets to ETags, for curvine_urls_fill_tickets(). The request then
 * also fails with the errors of the cluster. */
#define CLIENT_FILL_BY_ETAG 0x01000000

/* Runs a CURVINE_FILL_TICKETS request and ends it. It is posted to the loop as path_call.end_job. */
void client_ticket_fill(struct loop_job *job);
