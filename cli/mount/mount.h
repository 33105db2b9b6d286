/* SPDX-License-Identifier: Apache-2.0 */
/* The two halves of cv mount: attaching a store to a path of the namespace, and mounting a path on this host. */
#pragma once

#include "cli/cli.h"
#include "cli/mount/mount_options.h"
#include "cli/mount/attachment_params.h"
#include "client/curvine.h"
#include "wire/message.h"

/* The timeout for attaching: the leader contacts the store, perhaps more than once. */
#define ATTACHMENT_REQUEST_MS 60000

struct attachment {
    const char *uri;   /* the URI of the store; "" for a scratch attachment */
    const char *path;  /* the path in the namespace: "/data" */
    uint8_t mode;      /* enum attachment_mode */
    uint32_t flags;    /* enum attachment_flag */
    uint8_t ack_mode;  /* enum attachment_ack */
    bool may_be_there; /* cv chose the path, so an existing attachment of this URI there counts as success */
    bool mode_given, ack_given;
    bool is_for_freeze;
    bool only_given; /* the leader must not add its own identity, region or endpoint */
    struct attachment_params params;
};

/* Attaches, or with ATTACHMENT_CHECK in flags only tests. Prints the result (not in JSON) or the failure. Returns a
 * status. */
int attachment_add(struct cli *cli, struct curvine *cv, struct attachment *a);

/* As attachment_add(), for the case that m already exists at a->path. On success a->mode is the mode of m. */
int attachment_reuse(struct cli *cli, struct curvine *cv, struct attachment *a, const struct rec_attachment *m);

/* Returns whether two URIs are equal, ignoring final slashes. */
bool attachment_same_uri(struct text a, struct text b);

/* Returns whether `uri` should be attached at `other` instead of `path`: another URI is attached at `path`, or this URI
 * is already attached at `other`. */
bool attachment_needs_other_path(struct curvine *cv, const char *uri, const char *path, const char *other);

struct text attachment_stored_value(const struct rec_attachment *m, const char *name); /* empty: the default */

const char *attachment_ack_name(uint8_t ack); /* enum attachment_ack: "cluster", "quorum", ... */

int attachment_ack_parse(const char *name, uint8_t *ret); /* -EINVAL: unknown name */

/* Returns advice for an error, or NULL. */
const char *attachment_hint_for(int r);

/* Checks that write-back parameters are only given to an attachment with ATTACHMENT_WRITEBACK. Returns a status. */
int attachment_check_writeback_params(struct cli *cli, const struct attachment_params *p, uint32_t flags);

/* Checks whether a parameter would point the attachment at another store. Returns that parameter's origin, or NULL. It
 * checks the parameters that cv has found in the environment, and with also_given those that the user has given. */
const char *attachment_moved_by(const struct rec_attachment *m, const struct attachment_params *p, bool also_given);

/* Changes an attachment's parameters, or with ATTACHMENT_CHECK in flags only tests. Prints as attachment_add() does. */
int attachment_update(struct cli *cli, struct curvine *cv, const struct rec_attachment *m,
                      const struct attachment_params *p, uint32_t flags,
                      bool *ret_changed); /* ret_changed may be NULL */

/* Changes the ack mode of the attachment at path ("/data"). Returns a status. */
int attachment_set_ack(struct cli *cli, struct curvine *cv, const char *path, uint8_t ack);

struct host_mounting {
    const char *path;  /* the directory of the namespace to mount, such as "/data" */
    const char *point; /* the mount point as the user wrote it */
    const struct mount_options *options;
    bool lasts;   /* the mount outlives this command, so a local cluster remembers it */
    pid_t server; /* the cv-fuse that already serves exactly this mount (mount_point_check()); 0: none */
};

/* Checks in advance that the mount point is valid and that this host can mount. Writes the absolute path to out. */
int mount_point_check(struct cli *cli, struct host_mounting *m, char *out, size_t size);

/* As cli_connect(), for the mount option `wait`. Makes the unmounted directory refuse writes, and retries until the
 * cluster responds. point comes from mount_point_check(). */
int mount_await_cluster(struct cli *cli, const struct host_mounting *m, const char *point, struct curvine **ret);

/* Starts cv-fuse in the background and waits until it serves. point comes from mount_point_check(). */
int mount_here(struct cli *cli, const struct host_mounting *m, const char *point);

/* Restores the mounts that the local cluster in dir remembers, or only prints the missing ones. Returns a status. */
int mounts_restore(struct cli *cli, const char *dir, bool only_prints);

/* Changes the kernel's options of an existing mount (mount -o remount). Returns a status. */
int mount_change(struct cli *cli, const struct host_mounting *m);
