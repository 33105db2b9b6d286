/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The shared part of every daemon's main(): command line, configuration, log, signals, the service manager, the HTTP
 * port.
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
 *         status = daemon_run(d);                                  reports READY; returns when it is time to stop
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

/* The exit statuses of a daemon. A restart does not help against DAEMON_USAGE, so the systemd units have
 * RestartPreventExitStatus=2. */
enum daemon_status { DAEMON_OK = 0, DAEMON_FAILED = 1, DAEMON_USAGE = 2 };

/* Returns the exit status for an error during the start. A data directory that is not formatted gives DAEMON_USAGE,
 * because it needs its administrator. Anything else gives DAEMON_FAILED. */
int daemon_status_of(int error);

struct daemon;

struct daemon_program {
    const char *name;                             /* "cv-worker" */
    const char *summary;                          /* one line for --help */
    const struct option_section *const *sections; /* all sections of curvine.yaml, including those of other programs */
    const struct option_section *const *own;      /* the sections that this daemon reads, NULL-terminated; for --help */
    const char *arguments; /* the arguments after the options, for --help: "PATH MOUNTPOINT"; NULL: none are allowed */
    /* Returns the daemon's commands, as lines for --help and the manual page; may be NULL. */
    const char *(*commands)(void);

    /* The functions below may be NULL. They are called only while daemon_run() runs, so they may use the daemon's
     * components that start before it and stop after it. `arg` is the value of daemon_set_arg(). */
    /* Called when dynamic options have changed, to apply those that the daemon's components do not reread by
     * themselves. Any thread, one at a time. */
    void (*reload)(void *arg, const struct config *config);
    /* A list option that the program can apply while it runs. After each reload of the files, take_list() gets the list
     * and its origin. It returns 0, or logs why the old list stays. */
    const char *dynamic_list; /* the option's name, such as "worker.dirs" */
    int (*take_list)(void *arg, const struct option_list *list, const char *origin);
    /* Called by the watchdog on the main thread, and by /healthz on the HTTP thread. Returns 0, or a negative code when
     * only a restart helps. */
    int (*healthy)(void *arg);
    /* Called by /readyz, on the HTTP thread. Returns 0, or a negative code with the reason in `why` ("no leader
     * yet"). */
    int (*ready)(void *arg, char *why, size_t why_size);
    /* Appends the page /status as one JSON value, on the HTTP thread. Returns 0 or a negative code. */
    int (*status)(void *arg, struct buf *out);
};

/* Reads command line and configuration, and sets up log and signals. When there is nothing to run (--help, or a
 * mistake, which is reported), *ret stays NULL and the exit status is returned. */
int daemon_new(const struct daemon_program *program, int argc, char **argv, struct daemon **ret);

/* Stops the HTTP port, and frees the daemon. */
struct daemon *daemon_free(struct daemon *d);
DEFINE_CLEANUP(struct daemon *, daemon_free)

void daemon_set_arg(struct daemon *d, void *arg);

/* Moves --config and --set (-c, -s) to the front, in their order, so that they mean the same before and after a
 * command. daemon_new() calls this. */
void daemon_options_first(int argc, char **argv);

/* Returns the arguments that followed the options on the command line, NULL-terminated. */
char **daemon_arguments(const struct daemon *d);

/* Parses the `count` arguments from daemon_arguments() for a daemon that formats its directory: "format --cluster ID
 * [--dir DIR] [--open]", or "whose [--dir DIR]", which sets *ret_cluster to NULL. Without --dir, *ret_dir is unchanged.
 * Errors:
 * -EINVAL the arguments are something else (getopt may have printed a message). */
int daemon_format_arguments(int count, char **arguments, const char **ret_cluster, const char **ret_dir,
                            bool *ret_open);

/* Returns the configuration in effect, valid until daemon_free(). Only the fields of dynamic options ever change. */
const struct config *daemon_config(const struct daemon *d);
const char *daemon_config_path(const struct daemon *d); /* returns NULL if there is no configuration file */

/* An overlay overrides the files with the cluster's settings (settings/check_in.h). */
struct daemon_overlay {
    /* Replaces *config by one with the overlay's values. `own` has the sections that this daemon reads. */
    void (*apply)(struct daemon_overlay *o, const struct option_section *const *own, struct config **config);
};

/* Applies the cluster's settings (the overlay) on top of the files, now and after each reload. NULL unregisters the
 * overlay, but leaves the current values in effect. Any thread may call this once the daemon's components have
 * started. */
void daemon_set_overlay(struct daemon *d, struct daemon_overlay *o);

/* Returns the daemon's registry of metrics. */
struct metrics *daemon_metrics(const struct daemon *d);

/* Opens the HTTP port with the pages /metrics /metrics.json /healthz /readyz /config /status. Port 0 opens none. Logs
 * errors. */
int daemon_http(struct daemon *d, const char *listen, uint32_t port);

/* Returns the number of the HTTP port, or 0 if there is none. */
uint16_t daemon_http_port(const struct daemon *d);

/* Notifies the service manager that the daemon is ready. Then waits for a signal to stop (DAEMON_OK) or for
 * daemon_fail() (DAEMON_FAILED), and while it waits serves SIGHUP and the watchdog. */
int daemon_run(struct daemon *d);

/* Makes daemon_run() return DAEMON_FAILED. Any thread calls this after it has logged the failure of an essential
 * component. */
void daemon_fail(struct daemon *d);

/* Stops the daemon as SIGTERM does. Any thread may call this. */
void daemon_stop(struct daemon *d);
