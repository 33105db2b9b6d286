/* SPDX-License-Identifier: Apache-2.0 */
/* The requests with which a worker gets permission to *sweep*: to check with the leader which of its blocks are still
 * needed. Each blocks_check covers one page of blocks. Heartbeats request and grant the pages. */
#pragma once

#define SWEEP_PAGE_BLOCKS 512

enum sweep_request {
    SWEEP_NONE = 0,
    SWEEP_ROUTINE = 1,  /* the worker requests to check one page of its blocks */
    SWEEP_CATCH_UP = 2, /* the worker requests many pages, because it has missed removals */
    SWEEP_WRITTEN = 3,  /* the worker requests many pages of written blocks, since eviction cannot free their space */
};
