/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the cluster's settings (cv config set) inside one daemon. They override its configuration files, and those
 * for this host override those for all hosts. Only --set on the command line takes precedence over them. Each setting
 * is validated separately, so that an invalid one leaves the others in effect. Any thread may call these functions. */
#pragma once

#include <limits.h>
#include <pthread.h>

#include "conf/daemon.h"
#include "wire/message.h"

struct settings {
    struct daemon *daemon;
    /* Set the callbacks below before the first use, or leave them zero. */
    /* Writes the path of the directory that keeps a copy of the settings, which the daemon uses when it starts while no
     * leader responds. */
    void (*dir)(void *arg, char *out, size_t size);
    /* Replaces a file in that directory in the daemon's own way, so that a hanging disk does not block it. `name` is a
     * string literal. */
    int (*replace)(void *arg, const char *name, const void *p, size_t n);
    /* Runs the checks that only the daemon can make. Returns 0, or a negative code with the reason in `why`. */
    int (*fits)(void *arg, const struct config *config, char *why, size_t why_size);
    void *arg;

    char host[HOST_NAME_MAX + 1];
    struct daemon_overlay overlay;
    pthread_mutex_t lock; /* protects the fields below */
    struct buf encoded;   /* the settings in force, as an encoded REC settings */
    struct buf unapplied; /* a list of REC unapplied: the settings that are not in effect here */
    uint32_t unapplied_count;
};

void settings_init(struct settings *s, struct daemon *d);
void settings_fini(struct settings *s);

/* Applies the copy in `dir`, if there is one. */
void settings_load(struct settings *s);

/* Applies these settings. May block on the disk. Errors: -CV_BAD_MESSAGE; -ENOMEM. */
int settings_change(struct settings *s, struct text encoded);

/* Returns the settings that are not in effect here. The list borrows from *texts. */
struct wire_list settings_unapplied(struct settings *s, struct buf *texts);
