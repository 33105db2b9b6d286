/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the end of one open file in the kernel's page cache. The kernel fills the rest of the page with zeros
 * (*padding*) when a READ returns fewer bytes than it requested (a *short READ*), and only its idea of the file's size
 * hides them from programs. When another host changes the size, that can fail in two ways (fs/fuse/file.c and inode.c):
 *
 *  1. The kernel's size is too large. So a short READ waits until a helper process, the probe, has lowered that size
 *     (cvfs_size.h). A read-ahead is refused instead, since the kernel then repeats it for one page.
 *  2. New attributes raise the size before the kernel drops its pages (fuse_change_attributes). So their size must not
 *     reach into the padding.
 *
 * The kernel also ignores attributes that were requested before an invalidation, and a read would then end at an older
 * size. So we raise its size ourselves after dropping its pages, before the change is acknowledged
 * (cvfs_notification.h).
 *
 * Where no probe reaches the mount, the short READ itself lowers the size. The kernel follows it only if nothing
 * updates or invalidates the inode's attributes while the READ is under way (fuse_read_update_size). So such a READ
 * *pauses* the file: our responses to writes wait. A READ that may be older than the last update is refused, and the
 * kernel repeats it within the pause. From our response until the reader wakes up, invalidations wait too.
 * A lowering is itself such an update. A read-ahead that begins behind the file's end would lower the size only to its
 * own offset, and so spoil the READ of the true end. We refuse it.
 *
 * This is only the bookkeeping. The lock of the file's node guards it (cvfs_node.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define CVFS_EOF_NONE    UINT64_MAX
#define CVFS_EOF_UNKNOWN ((uint64_t)INT64_MAX) /* a size that stands for any size in the kernel */

/* We assume that a thread stalls inside the kernel for at most this long, before its request or after our response. */
#define CVFS_STALL_NS NS_PER_S

/* Identifies a request of the kernel by its thread and its number. Later requests have higher numbers
 * (fuse_get_unique). */
struct cvfs_call {
    uint32_t tid; /* 0: the kernel has not named the thread, or the thread does not wait for the response */
    uint64_t unique;
};

struct cvfs_eof {
    uint64_t size_due;  /* the next invalidation of pages raises the kernel's size to this value; 0: it does not */
    uint64_t raising;   /* the raised size, while it is being sent to the kernel */
    uint64_t size_min;  /* a lower bound of the kernel's size, since we last raised it */
    uint64_t size_max;  /* an upper bound of the kernel's size */
    uint64_t size_sent; /* the kernel has this size, unless it has ignored our attributes */
    /* A writer that has its response may still wake up and raise the kernel's size to this value. Only a probe
     * (cvfs_probe.h) waits for such a writer. */
    uint64_t written_max;
    uint64_t padded; /* from this offset on, the kernel's pages may hold zeros from a short READ; or CVFS_EOF_NONE */
    uint64_t padded_before_drop; /* as `padded`, for the zeros that the running invalidation removes */
    /* Until this time, a read-ahead beyond size_max, our upper bound of the kernel's file size, may have been sent
     * before that bound was last lowered. */
    uint64_t old_reads_until_ns;
    /* The kernel's size may have risen to this value during the running probe (cvfs_probe.h), even if that finds
     * less. */
    uint64_t probe_max;
    uint64_t probe_goal; /* the true size, as last seen during the probe (cvfs_probe.h), or CVFS_EOF_NONE */
    uint64_t found_max;  /* as probe_max, for the probe that only reads the kernel's size */
    /* Until this time, the caller of a request that has its response may still wake up and set the kernel's size. */
    uint64_t callers_until_ns;
    bool finds_all;      /* no such caller has existed since the probe that reads the kernel's size began */
    uint32_t prober_tid; /* the probe that is about to take the file's lock; 0: none */
    uint64_t truncation; /* the number of the last request that truncates */
    bool drop_queued;    /* an invalidation of the zero-filled pages is queued */
    bool dropping, truncating;
    bool size_is_late; /* size_due comes from another host's change that we have already acknowledged */
    bool probing;

    /* The kernel ignores the file size that a short READ implies if the READ began before the kernel last updated the
     * file's attributes. That may be so for a READ that arrives before updated_until_ns or invalidated_until_ns. */
    uint64_t updated_until_ns; /* the first such time: CVFS_STALL_NS after this host's last call that updated them */
    /* A READ that arrives before this time may have begun before our last invalidation of the attributes. It becomes 0
     * when the kernel has dropped all pages with no newer invalidation, because that drop waits for the READs that
     * began before it. */
    uint64_t invalidated_until_ns;
    /* The value of invalidated_until_ns when the running invalidation of all pages began. */
    uint64_t full_drop_until_ns;
    /* The last call that updated the attributes; its tid is 0 if several threads did so lately. */
    struct cvfs_call updater;
    /* The pages of the last refused READs. They stay in the kernel, so it repeats their READs without read-ahead. */
    uint64_t refused_offset, refused_end;
    uint64_t paused_until_ns;
    bool is_lowering;                   /* a reader has its short response, and lowers the size when it wakes up */
    uint32_t reader_tid, reader_handle; /* the reader that lowers the size, by thread and by handle (cvfs_node.h) */
};

