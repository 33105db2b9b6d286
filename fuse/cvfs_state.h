/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines the state file, from which a new daemon continues a mount after a crash or an upgrade. It is a memfd that the
 * supervisor holds, and sparse: a part takes memory when it is first used.
 *
 * The daemon may be killed between any two stores. So nothing here is a pointer, and one last store makes each record
 * valid. A daemon continues only a layout that it knows. Any change here, in client/session/client_resume_format.h or
 * struct change_log needs a new number. Only a new field in unused bytes needs none, if it does no harm that earlier
 * daemons leave it as it is.
 */
#pragma once

#include <limits.h>

#include "base/cleanup.h"
#include "client/session/client_provisional.h"
#include "client/session/client_resume_format.h"
#include "fuse/cvfs_options.h"
#include "fuse/cvfs_proto.h"

#define CVFS_STATE_MAGIC  "cvmount"
#define CVFS_STATE_LAYOUT 1

#define CVFS_HANDLES_MAX       (1u << 20)
#define CVFS_WAITERS_MAX       32768u /* rows for waiting requests: more than bound(lock_ranges) */
#define CVFS_PLACES_MAX        16384u
#define CVFS_REQUESTS_MAX      65536u
#define CVFS_LOG_BYTES         (9u << 19) /* at least change_log_size() */
#define CVFS_PROVISIONAL_BYTES (1u << 19) /* at least PROVISIONAL_LOG_BYTES */

/* The progress of the request in a slot. */
struct cvfs_record {
    /* The request that this record is for; if the slot holds another, that one has not begun. */
    _Atomic uint64_t unique;
    _Atomic uint64_t handle; /* the handle that the request has opened; 0: none */
    uint32_t faults;         /* how many daemons have crashed while they ran the request */
    /* The file's write counter (cvfs_row_mark()) when an append began. It shows the next daemon whether the append may
     * have taken place. 0: the request is no append, or the daemon was of an older release. */
    uint32_t append_mark;
    struct resume_change change;
};

/* An open file or directory. */
struct cvfs_handle_row {
    _Atomic uint32_t generation; /* the generation is odd while the handle is open */
    uint32_t flags;              /* the flags of open(2) */
    uint32_t mode;
    _Atomic uint32_t place; /* for a directory: 1 + the index of its valid entry in cvfs_state.places; 0: none */
    uint64_t inode;
    int32_t backing; /* the kernel's id of the backing file for passthrough; 0: none */
    uint8_t around_pages, unused;
    /* The error for the next append: see cvfs_write_fail(). Earlier daemons leave it zero. */
    _Atomic int16_t append_error;
    struct resume_file file;
};

/* A request that has left its slot: a SETLKW, or a SETLK or WRITE that is done and waits until the kernel has dropped
 * its pages. */
struct cvfs_waiter_row {
    _Atomic uint64_t unique; /* the kernel's number of the request; 0: the row is free */
    struct fuse_in_header in;
    union cvfs_waiter_arg {
        struct fuse_lk_in lock;
        struct {
            uint64_t offset;
            uint32_t bytes;
        } written;
    } arg;
};

/* The position of a directory listing: the names of its last response. The kernel may continue after any of them, or
 * after the name before them. */
struct cvfs_place {
    /* Three readdir offsets (cookies): that of the name before the last response, that of the response's first name,
     * and the highest that we have given out. */
    uint64_t before, first, last;
    uint32_t bytes;
    uint8_t names[8164]; /* each name has a u8 length. The name before the response comes first, and may be empty */
};

struct cvfs_state {
    char magic[8];
    uint32_t layout;
    uint32_t request_count;
    uint64_t slot_bytes;
    uint64_t root, features; /* the mounted inode; the flags that FUSE_INIT has negotiated */
    uint32_t write_max;
    uint32_t shown_ms; /* for how long the kernel may cache what any daemon gave it */
    uint32_t has_log;  /* some daemon has used delegations */
    /* No slot, handle or waiter row above these counts was ever used. */
    _Atomic uint32_t slots_used, handles_used, waiters_used;
    char point[PATH_MAX], masters[PATH_MAX], config[PATH_MAX];

    struct resume_session session;
    _Alignas(8) uint8_t log[CVFS_LOG_BYTES]; /* the delegations' struct change_log */
    /* The change_log of provisional changes. Daemons of releases without provisional changes have left it zero. */
    _Alignas(8) uint8_t provisional[CVFS_PROVISIONAL_BYTES];
    struct cvfs_record records[CVFS_REQUESTS_MAX];
    struct cvfs_waiter_row waiters[CVFS_WAITERS_MAX];
    struct cvfs_handle_row handles[CVFS_HANDLES_MAX];
    struct cvfs_place places[2 * CVFS_PLACES_MAX];
    /* Counts of the supervisor's page invalidations. Only earlier daemons read them. */
    _Atomic uint32_t drops_begun, drops_ended;
    _Alignas(8) uint8_t reserved[48u << 10]; /* daemons of version 0.6 keep the sizes of open files here */
    /* The slots of requests follow, at CVFS_SLOTS_AT. */
};

#define CVFS_SLOTS_AT ((sizeof(struct cvfs_state) | 0xffff) + 1) /* a multiple of any page size */
#define CVFS_DATA_AT  4096u                                      /* the offset of the data in a slot */

_Static_assert(CVFS_SLOTS_AT == (offsetof(struct cvfs_state, drops_begun) | 0xffff) + 1,
               "the slots of layout 1 stay in place");

/* Makes an empty state file; *ret_fd is the caller's. Errors: errno. */
int cvfs_state_new(const struct cvfs_options *options, int *ret_fd, struct cvfs_state **ret);
/* Maps and checks an existing state file. Errors: -CV_FORMAT_TOO_NEW another layout; -CV_BAD_FORMAT; errno. */
int cvfs_state_open(int fd, struct cvfs_state **ret);
struct cvfs_state *cvfs_state_free(struct cvfs_state *s); /* NULL is fine; returns NULL */
DEFINE_CLEANUP(struct cvfs_state *, cvfs_state_free)

static inline struct change_log *cvfs_state_log(struct cvfs_state *s)
{
    return (struct change_log *)(void *)s->log;
}

static inline struct change_log *cvfs_state_provisional(struct cvfs_state *s)
{
    return (struct change_log *)(void *)s->provisional;
}

static inline uint8_t *cvfs_state_slot(struct cvfs_state *s, uint32_t number)
{
    return (uint8_t *)s + CVFS_SLOTS_AT + s->slot_bytes * number;
}

/* Raises the high-water mark *used to cover row `index`. Call it before the row is used. */
static inline void cvfs_state_use(_Atomic uint32_t *used, uint32_t index)
{
    for (uint32_t was = atomic_load_explicit(used, memory_order_relaxed); was <= index;)
        if (atomic_compare_exchange_weak(used, &was, index + 1))
            return;
}
