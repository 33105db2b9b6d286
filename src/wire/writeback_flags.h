/* SPDX-License-Identifier: Apache-2.0 */
/* The flags, outcomes and commands of write-back, which uploads changes to a store. Clients, the leader and workers
 * share them (messages_writeback.def), and rows store them. They are retired, never reused. */
#pragma once

#include <stdint.h>

#define WRITEBACK_LARGE_BYTES (4u << 20) /* later renames and removals wait for the upload of a file of this size */
/* The prefix of temporary objects that have not got their final key yet. */
#define WRITEBACK_STAGING ".curvine-staging-"
/* The prefix of the temporary name under which a checkpoint is uploaded before it replaces another. */
#define WRITEBACK_TEMP_PREFIX ".curvine-new-"
/* The program name of the session in which a worker reads the files that it uploads. */
#define WRITEBACK_PROGRAM "cv-worker sync"
/* The prefix of the id of an upload that began while the file grew, so its parts may differ from the file. */
#define WRITEBACK_EARLY_ID "early:"

enum writeback_step { WRITEBACK_UPLOAD = 1, WRITEBACK_COPY, WRITEBACK_DELETE };

enum writeback_task_flag {
    WRITEBACK_AGAIN = 1, /* an earlier attempt may have succeeded: check for the tag first */
    WRITEBACK_CHECK = 2, /* the task is no longer wanted: only check whether it has happened, and abort the upload */
    WRITEBACK_OVERWRITE = 4, /* replace whatever the key holds */
    WRITEBACK_INLINE = 8,
    /* The file is still being written. The worker uploads only whole parts, leaves the multipart upload open, and
     * reports WRITEBACK_FAILED. */
    WRITEBACK_EARLY = 1 << 16,
    WRITEBACK_IF_MISSING = 16, /* if the key already has the expected object, the task counts as done */
    WRITEBACK_MAY_MOVE = 32, /* the previous object has the content, and its key is not needed: a store may rename it */
    WRITEBACK_HELD = 64, /* writers of the file wait until the worker has copied the blocks that they want to change */
    /* With --rw: the file moves because its directory is renamed, and must replace no object. */
    WRITEBACK_CARRIED = 128,
    /* The file is too large for the cache, so a new temporary object is uploaded in segments (ufs/ufs_segments.h). */
    WRITEBACK_SEGMENTS = 1 << 20,
    WRITEBACK_REPLACES = 1 << 21,  /* the directory at the key is one that a user has removed or renamed */
    WRITEBACK_ONLY_GREW = 1 << 22, /* no byte of the file has changed since the step began, but some may be new */
};

/* The attributes that users have set. */
enum writeback_change {
    WRITEBACK_SET_MODE = 1,
    WRITEBACK_SET_UID = 2,
    WRITEBACK_SET_GID = 4,
    WRITEBACK_SET_TIME = 8,
    WRITEBACK_SET_XATTR = 16,
    WRITEBACK_REMOVED_XATTR = 32,
    WRITEBACK_SET_ALL = 31,
};

enum writeback_outcome {
    WRITEBACK_RUNNING = 1, /* the task still runs, and renews its lease */
    WRITEBACK_READ, /* the worker queries whether the file has changed since it was read; the lease is not renewed */
    WRITEBACK_DONE,
    WRITEBACK_NOT_DONE, /* no attempt has changed the key, and no upload is open */
    WRITEBACK_FAILED,   /* the change of the store may have happened */
    WRITEBACK_IN_DOUBT, /* the change of the store may have happened, or may still happen */
};

enum writeback_wait_flag {
    WRITEBACK_HURRY = 1,   /* with the first request: save the file now, even if it is open or blocked */
    WRITEBACK_PATIENT = 2, /* the caller has a deadline, and prefers waiting to a transient error */
    WRITEBACK_REPORTS = 4, /* the caller passes the error of this wait on to a program */
};

enum writeback_requester {
    REQUESTER_WAITS,   /* a writer that needs cache space waits only for the uploads of other files */
    REQUESTER_WILLING, /* an upload of the writer's own file would free space for it */
    /* The cache is full, and the writer's own open file may be uploaded now to free space. The writer has committed all
     * its writes, and needs a new grant from the leader to write more. */
    REQUESTER_IDLE,
    REQUESTER_MOVES, /* like REQUESTER_IDLE, but the writer waits for its block to move to another worker */
};

