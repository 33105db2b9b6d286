/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end of one open file in the kernel's page cache. The kernel pads a short answer to a READ with zeros, and only its idea of the
 * file's size hides them from programs. When another host changes the size, that can fail in two ways (fs/fuse/file.c and inode.c):
 *
 *  1. A short answer lowers the kernel's size, unless the inode's attributes were updated or invalidated after the READ was made
 *     (fuse_read_update_size). So a READ that must lower the size is answered only if it is known to be newer than all that.
 *     Otherwise it is refused, and the kernel asks again for the pages that a program needs.
 *  2. New attributes raise the size before the kernel drops its pages (fuse_change_attributes). So they must not pass the padding.
 *
 * The kernel also ignores attributes that were asked for before an invalidation, and a read would then end at an older size. So we
 * raise its size ourselves after a drop, before the change is acknowledged (cvfs_notification.h). We lower it then too
 * (cvfs_size.h), so a READ does that only if no probe reaches the file.
 *
 * A READ keeps its pages locked. So it is newer than a finished drop of all pages, and newer than a refused READ of the same pages.
 * This is only the bookkeeping. The lock of the file's node guards it (cvfs_node.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fuse/table/cvfs_sleeper.h"

#define CVFS_EOF_NONE    UINT64_MAX
#define CVFS_EOF_UNKNOWN ((uint64_t)INT64_MAX) /* the size of a file that an earlier daemon has opened */
#define CVFS_EOF_RANGES  4

struct cvfs_eof {
    uint64_t size_due;           /* the next drop raises the kernel's size to this; 0: it does not */
    uint64_t raising;            /* that size, while it is on its way to the kernel */
    uint64_t size_min;           /* the kernel's size is at least this, since a raise */
    uint64_t size_max;           /* the kernel's size is at most this */
    uint64_t told;               /* it has this size, unless it has ignored us. 0 after a restart */
    uint64_t written_max;        /* a writer may yet wake up and raise it to this. Only a probe waits for that */
    uint64_t padded;             /* the kernel may have padding from this offset on, or CVFS_EOF_NONE */
    uint64_t padded_before_drop; /* the same for the padding that the running drop removes */
    struct cvfs_sleeper sleeper; /* it must wake up to lower the size, so nothing may be invalidated before */
    uint64_t lowering_until_ns;  /* size_max is lowered, but the kernel may not have followed before this time */
    bool has_refused;            /* since the last drop of all pages began. Only a repeated READ is synchronous */
    bool drop_queued;            /* for the padding */
    bool dropping, truncating;   /* the kernel updates the attributes at an unknown moment of these */
    bool is_disturbed;           /* an unlink or a direct read may update them, too */
    bool size_is_late;           /* size_due is that of a change that is acknowledged already */
    uint8_t partial_drops;       /* that are running */
    uint32_t supervisor_drops;   /* that have ended, and are taken into account */
    /* A READ is safe if it ends at or after safe_from, or is within a refused range and ends at or after that range's. */
    uint64_t safe_from;
    struct cvfs_refused_read {
        uint64_t offset, end, safe_from;
    } refused[CVFS_EOF_RANGES];
    uint8_t next_refused;
    bool probing, probe_failed;
    /* It lowers its size only when the caller of a truncation wakes up. MAY_LAG: it has, but no probe confirms it. */
    enum { CVFS_EOF_FOLLOWED, CVFS_EOF_LAGS, CVFS_EOF_MAY_LAG } kernel;
    uint32_t truncator;  /* that thread, or 0 */
    uint64_t probe_max;  /* the size may have risen to this, although the probe finds less */
    uint64_t probe_goal; /* the true size, as last seen during the probe, or CVFS_EOF_NONE */
};

/* The file's first descriptor is opened. keeps_pages: the kernel still has the pages of earlier ones. */
void cvfs_eof_init(struct cvfs_eof *e, uint64_t size, bool keeps_pages);

/* The kernel is about to get attributes with this size. Returns false if they would uncover padding. */
bool cvfs_eof_tell(struct cvfs_eof *e, uint64_t size);

/* The kernel's size may rise to this. */
void cvfs_eof_may_reach(struct cvfs_eof *e, uint64_t size);

/* The kernel's attributes are about to be invalidated. */
void cvfs_eof_invalidated(struct cvfs_eof *e);

/* A write is about to raise the kernel's size to `end`. Returns whether that would uncover padding. */
bool cvfs_eof_extend(struct cvfs_eof *e, uint64_t end);

/* This host has written or allocated up to `end`, or has set the size. The kernel follows that by itself. */
void cvfs_eof_wrote(struct cvfs_eof *e, uint64_t end);
void cvfs_eof_truncated(struct cvfs_eof *e, uint64_t size, uint64_t now_ns);

/* Around a drop of the pages from this offset on. Returns where it has to begin, to include the padding. */
uint64_t cvfs_eof_drop_begin(struct cvfs_eof *e, uint64_t offset);
void cvfs_eof_drop_end(struct cvfs_eof *e);

/* Around a drop that skips locked pages (cvfs_locked.h). It may run beside the other kind. */
void cvfs_eof_partial_drop_begin(struct cvfs_eof *e);
void cvfs_eof_partial_drop_end(struct cvfs_eof *e);

/* So many drops has the supervisor begun and ended (cvfs_expire.h). */
void cvfs_eof_see_supervisor(struct cvfs_eof *e, uint32_t begun, uint32_t ended);

/* Around the raising of the kernel's size, after a drop. Returns the size, or 0 if it is not to be raised. */
uint64_t cvfs_eof_raise_begin(struct cvfs_eof *e);
void cvfs_eof_raise_end(struct cvfs_eof *e);

/* Around a probe that refreshes the kernel's size, and then finds it. Returns false if the size may be too large. */
void cvfs_eof_probe_begin(struct cvfs_eof *e);
bool cvfs_eof_probe_end(struct cvfs_eof *e, uint64_t size, uint64_t now_ns);

/* A probe has found this size, without waiting for writes or truncations. */
void cvfs_eof_found(struct cvfs_eof *e, uint64_t size);

/* Must a short READ of this thread wait for a probe that finds the size? */
bool cvfs_eof_needs_probe(struct cvfs_eof *e, uint32_t tid);

/* A READ of pages has found fewer bytes than it asked for. Returns 0: answer it before unlocking. Errors: -EINTR, -ESTALE: refuse it so.
 * lowers: this kernel lowers its size after such an answer. */
int cvfs_eof_short_read(struct cvfs_eof *e, uint64_t offset, uint32_t asked, uint32_t got, uint32_t tid, bool lowers,
                        uint64_t now_ns);
