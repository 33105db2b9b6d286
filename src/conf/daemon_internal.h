/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the private state of a daemon's main(), which daemon.c (start and stop), daemon_change.c (dynamic options)
 * and daemon_http.c (pages) share. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "conf/daemon.h"

enum daemon_phase { DAEMON_STARTING, DAEMON_RUNNING, DAEMON_STOPPING };

#define DAEMON_PAGES 6

struct daemon {
    const struct daemon_program *program;
    void *arg;         /* the argument for the program's callbacks */
    const char *path;  /* the configuration file; NULL: none, all defaults */
    const char **sets; /* the values of --set, which point into argv */
    uint32_t n_sets;
    char **arguments;      /* the arguments after the options; points into argv */
    struct config *config; /* the configuration in effect: the values from the start, except for the dynamic options */
    struct metrics *metrics;
    struct http *http;
    bool https;
    struct http_page pages[DAEMON_PAGES];
    int signal_fd, stop_fd;
    _Atomic bool failed; /* daemon_fail() was called */

    pthread_mutex_t change_lock; /* held for a change of options, and taken before `lock`; protects files and overlay */
    struct config *files;        /* files and --set as last read */
    struct daemon_overlay *overlay;

    pthread_mutex_t lock;    /* protects the fields below; held while a page calls a function of the program */
    enum daemon_phase phase; /* the program's functions may be called only in DAEMON_RUNNING */
    struct config *latest;   /* the configuration as of the last change; NULL before the first */
};

/* --- daemon_change.c */
void daemon_set_up_log(const struct daemon *d);
/* Applies the configuration that was just reloaded from the files. Takes ownership of `fresh`. */
void daemon_reloaded(struct daemon *d, struct config *fresh);