enum writeback_outlook {
    OUTLOOK_NONE, /* no attachment writes back */
    /* No further upload will free space, but workers may not yet know of the uploads that have just ended. */
    OUTLOOK_PAST,
    OUTLOOK_OTHERS,    /* uploads of other files will free space */
    OUTLOOK_THIS_FILE, /* the upload of this file will free space */
    OUTLOOK_SPILLED,   /* the upload of this file has freed space */
    OUTLOOK_MOVE,      /* the block that a full worker has refused can move to another worker */
    OUTLOOK_MOVED,
};

enum writeback_pause { WRITEBACK_PAUSED = 1, WRITEBACK_RESTORED };

enum writeback_command {
    WRITEBACK_PAUSE = 1,
    WRITEBACK_RESUME,
    WRITEBACK_SAVE_OPEN, /* upload the files that are open for writing, as they are now. inode: only that one */
    WRITEBACK_RETRY,     /* retry the upload of `inode` */
    /* Retry `inode`, and replace another program's object, or upload although a write has failed. */
    WRITEBACK_RETRY_OVERWRITE,
    WRITEBACK_FLUSH, /* somebody waits for all finalized files, so delay none of them */
    /* Like WRITEBACK_FLUSH, but for one path: files elsewhere that are appended to like logs keep their upload delay.
     * inode: such a file at that path, or 0. */
    WRITEBACK_FLUSH_PART,
};

enum orphan_keys_command {
    ORPHAN_KEYS_LIST = 1,
    ORPHAN_KEYS_CHECK,  /* only check the keys, without a request to the store */
    ORPHAN_KEYS_DELETE, /* delete each key, but only while it has its listed identity */
};
#define ORPHAN_KEYS_PER_PAGE   500u
#define ORPHAN_KEYS_PER_DELETE 32u /* the most keys in one ORPHAN_KEYS_DELETE */

enum writeback_state { WRITEBACK_WAITING = 1, WRITEBACK_OPEN, WRITEBACK_ACTIVE, WRITEBACK_BLOCKED };

static inline const char *writeback_state_name(uint8_t state)
{
    static const char *const names[] = {"?", "waiting", "open", "running", "blocked"};
    return names[state <= WRITEBACK_BLOCKED ? state : 0];
}

/* The reason why an entry waits. Only a ledger reports one. */
enum writeback_reason {
    REASON_QUEUED = 1,
    REASON_DELAY,
    REASON_ENTRY,
    REASON_QUIET,
    REASON_WRITER,
    REASON_KEY,
    REASON_BLOCKED_KEY,
    REASON_CLASH,
    REASON_FENCE,
    REASON_RENAME, /* the entry is the rename of a directory, and covers all keys below it */
    REASON_OLD_FILES,
    REASON_OLD_MARKER,
    REASON_READER, /* a reader needs the object; appears only in the list of kept files */
};

/* Returns a text that follows "waits for", or NULL for an unknown reason. */
static inline const char *writeback_reason_text(uint8_t reason)
{
    static const char *const texts[] = {
        [REASON_QUEUED] = "a free worker",
        [REASON_DELAY] = "further changes",
        [REASON_ENTRY] = "an earlier change",
        [REASON_QUIET] = "a pause in removals, and the changes that mounts still hold",
        [REASON_WRITER] = "its writer to close it",
        [REASON_KEY] = "another request on its key",
        [REASON_BLOCKED_KEY] = "a blocked file to leave its key",
        [REASON_CLASH] = "the deletion of a file or directory of the same name",
        [REASON_FENCE] = "the fence after a request in doubt",
        [REASON_RENAME] = "the listing of this renamed directory",
        [REASON_OLD_FILES] = "the deletion of the older version of its directory",
        [REASON_OLD_MARKER] = "the older version of its directory to reach its new name",
    };
    return reason <= REASON_OLD_MARKER ? texts[reason] : texts[0];
}
