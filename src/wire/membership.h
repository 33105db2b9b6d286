/* SPDX-License-Identifier: Apache-2.0 */
/* The constants with which daemons and mounts check in with the leader: the interval, the states of a process, and the
 * streams of the cluster's history (cv log). The messages are in wire/messages_membership.def. */
#pragma once

#define SETTINGS_KEY "all" /* the key of the only RECORD_SETTINGS record, so several settings change atomically */
#define CHECK_IN_MS  1000u /* the usual interval; the leader of a large cluster sets a longer one */

#define PROCESS_GATEWAY 6 /* a value of process.role in addition to enum rpc_role, where a gateway counts as a client */

enum process_state {
    PROCESS_PRESENT = 1,
    PROCESS_SILENT = 2, /* the process has stopped checking in, or is a worker that is down */
    /* The process has not checked in: it is older, has just started, or is a mount that died. */
    PROCESS_NO_CHECK_IN = 3,
    PROCESS_OUT = 4, /* a worker that was down for so long that others took its share */
};

/* The cluster's history (cv log). The numbers and words are stored. */
#define HISTORY_FORMAT 1
enum history_stream { HISTORY_SLOW, HISTORY_EVENTS, HISTORY_LOG_LINES, HISTORY_REMOVALS, HISTORY_STREAMS };

#define REMOVAL_REMOVE  "remove"  /* a name was removed, and for a directory also the names below it */
#define REMOVAL_RENAME  "rename"  /* a name was renamed to new_path */
#define REMOVAL_REPLACE "replace" /* another file has replaced the name: the file new_path, if a rename did that */
#define REMOVAL_SEVERAL "several" /* several names somewhere below `path` were removed */
/* The prefix of a placeholder in a path, for an inode whose name the leader has not found. */
#define UNKNOWN_NAME "<inode "
