/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The states and flags of a freeze, which fixes a read-only attachment at one snapshot of its store
 * (docs/guides/training.md). They are stored: retired, never reused.
 *
 *      THAWED ──► LISTING ──► CLOSED ──► FROZEN ──► THAWED
 *                    ^──────────┘ the second listing differed
 *
 * The rows of a read-only attachment are its snapshot, because every fetch checks the identity that a row has. `cv
 * freeze` imports all names while the attachment is LISTING. From CLOSED on, no import changes a row. So a second
 * listing that finds no difference proves that the rows are whole, and that the store had them all at one time. The
 * command gives up after three such rounds.
 *
 * A freeze with a history must have all versions that are older than its command. Its time comes from the store's
 * header Date, but another clock may date the versions. So a version that seems too new may be an old one. `cv freeze`
 * says so whenever the set leaves one out.
 */
#pragma once

#include <stdint.h>

enum freeze_state { FREEZE_THAWED, FREEZE_LISTING, FREEZE_CLOSED, FREEZE_FROZEN };

static inline const char *freeze_state_name(uint8_t state)
{
    return state == FREEZE_THAWED ? "thawed" : state == FREEZE_FROZEN ? "frozen" : "freezing";
}

enum freeze_versions {
    FREEZE_NO_VERSIONS,
    FREEZE_VERSIONS, /* files have the ids of their versions */
    FREEZE_HISTORY,  /* files have version ids, and listings show the bucket as of one time */
};

/* Sent with the change to FROZEN if some file has no version id; never stored. The attachment is then frozen as
 * FREEZE_NO_VERSIONS, but the other files keep their version ids. */
#define FREEZE_VERSIONS_LACKING 3
/* attr.flags, in a listing with ETags: the attachment is frozen at specific object versions, but this file has no
 * version id. */
#define ATTR_LACKS_VERSION 0x01000000u

#define FREEZE_DIGEST_BYTES 32

/* A store reports its time in whole seconds. So an attachment may be frozen as of the end of the current second, and cv
 * freeze waits this long for that moment to pass before it lists the bucket. */
#define FREEZE_WAIT_S 1

/* op_head.flags of attachment_list: the caller knows about frozen attachments. Programs of 0.4 do not, and would serve
 * a store's URLs from the frozen state. So without this flag, such an attachment's URI gets a scheme that no URL
 * matches. */
#define OP_KNOWS_FROZEN      (1u << 24)
#define FROZEN_SCHEME_PREFIX "frozen+"
