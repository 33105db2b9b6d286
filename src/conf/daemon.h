/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What every daemon's main shares: command line, configuration, log, signals, the service manager, the HTTP port.
 *
 *     int main(int argc, char **argv)
 *     {
 *         struct daemon *d cleanup(daemon_free_p) = NULL;
 *         int status = daemon_new(&program, argc, argv, &d);       handles --help, --version, --check-config
 *         if (!d)
 *             return status;
 *         const struct worker_options *o = config_options(daemon_config(d), worker);
 *         if (...start the parts, which log why they cannot...)
 *             return DAEMON_FAILED;
 *         if (daemon_http(d, o->http_listen, o->http_port) < 0)
 *             return DAEMON_FAILED;
 *         status = daemon_run(d);                                  says READY; returns when it is time to stop
 *         ...stop the parts...
 *         return status;
 *     }
 *
 * Signals arrive on the main thread only, in daemon_run(): SIGTERM and SIGINT end it (the parts then drain; a second
 * one kills at once), SIGHUP re-reads the configuration. daemon_new() blocks them: call it before any thread is made.
 */
#pragma once

#include <stdint.h>

#include "conf/config.h"
#include "conf/http.h"
#include "conf/metrics.h"

/* Exit statuses of a daemon. A restart does not help against DAEMON_USAGE: units say RestartPreventExitStatus=2. */
enum daemon_status { DAEMON_OK = 0, DAEMON_FAILED = 1, DAEMON_USAGE = 2 };

/* The status to exit with when a part could not be made or started: DAEMON_USAGE for a data directory that is not
 * formatted, which waits for its administrator, else DAEMON_FAILED. */
int daemon_status_of(int error);

struct daemon;

struct daemon_program {
    const char *name;                             /* "cv-worker" */
    const char *summary;                          /* one line for --help */
    const struct option_section *const *sections; /* all of curvine.yaml */
    const struct option_section *const *own;      /* those this daemon reads, NULL-terminated: for --help */
    const char *arguments;         /* what follows the options, for --help: "PATH MOUNTPOINT"; NULL: nothing may */
    const char *(*commands)(void); /* the commands among these, lines for --help and the manual page; NULL: none */

    /* The functions below may be NULL. They are called while daemon_run() runs only, so they may use what is started
     * before it and stopped after it; arg is what daemon_set_arg() said. */
    /* Live options have changed: apply those that the parts do not read by themselves. Any thread, one at a time. */
    void (*reload)(void *arg, const struct config *config);
    /* A list among the options that the program can take over while it runs. After each reload of the files take_list() gets it, and
     * where it was set. It returns 0, or has logged why the old one stays. */
    const char *dynamic_list; /* "worker.dirs" */
    int (*take_list)(void *arg, const struct option_list *list, const char *origin);
    /* Asked by the watchdog and /healthz, on either thread: 0, or a negative code when only a restart helps. */
    int (*healthy)(void *arg);
    /* Asked by /readyz, on the HTTP thread: 0, or a negative code with the reason in why ("no leader yet"). */
    int (*ready)(void *arg, char *why, size_t why_size);
    /* The page /status: one JSON value, appended on the HTTP thread. Returns 0 or a negative code. */
    int (*status)(void *arg, struct buf *out);
};

/* Read command line and configuration, set up log and signals. When there is nothing to run (--help, or a mistake,
 * which is reported), *ret stays NULL and the exit status is returned. */
int daemon_new(const struct daemon_program *program, int argc, char **argv, struct daemon **ret);

/* Stops the HTTP port. */
struct daemon *daemon_free(struct daemon *d);
DEFINE_CLEANUP(struct daemon *, daemon_free)

void daemon_set_arg(struct daemon *d, void *arg);

/* Bring --config and --set (-c, -s) to the front, in their order: before and after a command they mean the same.
 * daemon_new() does it. */
void daemon_options_first(int argc, char **argv);

/* What followed the options on the command line, NULL-terminated. */
char **daemon_arguments(const struct daemon *d);

/* Those of a daemon that makes its own directory: "format --cluster ID [--dir DIR]", or "whose [--dir DIR]", with *ret_cluster
 * NULL, of daemon_arguments(), count with the rest of argv. *ret_dir stays as it is without --dir. Errors: -EINVAL it is something else (getopt may have said what). */
int daemon_format_arguments(int count, char **arguments, const char **ret_cluster, const char **ret_dir);

/* The configuration in effect, valid until daemon_free(). Only the fields of live options ever change. */
const struct config *daemon_config(const struct daemon *d);
const char *daemon_config_path(const struct daemon *d); /* NULL: it has no file */

/* What lies over the files: the cluster's settings (settings/check_in.h). */
struct daemon_overlay {
    /* Replace *config by one with the overlay's values. own: the sections that this daemon reads. */
    void (*apply)(struct daemon_overlay *o, const struct option_section *const *own, struct config **config);
};

/* Any thread, once the parts exist: put an overlay into effect, now and after each reload. NULL only forgets it. */
void daemon_set_overlay(struct daemon *d, struct daemon_overlay *o);

/* The registry its threads count in. */
struct metrics *daemon_metrics(const struct daemon *d);

/* Open the HTTP port with the pages /metrics /metrics.json /healthz /readyz /config /status; port 0: none. Logs errors. */
int daemon_http(struct daemon *d, const char *listen, uint32_t port);

/* 0 when there is none. */
uint16_t daemon_http_port(const struct daemon *d);

/* Tell the service manager we are ready, then wait: for a signal to stop (DAEMON_OK) or daemon_fail() (DAEMON_FAILED).
 * Meanwhile serves SIGHUP and the watchdog. */
int daemon_run(struct daemon *d);

/* Any thread: what the daemon lives from broke and has been logged; daemon_run() returns DAEMON_FAILED. */
void daemon_fail(struct daemon *d);

/* Any thread: end as SIGTERM does. */
void daemon_stop(struct daemon *d);
