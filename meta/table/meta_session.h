/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the clients' sessions and open handles in the master's memory. A session's *slots* store the results of its
 * last requests, so that a retry executes only once.
 *
 * Sessions and slots are rows too. Each is kept with uncommitted changes (`now`) and as committed, so that undoing a
 * batch need not read the database. Handles are not rows: the leader holds them, and clients report them to a new
 * leader. Owner: the apply thread; readers hold the shared lock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/data/link_table.h"
#include "base/list.h"
#include "base/data/pool.h"
#include "meta/format/meta_format.h"

/* The result of a slot's last request. Results without a row (errors, opens) last only as long as this leader. */
struct slot {
    struct meta_slot_row now, committed; /* the last result and the last committed one; sequence 0: nothing yet */
    int error;                           /* the error of the request in `now`, which then has no row */
    uint32_t batch;                      /* the low bits of the batch that wrote `now`, if that has a row */
    uint64_t paused;                     /* the file whose writers the request's last try has paused (run.paused) */
};

struct session {
    struct link link; /* key: id */
    bool now_open, committed_open;
    bool now_silent, committed_silent;
    bool now_uses_locks;
    bool uses_locks; /* the session uses file locks, as committed */
    bool is_mount;
    bool takes_leases; /* the client is a mount, or has a name cache */
    bool replays;      /* the session may have provisional changes that were undone, and has not resent them yet */
    bool reported;     /* this leader knows all handles of the session */
    /* The session's handles came from an earlier master process of this term. Until it has reported, its opens replace
     * those handles. */
    bool opens_again;
    uint32_t batch; /* the low bits of the batch that last opened or closed the session */
    uint32_t slot_count, handle_count;
    uint32_t restarts;     /* the restarts of the mount's daemon that this leader knows (meta_op_resume.c) */
    struct slot **slots;   /* Each slot is made at its first use. SESSION_EXTRA_SLOTS follow the first slot_count. */
    _Atomic bool awaited;  /* a request has waited for a delegation of the session since it last sent changes */
    uint64_t gave_back_ns; /* when the session last gave a delegation back to this leader */
    uint64_t silent_ns;    /* when committed_silent began on this master, by the clock of the leases; 0: not known */
    struct list handles;   /* struct handle.of_session */
    uint8_t *row;          /* the encoded row, as this master first got it: session_row() */
    uint32_t row_n;
    /* The session's mount has answered the queries about directories (meta_mounted.h) up to this number. */
    _Atomic uint64_t held_stamp;
    /* The access key that owns the session, from its row. If the row has none, the first key that has used the session
     * with this master. */
    _Atomic uint64_t holder;
};

#define SESSION_ROW_MAX 1024u
/* One slot serves the log of delegations (meta_delegation.h), and one the provisional changes (meta_provisional.h). */
#define SESSION_EXTRA_SLOTS 2u

static inline uint32_t session_provisional_slot(const struct session *s)
{
    return s->slot_count + 1;
}

struct handle {
    struct link by_id;    /* key: handle */
    struct link by_inode; /* key: inode */
    struct list of_session;
    struct session *session;
    uint64_t granted;    /* extent rows with this epoch or a later one were made for this session; 0: none */
    uint64_t granted_to; /* the last epoch given through this handle */
    /* The handle's place among the waiting writers; 0: it does not wait (meta_op_write_lease.c). */
    uint64_t write_queue_position;
    uint64_t emptied_ns;    /* when the handle emptied the file (writeback/writeback_hold.c), or 0 */
    uint64_t reopened_ns;   /* when the handle opened a closed file with content for writing, or 0 */
    uint64_t credit;        /* for an unnamed file: the bytes of the file that it will replace (meta_quota.h) */
    uint32_t flags;         /* the flags of open(2) */
    bool wrote;             /* the session has changed the content while this handle was open */
    bool rewrites;          /* the handle has emptied the file, and has not finalized it since */
    bool preallocated;      /* the session has extended the file with fallocate (writeback_early.c) */
    bool joined;            /* another session has written since emptied_ns */
    bool inherited;         /* an earlier leader opened the handle */
    uint64_t called_ns;     /* since when a truncation waits for the handle to yield; 0: none does */
    bool got_write_lease;   /* this leader has given the handle the write lease, perhaps with its open */
    bool needs_write_lease; /* the handle was opened beside another writer, and has not had the lease since */
    bool yielded;           /* the handle must not write before it gets the write lease */
    bool lost_write_lease;  /* the write lease was revoked, and the session has not requested or yielded it since */
    bool overwrites;        /* the session may change existing bytes unannounced (meta_overwrite.h) */
    bool made;              /* this leader opened the handle as it created a newborn (meta_provisional.h) */
    bool orphan;            /* the inode lost its last name while the handle was open */
    bool unclaimed;         /* a former daemon of the mount had the handle, and the present one has not reasserted it */
};

