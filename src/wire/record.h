/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records: a small replicated table for the decisions of administrators. A record has a kind, a key and a value that
 * the table does not interpret. Records are part of the metadata, so they survive restarts, failovers and backups.
 *
 *      wire/messages_record.def       put, delete, get and list, for administrators
 *      cli/rpc/records.h              the same as functions of cv
 *      meta/meta_record.h             reading them inside a master
 *      master/records/master_records.h   changing them inside a master
 *
 * Every change gives the record a new revision: the leader's time in ns since 1970, which never repeats. Each kind has
 * its own limits (bounds meta_records and meta_record_bytes), so that no kind crowds out another.
 */
#pragma once

#define RECORD_KEY_MAX   255 /* the longest key in bytes; a key has at least one */
#define RECORD_VALUE_MAX 65536

/* KIND(name, code). Codes are stored: they are retired, never reused. */
// clang-format off
#define RECORD_KINDS_(KIND) \
    KIND(SETTINGS, 1) KIND(MUTE, 2) KIND(JOB, 3) \
    KIND(PIN, 4) KIND(NODE, 5) KIND(BACKUP, 6) \
    KIND(TRAFFIC, 7) KIND(HISTORY, 8) KIND(CLOCK, 9) KIND(USAGE, 10) KIND(BOOKMARK, 11) \
    KIND(LOST, 12) KIND(REPLICAS, 13) KIND(KEY, 14) \
    KIND(ACCESS, 15)
// clang-format on

enum record_kind {
#define KIND(name, code) RECORD_##name = code,
    RECORD_KINDS_(KIND)
#undef KIND
};
#define RECORD_KINDS_MAX 16 /* all codes of kinds are below this number */

/* Special values of if_revision, which otherwise is the revision that the record must have for a change. */
#define RECORD_ANY    0ull
#define RECORD_ABSENT 1ull
