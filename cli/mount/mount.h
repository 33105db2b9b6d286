/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two halves of cv mount: attaching an under file system to a path of the namespace, and mounting a path on this
 * host.
 */
#pragma once

#include "cli/cli.h"
#include "cli/mount/mount_options.h"
#include "cli/mount/attachment_params.h"
#include "client/curvine.h"
#include "wire/message.h"

#define ATTACHMENT_REQUEST_MS 60000 /* the leader asks the store, perhaps more than once */

struct attachment {
    const char *uri;   /* "": none, a scratch attachment */
    const char *path;  /* in the namespace: "/data" */
    uint8_t mode;      /* enum attachment_mode */
    uint32_t flags;    /* enum attachment_flag */
    uint8_t ack_mode;  /* enum attachment_ack */
    bool may_be_there; /* the path was not said: the same URI attached there already is what was meant */
    bool mode_given, ack_given;
    bool is_for_freeze;
    bool only_given; /* the leader adds no identity, region or endpoint of its own */
    struct attachment_params params;
};

/* Attach; with ATTACHMENT_CHECK in flags only try. Tells what was done (not in json), reports why not. Returns a status. */
int attachment_add(struct cli *cli, struct curvine *cv, struct attachment *a);

/* As attachment_add(), if m is at a->path. On success a->mode is that of m. */
int attachment_reuse(struct cli *cli, struct curvine *cv, struct attachment *a, const struct rec_attachment *m);

/* Has another URI the path, or has this URI the other path already? */
bool attachment_needs_other_path(struct curvine *cv, const char *uri, const char *path, const char *other);

struct text attachment_stored_value(const struct rec_attachment *m, const char *name); /* empty: the default */

const char *attachment_mode_name(uint8_t mode);
const char *attachment_ack_name(uint8_t ack); /* enum attachment_ack: "cluster", "quorum", ... */

int attachment_ack_parse(const char *name, uint8_t *ret); /* -EINVAL: there is none of that name */

/* What to do about a refusal; NULL: nothing is known. */
const char *attachment_hint_for(int r);

/* Parameters of write-back need an attachment with ATTACHMENT_WRITEBACK. Returns a status. */
int attachment_check_writeback_params(struct cli *cli, const struct attachment_params *p, uint32_t flags);

/* Where was a parameter found, or also given, that would lead the attachment to another store? NULL: there is none. */
const char *attachment_moved_by(const struct rec_attachment *m, const struct attachment_params *p, bool also_given);

/* Give what is attached other parameters; with ATTACHMENT_CHECK in flags only try. Tells and reports as attachment_add(). */
int attachment_update(struct cli *cli, struct curvine *cv, const struct rec_attachment *m,
                      const struct attachment_params *p, uint32_t flags,
                      bool *ret_changed); /* ret_changed may be NULL */

/* Change the ack mode of what is attached at a path ("/data"). Returns a status. */
int attachment_set_ack(struct cli *cli, struct curvine *cv, const char *path, uint8_t ack);

struct host_mounting {
    const char *path;  /* "/data" */
    const char *point; /* as the user wrote it */
    const struct mount_options *options;
    bool lasts;   /* beyond this command, so a local cluster remembers it */
    pid_t server; /* mount_point_check() has found exactly this mount, with this cv-fuse; 0: none */
};

/* What can be known before anything is done: is the mount point one, can this host mount. Absolute form to out. */
int mount_point_check(struct cli *cli, struct host_mounting *m, char *out, size_t size);

/* As cli_connect(), for the option `wait`: lock the bare directory, and try until it works. point: from mount_point_check(). */
int mount_await_cluster(struct cli *cli, const struct host_mounting *m, const char *point, struct curvine **ret);

/* Start cv-fuse in the background and wait until it serves. point: from mount_point_check(). */
int mount_here(struct cli *cli, const struct host_mounting *m, const char *point);

/* Mount again what the local cluster in dir remembers; or only say what is missing. Returns a status. */
int mounts_restore(struct cli *cli, const char *dir, bool only_prints);

/* Change the kernel's options of what is mounted there (mount -o remount). Returns a status. */
int mount_change(struct cli *cli, const struct host_mounting *m);
