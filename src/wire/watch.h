/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watches let a client know that the files of many directories are unchanged, under one lease for their attachment.
 *
 * A walk to a file starts a watch on its directory, and on the names and permissions that lead there. If any of that changes before
 * the watch ends, the attachment gets a new state, and the holders of the lease get a notice. So a watch is valid for each client that
 * has the lease and finds the same state, also if another client has started it. No state comes twice, not even under another leader.
 */
#pragma once

#include "base/bytes.h"

/* op_head.flags: the answer has no ordinary lease. That of a walk to a store's file has a watch as its target. Older masters ignore it. */
#define OP_WATCH (1u << 22)

struct wire_watch {
    uint64_t directory_state;  /* changes with any name or file in it, also after the watch has ended */
    uint64_t attachment_state; /* 0: the session got no lease */
    uint64_t now_ns, until_ns; /* by the leader's clock */
};

#define WIRE_WATCH_SIZE 32

static inline void wire_watch_encode(const struct wire_watch *w, uint8_t out[WIRE_WATCH_SIZE])
{
    put_le64(out, w->directory_state);
    put_le64(out + 8, w->attachment_state);
    put_le64(out + 16, w->now_ns);
    put_le64(out + 24, w->until_ns);
}

static inline struct wire_watch wire_watch_decode(const char *p, uint32_t n)
{
    if (n < WIRE_WATCH_SIZE)
        return (struct wire_watch){0};
    return (struct wire_watch){get_le64(p), get_le64(p + 8), get_le64(p + 16), get_le64(p + 24)};
}
