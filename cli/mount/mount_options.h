/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses mount options in the form of fstab and mount(8): "noexec,_netdev,masters=a:8995;b:8995". A table gives the
 * meaning of each. An option goes to the kernel, becomes a setting of cv-fuse, is ignored (it is meant for mount(8) or
 * systemd, or is always true), or is refused with a reason.
 */
#pragma once

#include "base/text.h"
#include "cli/cli.h"

#define MOUNT_SETS_MAX 8

struct mount_options {
    bool over, allow_other;
    bool waits;                 /* wait for the masters forever; the unmounted directory refuses writes meanwhile */
    bool remount;               /* change the kernel's options of an existing mount */
    char kernel[512];           /* the options for the kernel, in order: "noexec,sync" */
    char *sets[MOUNT_SETS_MAX]; /* the settings for cv-fuse: "fuse.attr_timeout_ms=2000ms" */
    unsigned n_sets;
    char *copy; /* the values point into this string */
};

/* Parses a list of options. Those that name the cluster or a deadline go to cli, and their strings live as long as o.
 * Errors: -EINVAL, with the reason in why; -ENOMEM. */
int mount_options_parse(struct mount_options *o, struct cli *cli, const char *list, char *why, size_t size);

void mount_options_fini(struct mount_options *o);
