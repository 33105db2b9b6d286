/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares how requests by path are run. Such a request is a sequence of requests by inode, its steps. client_steps.c
 * runs them and finds inodes; client_by_path.c says which steps each operation takes.
 *
 * The submitting thread continues as far as the name cache serves it. From the first step on, the call belongs to the
 * loop, or to whichever thread ends a step on a light file. So a caller must not touch the call after any function
 * here.
 */
#pragma once

#include "client/api/client_api.h"
#include "client/api/client_walk.h"
#include "wire/catalog.h"

/* client_search.c: may the caller search this directory? False also if only the master knows. Any thread. */
bool client_may_search(const struct curvine *cv, const struct curvine_caller *caller,
                       const struct curvine_attr *directory);

struct path_call;
typedef void path_then(struct path_call *p, int result);

struct path_call {
    struct curvine *cv;
    struct curvine_request *request;
    struct curvine_request step;
    path_then *then;  /* runs when the step has ended */
    path_then *found; /* runs when the walk has ended */

    /* Copies of what the request points at. */
    struct curvine_caller caller;
    const char *path, *path2;
    struct curvine_text name, value;
    uint32_t head_flags;
    struct client_job job_hint;

    struct client_walk walk;
    struct curvine_attr attr; /* the inode that the walk has reached; inode 0: it has not begun */
    uint64_t parent;          /* with by_names: the directory that contains `attr` */
    uint32_t at;              /* the bytes of walk.done that lead to `attr` */
    bool by_names;            /* one LOOKUP for each component, instead of one WALK */
    bool bypasses_cache;      /* the name cache is not used */

    /* The state of the operation. */
    struct curvine_text last, last2; /* names at the end of path and path2 */
    uint64_t inode2;
    struct curvine_file *file;
    int result;
    unsigned lookups;
    uint64_t stale_inodes;      /* a hash of the inodes of the last step that got ESTALE */
    struct catalog_state state; /* the directory's state, from which its ticket is made */
    struct link_copy *copy;
    path_then *placed; /* runs when path_find_place() has ended */
    char first_byte;
    struct path_aliases *aliases;          /* what the paths mean, if one lies below a mount; freed with the call */
    struct text top;                       /* the name that path_check_top() checks */
    void (*make_top)(struct path_call *p); /* runs if that name may be made */
    char *why;                             /* the text of path_refuse() */

    struct loop_job end_job, cancel_job;
    bool ends_anywhere; /* done() is the library's own, so it may run on any thread */
    bool may_end;       /* done() may run on this thread: ends_anywhere, or this is the loop */
    bool stepping, cancelled, cancelling, ended;
    bool insists; /* the remaining steps clean up, so a cancellation does not stop them */
    uint32_t copies[];
};

/* Creates the state of a request by path. NULL: no memory. */
struct path_call *path_call_new(struct curvine *cv, struct curvine_request *q, bool may_end);

void path_step(struct path_call *p, const struct curvine_request *step, path_then *then);

/* As path_step(), for a then() that may run inside this call or on any thread. It must call client_object_of() before
 * it uses a file's inode. */
void path_step_anywhere(struct path_call *p, const struct curvine_request *step, path_then *then);

/* Resolve a path, or its parent. found() gets the inode in p->attr. flags: enum curvine_path_flag. */
void path_find(struct path_call *p, const char *path, uint64_t flags, path_then *found);
void path_find_parent(struct path_call *p, const char *path, uint64_t flags, struct curvine_text *ret_name,
                      path_then *found);

/* Finds the directory for p->path, and puts the rest into p->last: one name, or more with CURVINE_PREFIXES. */
void path_find_place(struct path_call *p, path_then *found);

void path_end(struct path_call *p, int result);
/* Ends the call with an error that has a text (client_explanation()). */
void path_refuse(struct path_call *p, int result, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Ends the call with the results of the step that has just ended. */
void path_end_as_step(struct path_call *p, int result);

/* CURVINE_GUARD_TOP. If path_guards_top(), a missing directory in p->attr is made only through path_check_top(). That
 * calls make() if the cluster has no attachments, and otherwise ends the call. */
bool path_guards_top(const struct path_call *p);
void path_check_top(struct path_call *p, struct curvine_text name, void (*make)(struct path_call *p));

/* client_mount_path.c, for CURVINE_MOUNT_PATHS: replaces the call's paths that lie below a mount, and then calls
 * start(), or ends the call. Call it before the request's submit returns. */
void path_leave_mounts(struct path_call *p, void (*start)(struct path_call *p));

void path_cancel(struct curvine_request *q); /* on the loop */

/*
 * Runs CURVINE_PUBLISH, which gives a complete file its name in one atomic step (client_publish.c). Normally that is
 * the request's open file. Only the gateway may pass none. Then it is the temporary file at path2. Without path2, the
 * bucket copies the object of the file inode2 to the new name. In that case the field `size` carries the source's
 * version, and `value` the copy's metadata (MSG publish).
 */
void path_publish(struct path_call *p);
/* client_link_copy.c: publishes a copy of p->inode2 as p->last in the directory p->attr. */
void path_link_copy(struct path_call *p);

/* client_by_path.c, any thread. Errors: -ENOMEM, and nothing has begun. */
int path_submit(struct curvine *cv, struct curvine_request *q, bool may_end);
