/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's table of leases: which session may show what without asking, and so must hear of a change before its maker gets the
 * answer. Pure: time comes as an argument, notices leave through a queue. The owner does the locking. See docs/reference/semantics.md.
 *
 *      answer shows X  -> leases_grant(key of X)
 *      X changes       -> leases_changed(key of X) -> queue of each holder -> leases_acknowledge() -> leases_settled(): answer
 *
 * A lease covers a directory's names or the attributes of the files in it. So a million files cost two entries a holder and directory.
 * A notice says exactly what changed, and the lease goes on.
 *
 * A directory is *shared-hot* for 30 s after it has changed while more than 64 clients had its lease. Nobody gets that lease meanwhile.
 *
 * No kernel may use a name after another host has removed, renamed or replaced it. The directory's lease does not ensure that in four cases:
 *
 * - The response had no such lease, because the directory is shared-hot, the caller may not read it, or the table is full. The mount then
 *   gets a *name lease*, which covers only this name. It lasts for master.lease_ms, or until its first notice. So it costs one notice
 *   at most, and discloses no other name. If the table has no space for it either, the kernel must not cache the name. A read-only
 *   file is exempt, because no call removes it.
 * - The kernel got the name just before its directory became shared-hot. For the time of one lease, the leader tells all former holders of
 *   each removal. Once that has cost too many notices, removals wait until that time is over instead.
 * - The kernel got the name before its mount lost notices or a catalog. The mount's acknowledgement says when the kernel's entries expire.
 *   A removal that concerns this mount waits until then.
 * - The kernel got the name from an earlier leader. A removal waits until the entries of all other mounts have expired. It need not
 *   wait if the new leader has created the inode.
 */
#pragma once

#include "base/link_table.h"
#include "base/list.h"
#include "meta/table/meta_readable.h"
#include "base/text.h"
#include "wire/lease.h"
#include "wire/message.h"

/* Keys: the names in a directory and its own attributes; the attributes of the files whose row names it as their parent. */
static inline uint64_t lease_on_names(uint64_t directory)
{
    return directory * 2;
}

static inline uint64_t lease_on_files(uint64_t directory)
{
    return directory * 2 + 1;
}

/* What one request got from the table, and whom its response waits for. */
struct lease_barrier {
    struct lease_mark mark;
    bool refused;           /* something that it shows has no lease */
    uint64_t last_key;      /* granted just now */
    struct buf called;      /* struct lease_call */
    uint64_t deadline_ns;   /* by then the leases of all who were called have run out; 0: it waits for nobody */
    bool removes;           /* it removes, renames or replaces a name */
    bool removes_inherited; /* and an earlier leader may have shown that name */
    uint64_t session;       /* of the request, if it changes something */
    bool blind;             /* it has not called or noted all holders: it waits until the deadline */
};

/* Sessions that may hold leases of an earlier leader, and have not come back. */
struct lease_absent {
    uint32_t count;
    uint64_t until_ns;
};

/* A session that hears notices. */
struct lease_holder {
    struct link link; /* key: the session */
    struct list of_all;
    uint64_t number;                  /* the stamp at which its stream of notices began; 0: it has none */
    uint64_t until_ns;                /* unless it renews */
    uint64_t shown_until_ns;          /* its kernel may show what notices before `number` have outdated */
    uint64_t untracked_until_ns;      /* its kernel may have names that no notice reaches */
    uint64_t notified, awaited, seen; /* stamps of the last notice queued, waited for, and acknowledged */
    uint64_t lost;                    /* notices up to this stamp may never arrive */
    uint64_t catalogs, paths;         /* meta_catalog.h: a bit for each attachment of which it got pages; paths */
    uint64_t singles;                 /* the same for single entries, which give its kernel no names */
    uint8_t listens;                  /* enum listens */
    struct lease_absent *inherited;   /* it may hold leases of the leader before, and counts there */
    bool came_back;                   /* and has told us its open files */
    struct buf queue;                 /* rec_notice */
    uint32_t queued;
    void *line; /* the owner's name for its connection; NULL: lost */
};

/* meta_catalog.h: the inodes of one group and attachment that were given out. */
struct catalog_group {
    struct link link;               /* key: inode / CATALOG_GROUP_INODES */
    uint64_t given;                 /* a bit for each that was in a page */
    uint64_t passed, reached;       /* for each directory on a path; for the last one of a path */
    uint64_t outdated, outdated_ns; /* bits that changes took from those two; when the last did */
    uint32_t attachment;
    struct catalog_recall {
        struct catalog_group *group;
        struct list of_age;
        struct lease_barrier barrier;
        uint64_t changed_ns;
        uint64_t shown_until_ns; /* holders still hear of changes until then; 0: we wait for their responses */
        bool no_response;        /* one was silent, and may have files open */
    } * recall;                  /* may be NULL */
};

