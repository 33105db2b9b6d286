/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside the planner. Each line calls those below it:
 *
 *      rounds_take.c     gives steps to workers      rounds_report.c   records their outcomes      rounds_list.c  status
 *      rounds_round.c    begins and ends rounds      rounds_reindex.c  completes the index of claims
 *      rounds_early.c    plans uploads that begin before the close
 *      rounds_rules.c    which step is next
 *      rounds_clash.c    files and directories in each other's way     rounds_order.c  small files and markers wait
 *    called by the shared code (writeback_rounds.h):
 *      rounds_hooks.c    what operations tell        rounds_past.c     names that are gone
 *      rounds_member.c   a member of a round         rounds_index.c    the claims by directory
 */
#pragma once

#include "meta/writeback/rounds/rounds.h"
#include "meta/writeback/task/writeback_pass.h"

/* --- what is next for an item --- */
enum writeback_action {
    ACTION_WAIT,    /* until due_ns */
    ACTION_FENCE,   /* the worker's lease is over: wait until its requests have died out */
    ACTION_BEGIN,   /* step, key */
    ACTION_REPEAT,  /* the step in the row */
    ACTION_CHECK,   /* find out whether that step happened */
    ACTION_SAVED,   /* wait for the last close */
    ACTION_BLOCK,   /* the path is too long */
    ACTION_OUTLAST, /* the store keeps this directory, since an inode below it is blocked */
    ACTION_REFUSE,  /* a write to it failed */
    ACTION_KEEP,    /* it has no name, but somebody reads its object: it leaves the queue and keeps its claim */
    ACTION_UNTRASH, /* the trash cannot hold its object */
    ACTION_CLEAN,   /* it waits to lose a key, and its written blocks become cache meanwhile */
    ACTION_SHED,    /* it needs a second spare: a new inode without a name takes the first one */
    ACTION_DISCARD, /* such an inode takes its object, whose content nobody needs */
    ACTION_UNCHAIN, /* it or its predecessor passes its headers on, or leaves a chain of overwrites */
    ACTION_INDEX,   /* it needs the index, which is not complete yet */
    ACTION_UNINDEX, /* it has found a row there that has no claim */
    ACTION_FINISH,
};
#define WRITEBACK_BELOW_MAX 64u
/* What the first claims below a key have shown. */
struct writeback_below {
    uint64_t unrequested[WRITEBACK_BELOW_MAX]; /* inodes that do not know yet that they are in the way */
    uint32_t unrequested_count, stale_n;
    uint8_t stale[META_KEY_MAX]; /* the row for ACTION_UNINDEX */
    bool blocked;                /* an inode there has an error */
};
struct writeback_plan {
    enum writeback_action action;
    uint8_t step; /* enum writeback_step */
    struct text key;
    bool unsaved; /* the step uploads new content */
    uint64_t due_ns;
    struct meta_inode holder; /* claims the wanted key; id 0: nobody */
    bool inherit;             /* the holder's object becomes our spare. Otherwise the holder is asked to make way */
    bool clashes;             /* with the holder, or with its own object: see rounds_clash.c */
    bool steps_aside;         /* it makes way unasked while it waits */
    bool yields;              /* its path is the key of a member */
    bool early, adopts;       /* an attempt of an early step; that step becomes an ordinary upload */
    bool wants_round;
    bool has_successor; /* writeback_overwrite.h */
    uint64_t unchained; /* the inode of ACTION_UNCHAIN */
    uint8_t stage;      /* enum round_stage: a member that waits moves there; 0: it stays */
    bool doubtful;      /* and to the end of that stage */
    uint64_t awaited;   /* an older inode that has to arrive first; 0: none is known */
    uint64_t searched;  /* of a marker: it waits for no inode with a lower number */
    struct writeback_below below;
};

/* --- rounds_order.c --- */
#define WRITEBACK_HOLDS_MAX 256u
/* For each directory, the oldest large file in or below it that is on its way. */
struct writeback_order {
    struct writeback_hold {
        uint64_t directory, since_ns, inode;
    } holds[WRITEBACK_HOLDS_MAX], everywhere; /* the oldest that did not fit */
    uint32_t count;
    uint64_t end_ns; /* of the window */
};
int writeback_order_read(struct run *u, uint32_t attachment, const struct writeback_window *w,
                         struct writeback_order *ret);
/* Does a small file or a marker wait for older files? 1 or 0. Sets awaited, searched, and perhaps an earlier due_ns. */
int writeback_order_holds(const struct writeback_item *t, const struct writeback_order *order, bool unsaved,
                          struct writeback_plan *p);
/* Has it a gate only because its upload has begun early, and is it still open? Then it holds nobody back. 1 or 0. */
int writeback_blocker_is_early(struct run *u, const struct meta_inode *i);
/* Remember how far a marker has searched. */
void writeback_order_note(const struct writeback_item *t, const struct writeback_plan *p);

/* --- rounds_clash.c: the first two return 1 and fill the plan if the item has to wait, or 0 --- */
/* Is the wanted key a directory's, if the item is a file? Is it, or a key above it, a file's, if a directory is needed there? */
int writeback_clash_read(struct writeback_item *t, struct writeback_plan *p);
/* Does another inode, which is not blocked, still claim a key below this one? Sets the action, too. asks: those keys have to go now.
 * Otherwise only those count that will go by themselves, without a close. */
int writeback_clash_read_below(const struct writeback_item *t, struct text key, bool requests_removal,
                               struct writeback_plan *p);

/* Mark and put an inode. It is due at once, unless it has a step or an error. */
void writeback_wake(struct run *u, struct meta_inode *i, uint32_t marks);
/* A directory that is in the way of another one may stay in the store. One that clashes may not. */
static inline uint32_t writeback_clash_marks(const struct meta_inode *i)
{
    return S_ISDIR(i->mode) ? MARK_CLASHES : MARK_CLASHES | MARK_IN_THE_WAY;
}

/* --- rounds_rules.c --- */
/* Changes nothing. */
int writeback_decide(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *ret);
/* Is it open for writing, or the file that has replaced it? 1 or 0. */
int writeback_is_open(const struct writeback_item *t);

/* --- rounds_early.c --- */
/* In place of writeback_decide(), for a worker that knows early steps. may_send: it has a slot for one. */
int writeback_early_decide(struct writeback_item *t, const struct writeback_order *order, bool may_send,
                           struct writeback_plan *ret);

/* --- rounds_round.c --- */
/* Begin, continue or end the round. Returns 1 if no step may begin now, or 0. */
int writeback_round_advance(struct run *u, uint32_t attachment);

/* --- rounds_reindex.c --- */
/* See the rows of the next page. With `put`, enter its claims into the index. */
int writeback_reindex(struct run *u, uint32_t attachment, bool put);
