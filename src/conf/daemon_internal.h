/* SPDX-License-Identifier: Apache-2.0 */
/* What daemon.c (life), daemon_change.c (live options) and daemon_http.c (pages) share. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "conf/daemon.h"

enum daemon_phase { DAEMON_STARTING, DAEMON_RUNNING, DAEMON_STOPPING };

#define DAEMON_PAGES 6

struct daemon {
    const struct daemon_program *program;
    void *arg;         /* of the program's functions */
    const char *path;  /* of the configuration file; NULL: none, all defaults */
    const char **sets; /* --set; the strings are argv's */
    uint32_t n_sets;
    char **arguments;      /* in argv */
    struct config *config; /* in effect: as of the start, but for the live options */
    struct metrics *metrics;
    struct http *http;
    bool https;
    struct http_page pages[DAEMON_PAGES];
    int signal_fd, stop_fd;
    _Atomic bool failed; /* daemon_fail() was called */

    pthread_mutex_t change_lock; /* held for a change of options, before lock; guards files and overlay */
    struct config *files;        /* files and --set as last read */
    struct daemon_overlay *overlay;

    pthread_mutex_t lock;    /* guards what follows; held while a function of the program is called for a page */
    enum daemon_phase phase; /* the program's functions may be called: RUNNING */
    struct config *latest;   /* as of the last change, NULL before the first */
};

/* --- daemon_change.c */
void daemon_set_up_log(const struct daemon *d);
/* The files were read again. Takes fresh. */
void daemon_reloaded(struct daemon *d, struct config *fresh);