struct leases {
    uint64_t session_ns; /* how long one renewal keeps a holder's leases */
    /* A holder has notices to be sent. Unless they are urgent, they may leave with its next response. */
    void (*due)(struct lease_holder *h, bool urgent);

    uint64_t stamp; /* counts changes */
    struct link_table holders, keys;
    struct list all_holders;
    struct lease_pool {
        struct list by_age;
        uint64_t bytes, term_ns;
    } directories, names;
    uint64_t blind_until_ns;               /* some removal waits until then instead of calling holders */
    uint64_t unleased_until_ns;            /* kernels may have read-only names whose leases did not fit */
    uint64_t writable_until_ns;            /* and these may have become writable */
    struct lease_absent inherited, silent; /* the leases of silent sessions end sooner */
    uint64_t untracked_until_ns;           /* kernels may have names that an earlier leader has shown */
    uint64_t untracked_session;            /* the only one with such a kernel; 0: there are several */
    struct link_table groups;              /* struct catalog_group */
    struct list recalls;                   /* by their last change */
    struct catalog_states {                /* of wire/catalog.h, by id; 0: the next path gets a new one */
        uint64_t attachments[64], directories[4093];
    } states;
    struct readable readable;
};

/* Errors: -ENOMEM. */
int leases_init(struct leases *t, uint32_t lease_ms, void (*due)(struct lease_holder *h, bool urgent));
void leases_fini(struct leases *t);

/* We begin to lead: forget everything. Changes then wait until each inherited session has come back, or a lease has passed. */
void leases_reset(struct leases *t, uint64_t now_ns);
/* silent_ns: no leader has renewed it since then; 0: not known. */
void leases_inherit(struct leases *t, uint64_t session, uint64_t silent_ns);
void leases_came_back(struct leases *t, uint64_t session);
bool leases_inheriting(const struct leases *t, uint64_t now_ns);
/* Has it missed a renewal, or is it slow to come back? */
bool leases_is_silent(const struct leases *t, uint64_t session, uint64_t now_ns);

void leases_group_free(struct leases *t, struct catalog_group *g);

/* The holder of a session; NULL: it never listened. */
struct lease_holder *leases_holder(const struct leases *t, uint64_t session);
/* Returns the holder's number: a new one if it was late or comes by another line. 0: no memory. */
uint64_t leases_renew(struct leases *t, uint64_t session, enum listens listens, void *line, uint64_t now_ns);
void leases_end(struct leases *t, uint64_t session);
/* Its daemon was replaced. Changes whose notices nobody took wait until its kernel has dropped what it had. */
void leases_missed(struct leases *t, uint64_t session, uint32_t shown_ms, uint64_t now_ns);
/* Before leases_acknowledge(): removals that concern it wait for so long, because its kernel has names that no notice reaches. */
void leases_untracked(struct leases *t, struct lease_holder *h, uint32_t untracked_ms, uint64_t now_ns);

/* The response of a request of this session shows something under the key. */
void leases_grant(struct leases *t, struct lease_barrier *barrier, uint64_t session, uint64_t key, uint64_t now_ns);

/* Why a kernel gets a name. */
enum name_use {
    NAME_IN_BULK, /* it may take only half of the space, so that the components of paths still fit */
    NAME_FOUND,
    NAME_MOVED, /* it always fits, because the kernel moves its entry whatever we respond */
    NAME_CREATED,
};
/* The session's kernel may cache this name for one lease. The empty name stands for all. False: there is no space. */
bool leases_grant_name(struct leases *t, uint64_t session, uint64_t directory, struct text name, enum name_use use,
                       uint64_t now_ns);

bool leases_held_by_others(struct leases *t, uint64_t key, uint64_t session, uint64_t now_ns);

/* One change, and its maker. */
struct lease_change {
    struct rec_notice notice;
    struct lease_barrier *barrier;
    uint64_t session, now_ns;
};
/* Give it the next stamp and tell the holders of the key. Key 0: tell nobody yet; NOTICE_ALL goes to every holder. */
void leases_changed(struct leases *t, struct lease_change *c, uint64_t key);
/* After leases_changed(): the name of this NOTICE_NAME no longer leads to its inode. Tell the holders of name leases. */
void leases_name_removed(struct leases *t, struct lease_change *c);
/* Tell one more session, unless it was told. */
void leases_notify(struct leases *t, struct lease_change *c, uint64_t session);
/* Wait for everybody whom an earlier change waits for. */
void leases_wait_for_all(struct leases *t, struct lease_change *c);

void leases_acknowledge(struct leases *t, struct lease_holder *h, uint64_t stamp);
/* May the response leave? */
bool leases_settled(const struct leases *t, struct lease_barrier *barrier, uint64_t now_ns);