/* Initializes the state when the file's first descriptor is opened. keeps_pages: the kernel still has the pages of
 * earlier ones. */
void cvfs_eof_init(struct cvfs_eof *e, uint64_t size, bool keeps_pages);

/* Notes that the kernel is about to get attributes with this size. Returns false if that size would expose zeros with
 * which the kernel filled a page after a short READ. */
bool cvfs_eof_report_size(struct cvfs_eof *e, uint64_t size);

/* Notes that the kernel's size may rise to this. */
void cvfs_eof_may_reach(struct cvfs_eof *e, uint64_t size);

/* Notes that a write is about to raise the kernel's size to `end`. Returns whether that would expose zeros with which
 * the kernel filled a page after a short READ. */
bool cvfs_eof_extend(struct cvfs_eof *e, uint64_t end);

/* Notes that this host has written or allocated up to `end`, or has set the size. The kernel follows that by itself. */
void cvfs_eof_wrote(struct cvfs_eof *e, uint64_t end);
void cvfs_eof_truncated(struct cvfs_eof *e, uint64_t size, uint64_t now_ns);

/* Call these before and after invalidating the pages from this offset on. The first function returns where the
 * invalidation has to begin, so that it includes the zeros with which the kernel filled a page after a short READ. */
uint64_t cvfs_eof_drop_begin(struct cvfs_eof *e, uint64_t offset, uint64_t now_ns);
void cvfs_eof_drop_end(struct cvfs_eof *e);

/* Call these before and after raising the kernel's size, which follows an invalidation of pages. The first returns the
 * size, or 0 if it is not to be raised. */
uint64_t cvfs_eof_raise_begin(struct cvfs_eof *e, uint64_t now_ns);
void cvfs_eof_raise_end(struct cvfs_eof *e);

/* Call these before and after a probe (cvfs_probe.h) that refreshes and reads the kernel's size. The second returns
 * false if that size may be too large. */
void cvfs_eof_probe_begin(struct cvfs_eof *e);
bool cvfs_eof_probe_end(struct cvfs_eof *e, uint64_t size, uint64_t now_ns);

/* Call these before and after a probe (cvfs_probe.h) that reads the kernel's size without waiting for writes or
 * truncations. A lower size counts only if all calls of this host had returned when it began. */
void cvfs_eof_find_begin(struct cvfs_eof *e, uint64_t now_ns);
void cvfs_eof_found(struct cvfs_eof *e, uint64_t size, uint64_t now_ns);

/* Notes that a call of this host gets a response from which the kernel may take a size. */
void cvfs_eof_responded(struct cvfs_eof *e, uint64_t now_ns);

/* Decides whether a READ into the page cache may return fewer bytes than it requested. Returns 0: respond before
 * unlocking the node. Errors: -EINTR the kernel's size may be too large, so refuse the READ with that. */
int cvfs_eof_short_read(struct cvfs_eof *e, uint64_t offset, uint32_t requested, uint32_t got, uint64_t now_ns);

/* ---- mounts that no probe (cvfs_probe.h) can reach ---- */

/* Notes that a call of this host is getting its response, after which the kernel updates the file's attributes. */
void cvfs_eof_updated(struct cvfs_eof *e, struct cvfs_call call, uint64_t now_ns);
/* Notes that we invalidate the attributes. */
void cvfs_eof_invalidated(struct cvfs_eof *e, uint64_t now_ns);

/* Notes that we refuse a READ of this range. */
void cvfs_eof_refused(struct cvfs_eof *e, uint64_t offset, uint32_t requested);
/* Returns whether this READ repeats a refused one. Any other may be a read-ahead. */
bool cvfs_eof_is_repeated(const struct cvfs_eof *e, uint64_t offset, uint32_t requested);

bool cvfs_eof_is_paused(const struct cvfs_eof *e, uint64_t now_ns);
/* Returns whether a reader may still be about to lower the size. No other short READ may get its response until
 * then. */
bool cvfs_eof_is_lowering(const struct cvfs_eof *e, uint64_t now_ns);

/* Holds back our responses to the file's writes, so that a short READ can lower the kernel's size. Returns the time
 * from which an arriving READ can do so. */
uint64_t cvfs_eof_pause(struct cvfs_eof *e, struct cvfs_call read, uint64_t now_ns);
/* Notes that a short READ lowers the kernel's size to `end`. For read-ahead, `handle` is 0: the kernel lowers the
 * size while it takes our response. For other READs, writes stay held back until the reader has woken up. */
void cvfs_eof_lower(struct cvfs_eof *e, uint64_t end, uint32_t tid, uint32_t handle, uint64_t now_ns);
/* Notes that a reader's READ has returned, because its thread makes another call, or its handle is closed. */
void cvfs_eof_returned(struct cvfs_eof *e, uint32_t caller);
