/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the write-back commands: selects attachments, lists their unsaved objects, and waits for them. */
#pragma once

#include <limits.h>

#include "cli/rpc/connect.h"
#include "wire/writeback_flags.h"

struct sync_view {
    struct cli *cli;
    struct curvine *cv;
    char path[PATH_MAX]; /* the view covers this path and all below it; no final '/' */
    struct buf list;
    struct wire_list attachments; /* the attachments that `path` touches, as rec_writeback_attachment */
    uint64_t now_ns;              /* the leader's time */
    bool calls_in;                /* the leader first has the mounts send their buffered changes */
    bool reasons;                 /* also request the reason why each object waits */
};
void sync_view_fini(struct sync_view *v);

/* Opens a view of the unsaved changes. `argument` is ":/PATH", a path in a mount of this host, or NULL for all
 * attachments. Returns CLI_OK, or reports the failure. */
int sync_view_open(struct sync_view *v, struct cli *cli, const char *argument);
int sync_view_renew(struct sync_view *v);

struct sync_object {
    const struct rec_writeback_attachment *attachment;
    struct rec_writeback_entry entry;
    const char *path;    /* the object's path in the namespace, such as ":/data/x" */
    const char *reason;  /* the reason of the object's error */
    const char *awaited; /* the path of an older file that must reach the store first, or NULL */
};
/* Calls each() for the unsaved objects, until it returns nonzero. Returns that value, or an error. */
int sync_view_each(struct sync_view *v, int (*each)(void *arg, const struct sync_object *o), void *arg);
/* As sync_view_each(), for one attachment. With `kept`, it instead lists the removed files whose objects stay under
 * staging keys for their readers. */
int sync_view_each_of(struct sync_view *v, const struct rec_writeback_attachment *m, bool kept,
                      int (*each)(void *arg, const struct sync_object *o), void *arg);

/* Follows the chain of changes that an object's upload waits for, and calls each() for the object at its end.
 * v->reasons must be set. */
int sync_view_cause(struct sync_view *v, const struct sync_object *o,
                    int (*each)(void *arg, const struct sync_object *o), void *arg);
bool sync_view_is_whole(const struct sync_view *v, const struct rec_writeback_attachment *m);

int sync_control(struct sync_view *v, uint32_t attachment, enum writeback_command command, uint64_t inode);
/* Returns advice for an object's error. */
const char *sync_hint(const struct rec_writeback_entry *e);

enum flush_flag { FLUSH_OPEN_FILES = 1, FLUSH_FOR_READERS = 2 };
/* Waits until the store has all changes made before now, and shows the progress. Returns a status. */
int sync_flush(struct cli *cli, const char *argument, unsigned flags);
/* The last step of FLUSH_FOR_READERS: awaits or reports the removed files that a direct reader of the store would still
 * find. Returns a status. */
int sync_await_removed(struct sync_view *v);