#define SESSION_HANDLES_MAX (1u << 20)

struct session_table {
    struct link_table sessions, handles, inodes;
    struct pool handle_pool;
    uint32_t next_handle;
    uint64_t open_sessions;
    uint32_t unreported; /* sessions that may have handles the leader does not know */
    uint32_t replaying;  /* the sessions that have yet to resend their provisional changes */
};

int session_table_init(struct session_table *t); /* Errors: -ENOMEM */
void session_table_fini(struct session_table *t);

/* Also finds a session whose opening or closing is uncommitted, so check now_open. NULL: there is none. */
struct session *session_find(const struct session_table *t, uint64_t id);
/* Errors: -ENOMEM. */
int session_add(struct session_table *t, uint64_t id, struct text row, struct session **ret);
struct meta_session_row session_row(const struct session *s); /* includes uncommitted changes */
/* A new leader marks all sessions as unreported, since they may have older handles. Each then reports them. */
void session_forget_reported(struct session_table *t);
void session_mark_reported(struct session_table *t, struct session *s);
void session_set_replays(struct session_table *t, struct session *s, bool replays);

/* Frees the session if it is closed, and that is committed. Its handles must be gone by then. */
void session_settle(struct session_table *t, struct session *s);

/* Call each() for all sessions, until it returns false. It must not remove any. */
void session_each(const struct session_table *t, bool (*each)(void *arg, struct session *s), void *arg);

/* Gets a slot of the session, and allocates it at its first use. Errors: -CV_SLOT_BAD out of range; -ENOMEM. */
int session_slot(struct session *s, uint32_t slot, struct slot **ret);
/* The slot if it was ever used, else NULL. */
const struct slot *session_slot_peek(const struct session *s, uint32_t slot);

static inline struct handle *handle_of_inode_link(struct link *l)
{
    return l ? container_of(l, struct handle, by_inode) : NULL;
}
/* Loops over all handles of an inode. The body must not remove any. */
#define handle_for_each(h, table, inode)                                                                               \
    for (struct handle *h = handle_of_inode_link(link_table_find(&(table)->inodes, inode)); h;                         \
         h = handle_of_inode_link(link_table_next(&h->by_inode)))

/* Errors: -ENOMEM; -ENFILE. */
int handle_add(struct session_table *t, struct session *s, uint64_t handle, uint64_t inode, uint32_t flags,
               struct handle **ret);
struct handle *handle_find(const struct session_table *t, uint64_t handle);
bool handle_any(const struct session_table *t, uint64_t inode);
/* Has the session the inode open; with `writes`, for writing? */
bool handle_of(const struct session_table *t, uint64_t inode, uint64_t session, bool writes);
void handle_remove(struct session_table *t, struct handle *h);
/* Has the session made the inode with O_TMPFILE, and without O_EXCL? Then it may give it a name. */
bool handle_may_link(const struct session_table *t, uint64_t inode, uint64_t session);
/* The handle that came with an O_TMPFILE; NULL: none is open. */
const struct handle *handle_of_unnamed(const struct session_table *t, uint64_t inode);
/* Has the session the handle with which it created the inode (handle.made)? */
bool handle_has_made(const struct session_table *t, uint64_t inode, uint64_t session);
/* May this handle write? */
bool handle_writes(const struct handle *h);
/* Does a handle of another session than this one write to the inode? */
bool handle_shared(const struct session_table *t, uint64_t inode, uint64_t session);
/* A write handle of another session than this one; NULL: none. */
const struct handle *handle_writer(const struct session_table *t, uint64_t inode, uint64_t session);
/* Returns the lowest epoch of the session's write grants on the inode: extent rows from that epoch on are its own. 0:
 * no grant is known. */
uint64_t handle_granted(const struct session_table *t, uint64_t inode, uint64_t session);
/* May another session commit blocks that it was granted? */
bool handle_others_granted(const struct session_table *t, uint64_t inode, uint64_t session);
/* End the grants of all sessions except but_session, which may be 0. */
void handle_end_grants(struct session_table *t, uint64_t inode, uint64_t but_session);
/* The inode lost its last name: note it at its handles. */
void handle_set_orphan(struct session_table *t, uint64_t inode);
