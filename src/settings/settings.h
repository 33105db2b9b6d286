/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cluster's settings inside one daemon. They lie over its files: first those for all hosts, then those for this
 * host. Only --set on its command line is stronger. Each setting is checked alone, so that one which does not fit here
 * leaves the others in effect. Any thread.
 */
#pragma once

#include <limits.h>
#include <pthread.h>

#include "conf/daemon.h"
#include "wire/message.h"

struct settings {
    struct daemon *daemon;
    /* Set these before the first use, or leave them zero. */
    /* The directory where a copy is kept, for a start while no leader answers. */
    void (*dir)(void *arg, char *out, size_t size);
    /* Replaces a file in that directory, for a daemon that goes on when its disk hangs. name is a literal. */
    int (*replace)(void *arg, const char *name, const void *p, size_t n);
    /* What only the daemon can check. Returns 0, or a negative code with the reason in why. */
    int (*fits)(void *arg, const struct config *config, char *why, size_t why_size);
    void *arg;

    char host[HOST_NAME_MAX + 1];
    struct daemon_overlay overlay;
    pthread_mutex_t lock; /* guards what follows */
    struct buf encoded;   /* REC settings */
    struct buf unapplied; /* REC unapplied each */
    uint32_t unapplied_count;
};

void settings_init(struct settings *s, struct daemon *d);
void settings_fini(struct settings *s);

/* Put the copy in dir into effect, if there is one. */
void settings_load(struct settings *s);

/* Put these into effect. May wait for the disk. Errors: -CV_BAD_MESSAGE; -ENOMEM. */
int settings_change(struct settings *s, struct text encoded);

/* Those that are not in effect here. The list borrows from *texts. */
struct wire_list settings_unapplied(struct settings *s, struct buf *texts);
