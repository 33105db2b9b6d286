/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's table of leases. It records which session may cache which metadata. The response to a change waits until
 * those sessions have acknowledged a notice. Pure: time comes as an argument, notices leave through a queue. The owner
 * does the locking. See docs/reference/semantics.md.
 *
 *      a read shows X  -> leases_grant(key of X)
 *      X changes       -> leases_changed(key of X) -> notices -> leases_acknowledge() -> leases_settled(): respond
 *
 * A lease covers a directory's names or the attributes of the files in it. So a million files cost two entries a holder
 * and directory. A notice says exactly what changed, and the lease goes on.
 *
 * A directory is *shared-hot* for 30 s after it has changed while more than 64 clients had its lease. Nobody gets that
 * lease meanwhile.
 *
 * No kernel may use a name after another host has removed, renamed or replaced it. The directory's lease does not
 * ensure that in four cases:
 *
 * - The response had no such lease, because the directory is shared-hot, the caller may not read it, or the table is
 *   full. The mount then gets a *name lease*, which covers only this name. It lasts for master.lease_ms, or until its
 *   first notice. So it costs one notice at most, and discloses no other name. If the table has no space for it either,
 *   the kernel must not cache the name. A read-only file is exempt, because no call removes it.
 * - The kernel got the name just before its directory became shared-hot. For the time of one lease, the leader notifies
 *   all former holders of each removal. Once that has cost too many notices, removals wait until that time is over
 *   instead.
 * - The kernel got the name before its mount lost notices or a catalog. The mount's acknowledgement says when the
 *   kernel's entries expire. A removal that concerns this mount waits until then.
 * - The kernel got the name from an earlier leader. A removal waits until the entries of all other mounts have expired.
 *   It need not wait if the new leader has created the inode.
 */
#pragma once

#include "base/data/link_table.h"
#include "base/list.h"
#include "meta/table/meta_readable.h"
#include "base/text.h"
#include "wire/lease.h"
#include "wire/message.h"

/* Each directory has two lease keys. lease_on_names() covers its names and its own attributes. lease_on_files() covers
 * the attributes of the files whose row names it as their parent. */
static inline uint64_t lease_on_names(uint64_t directory)
{
    return directory * 2;
}

static inline uint64_t lease_on_files(uint64_t directory)
{
    return directory * 2 + 1;
}

/* The leases that one request has got, and the holders that its response waits for. */
struct lease_barrier {
    struct lease_mark mark;
    bool refused;      /* the response shows something without a lease */
    uint64_t last_key; /* the key that was granted last */
    struct buf called; /* the notices whose acknowledgement the response waits for (struct lease_call) */
    /* By this time the leases of all notified holders have ended. 0: the response waits for nobody. */
    uint64_t deadline_ns;
    bool removes;           /* the request removes, renames or replaces a name */
    bool removes_inherited; /* the request removes a name that an earlier leader may have shown */
    uint64_t session;       /* the request's session, if the request changes something */
    bool blind;             /* not all holders were notified or noted, so the response waits until deadline_ns */
};

/* The sessions that may hold leases of an earlier leader, and have not reconnected. */
struct lease_absent {
    uint32_t count;
    uint64_t until_ns;
};

/* A session that receives notices. */
struct lease_holder {
    struct link link; /* key: the session */
    struct list of_all;
    uint64_t number;   /* the value of leases.stamp when the holder's stream of notices began; 0: no stream */
    uint64_t until_ns; /* the holder's leases end at this time, unless it renews them */
    /* Until this time, the holder's kernel may show data that notices of an earlier stream have outdated. */
    uint64_t shown_until_ns;
    /* Until this time, the holder's kernel may cache names that the leader no longer tracks. */
    uint64_t untracked_until_ns;
    /* The sequence numbers (stamps) of the last notice queued, waited for, and acknowledged. */
    uint64_t notified, awaited, seen;
    uint64_t lost; /* notices up to this sequence number may never arrive */
    /* A bit for each attachment of which the holder got catalog pages, or paths (meta_catalog.h). */
    uint64_t catalogs, paths;
    /* A bit for each attachment of which the holder got single entries, which give its kernel no names. */
    uint64_t singles;
    uint8_t listens;                /* which notices the holder wants (enum listens) */
    struct lease_absent *inherited; /* the set that counts this holder, if it may hold an earlier leader's leases */
    bool came_back;                 /* a holder of an earlier leader's leases has reported its open files */
    struct buf queue;               /* struct rec_notice: the notices to send */
    uint32_t queued;
    void *line; /* the holder's connection, opaque to the table; NULL: lost */
};

/* Which inodes of one attachment's group of 64 ids the catalogs have got (meta_catalog.h). */
struct catalog_group {
    struct link link;               /* key: inode / CATALOG_GROUP_INODES */
    uint64_t given;                 /* a bit for each inode that was in a page */
    uint64_t passed, reached;       /* a bit for each directory on a leased path, and for each that ends one */
    uint64_t outdated, outdated_ns; /* the bits that changes have cleared in `passed` and `reached`, and when last */
    uint32_t attachment;
    struct catalog_recall {
        struct catalog_group *group;
        struct list of_age;
        struct lease_barrier barrier;
        uint64_t changed_ns;
        uint64_t shown_until_ns; /* holders get notices until this time; 0: we still wait for their responses */
        bool no_response;        /* a holder was silent, and may have files open */
    } * recall;                  /* the group's recall, or NULL */
};

