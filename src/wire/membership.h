/* SPDX-License-Identifier: Apache-2.0 */
/* Constants of wire/messages_membership.def. */
#pragma once

#define SETTINGS_KEY "all" /* of the only record of the kind RECORD_SETTINGS, so several settings change atomically */
#define CHECK_IN_MS  1000u /* the usual interval; the leader of a large cluster sets a longer one */

#define PROCESS_GATEWAY 6 /* process.role, beside enum rpc_role: on a connection a gateway is a client */

enum process_state {
    PROCESS_PRESENT = 1,
    PROCESS_SILENT = 2, /* it has stopped checking in, or is a worker that is down */
    PROCESS_NO_CHECK_IN =
        3,           /* it has not checked in: it has an older version, has just started, or is a mount that died */
    PROCESS_OUT = 4, /* a worker that was down for so long that others took its share */
};

/* The cluster's history (cv log). The numbers and words are stored. */
#define HISTORY_FORMAT 1
enum history_stream { HISTORY_SLOW, HISTORY_EVENTS, HISTORY_LOG_LINES, HISTORY_REMOVALS, HISTORY_STREAMS };

#define REMOVAL_REMOVE  "remove"  /* of a directory: also the names that were below it */
#define REMOVAL_RENAME  "rename"  /* to new_path */
#define REMOVAL_REPLACE "replace" /* by another file. With new_path: that one, by a rename */
#define REMOVAL_SEVERAL "several" /* names somewhere below path */
#define UNKNOWN_NAME    "<inode " /* begins a name in a path that the leader has not found */
