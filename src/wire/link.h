/* SPDX-License-Identifier: Apache-2.0 */
/* The enums and limits of the link between a master and its journal. wire/messages_link.def draws the protocol. The
 * numbers are those of raft/raft.h, which the master does not include. The journal asserts that they are equal. */
#pragma once

enum link_role { LINK_FOLLOWER = 1, LINK_PRECANDIDATE, LINK_CANDIDATE, LINK_LEADER };

/* The types of log entries. Only a BATCH entry carries changes of the namespace. */
enum link_entry_type {
    LINK_NOOP = 1,
    LINK_BATCH = 2,
    LINK_CONF = 3,
    LINK_ID_LEASE = 4,
    LINK_DIGEST = 5,
    LINK_BARRIER = 6,
};

/* link_applied.unfit: the reason why a master should not lead. */
enum link_unfit {
    LINK_FIT = 0,
    LINK_UNFIT_STOPS = 1,  /* the master stops or restarts; its lease is over */
    LINK_UNFIT_DISK = 2,   /* the file system of its database is nearly full; it leads if nobody else can */
    LINK_UNFIT_DAMAGE = 3, /* the master cannot read all of its database; it leads if nobody else can */
    LINK_UNFIT_SLOW = 4,   /* the disk of the master's database is slow; it leads if nobody else can */
    LINK_UNFIT_HUNG = 5,   /* the database's disk hangs; even a master with a full, damaged or slow disk is preferred */
};

/* link_credit.disk_low: the journal's report of full disks. */
enum link_disk_flag {
    LINK_DISK_REFUSE = 1,  /* no member with free space can lead: refuse requests that only add */
    LINK_DISK_JOURNAL = 2, /* the journal's disk is nearly full */
};

/* The bits of link_admin.flags and raft_admin.flags. */
enum link_admin_flag {
    LINK_ADMIN_JOURNAL_ONLY = 1, /* add: a voter without a master */
    LINK_ADMIN_FORCE = 2,        /* demote, remove: proceed even if fewer than two voters with a master are left */
};

#define LINK_HEALTH_MS     100
#define LINK_APPLIED_BYTES (4u << 20)
#define LINK_PAYLOAD_MAX   (4u << 20) /* the largest payload of one proposal */
#define LINK_STATE_VERSION 1 /* link_attach.state_version: the version of the payloads that the master understands */