struct leases {
    uint64_t session_ns; /* how long one renewal keeps a holder's leases */
    /* Called when a holder has notices to be sent. Unless they are urgent, they may leave with its next response. */
    void (*due)(struct lease_holder *h, bool urgent);

    uint64_t stamp; /* counts changes, and gives each notice its sequence number */
    struct link_table holders, keys;
    struct list all_holders;
    struct lease_pool {
        struct list by_age;
        uint64_t bytes, term_ns;
    } directories, names;
    uint64_t blind_until_ns;    /* a removal waits until this time instead of notifying holders */
    uint64_t unleased_until_ns; /* until this time, kernels may have read-only names whose leases did not fit */
    uint64_t writable_until_ns; /* like unleased_until_ns, for names whose attachment may have become writable */
    /* The sessions with an earlier leader's leases. The leases of those that were already silent end sooner. */
    struct lease_absent inherited, silent;
    uint64_t untracked_until_ns; /* until this time, kernels may have names that an earlier leader has shown */
    uint64_t untracked_session;  /* the only session whose kernel has such names; 0: there are several */
    struct link_table groups;    /* struct catalog_group */
    struct list recalls;         /* struct catalog_recall, ordered by their last change */
    /* The numbers that validate tickets (wire/catalog.h), by id; 0: the next path gets a new one. */
    struct catalog_states {
        uint64_t attachments[64], directories[4093];
    } states;
    struct readable readable;
};

/* Errors: -ENOMEM. */
int leases_init(struct leases *t, uint32_t lease_ms, void (*due)(struct lease_holder *h, bool urgent));
void leases_fini(struct leases *t);

/* Clears the table when this master begins to lead. Changes then wait for each session with an earlier leader's leases,
 * for one lease at most. */
void leases_reset(struct leases *t, uint64_t now_ns);
/* Makes changes wait for a session that may hold an earlier leader's leases. silent_ns is the time since which the
 * session's leases were not renewed, or 0 if that is unknown. */
void leases_inherit(struct leases *t, uint64_t session, uint64_t silent_ns);
void leases_came_back(struct leases *t, uint64_t session);
bool leases_inheriting(const struct leases *t, uint64_t now_ns);
/* Has the session missed a renewal, or is it slow to reconnect? */
bool leases_is_silent(const struct leases *t, uint64_t session, uint64_t now_ns);

void leases_group_free(struct leases *t, struct catalog_group *g);

/* Returns the session's holder, or NULL if the session never listened for notices. */
struct lease_holder *leases_holder(const struct leases *t, uint64_t session);
/* Renews a session's leases. Returns the number of the holder's stream of notices, which is new if the holder was late
 * or has reconnected. Returns 0 without memory. */
uint64_t leases_renew(struct leases *t, uint64_t session, enum listens listens, void *line, uint64_t now_ns);
void leases_end(struct leases *t, uint64_t session);
/* The session's daemon was replaced. Changes whose notices were lost wait until its kernel's cache has expired. */
void leases_missed(struct leases *t, uint64_t session, uint32_t shown_ms, uint64_t now_ns);
/*
 * Records that the holder's kernel caches names that the leader does not track. Removals that concern this holder then
 * wait for untracked_ms. Call this before leases_acknowledge().
 */
void leases_untracked(struct leases *t, struct lease_holder *h, uint32_t untracked_ms, uint64_t now_ns);

/* Grant the session a lease on the key. If that fails, it sets barrier->refused. */
void leases_grant(struct leases *t, struct lease_barrier *barrier, uint64_t session, uint64_t key, uint64_t now_ns);

/* Why a kernel gets a name. */
enum name_use {
    /* Names that come in bulk may use only half of the table, so that the components of paths still fit. */
    NAME_IN_BULK,
    NAME_FOUND,
    NAME_MOVED, /* A renamed name always fits, because the kernel moves its entry whatever we respond. */
    NAME_CREATED,
};
/* The session's kernel may cache this name for one lease. The empty name stands for all. False: there is no space. */
bool leases_grant_name(struct leases *t, uint64_t session, uint64_t directory, struct text name, enum name_use use,
                       uint64_t now_ns);

bool leases_held_by_others(struct leases *t, uint64_t key, uint64_t session, uint64_t now_ns);

/* A change, and the session that makes it. */
struct lease_change {
    struct rec_notice notice;
    struct lease_barrier *barrier;
    uint64_t session, now_ns;
};
/* Gives the change its sequence number, and notifies the holders of the key. With key 0, nobody is notified yet.
 * NOTICE_ALL goes to every holder. */
void leases_changed(struct leases *t, struct lease_change *c, uint64_t key);
/* Notifies the holders of leases on a single name that was removed or replaced. Call this after leases_changed() with
 * that NOTICE_NAME. */
void leases_name_removed(struct leases *t, struct lease_change *c);
/* Notify one more session, unless it has this notice already. */
void leases_notify(struct leases *t, struct lease_change *c, uint64_t session);
/* Wait for everybody whom an earlier change waits for. */
void leases_wait_for_all(struct leases *t, struct lease_change *c);

void leases_acknowledge(struct leases *t, struct lease_holder *h, uint64_t stamp);
/* May the response be sent? It may once every notified holder has acknowledged the change, or its lease has ended. */
bool leases_settled(const struct leases *t, struct lease_barrier *barrier, uint64_t now_ns);
