/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines the records that a handle keeps outside of its process, so that another process can continue its session
 * (client_resume.h). They lie in the state file of a mount: a change here needs a new CVFS_STATE_LAYOUT.
 *
 * The process may be killed between any two stores. So nothing here is a pointer, and one last store makes each record
 * valid.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "client/session/change_log.h"

#define RESUME_UNSYNCED 3
#define RESUME_LOCKS    32768u /* entries of the lock journal: more than bound(lock_ranges) */

/* An open file. */
struct resume_file {
    uint64_t number; /* the mount's number for the file */
    uint64_t inode;
    _Atomic uint64_t handle;
    uint32_t flags, attr_flags, uid, gid;
    int32_t error, gather_error; /* error: the write error that was not reported to the file yet */
    uint8_t writes_lost, lock_lost;
    _Atomic uint8_t dirty; /* the inode has writes that are acknowledged and not committed */
    uint8_t unused[3];
    _Atomic uint16_t dirty_changes; /* how often `dirty` has changed */
    struct resume_unsynced {
        _Atomic uint64_t worker; /* a worker with unsynced writes of the file; 0: none */
        uint64_t boot;
    } unsynced[RESUME_UNSYNCED];
};

enum resume_stage {
    RESUME_NEW,   /* the change was not sent; it may be in the delegations' log, if logged.number is set */
    RESUME_SENT,  /* the change was sent; session, slot and sequence are valid */
    RESUME_ENDED, /* the change has ended; result, inode, handle and parent_flags are valid */
};

/* How far a change of names or attributes has come. All zero before it begins. */
struct resume_change {
    _Atomic uint32_t stage;
    uint32_t slot;
    uint64_t session, sequence;
    struct change_log_note logged;
    int32_t result;
    uint32_t parent_flags;
    uint64_t inode, handle;
};

/* One entry of the lock journal: the arguments of a call of lock_table_set(). file: the number of the file that the
 * lock was taken through; 0: unchanged. */
struct resume_lock {
    uint64_t inode, owner, first, last, file;
    uint32_t pid;
    uint8_t type, flock, unused[2];
};

struct resume_session {
    _Atomic uint64_t session;
    uint32_t restarts, pid;
    uint32_t slots, lease_ms, timeout_ms, own_dir_ms;
    uint64_t last_contact_ns, generation;
    uint8_t cluster[16];
    uint32_t incarnation;
    uint8_t acks_early, changes_lost, uses_locks, unused;

    /* The end of the journal of held locks: the index after its last entry, counted over both halves of `locks`.
     * Compaction writes the journal into the other half. */
    _Atomic uint32_t locks_end;
    uint32_t unused2;
    struct resume_lock locks[2][RESUME_LOCKS];
};

_Static_assert(sizeof(struct resume_file) == 104 && sizeof(struct resume_change) == 64 &&
                   sizeof(struct resume_lock) == 48 && offsetof(struct resume_session, locks) == 80,
               "a change of the layout needs a new number");
