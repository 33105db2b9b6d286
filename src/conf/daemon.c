/* SPDX-License-Identifier: Apache-2.0 */
/* The start, the main loop and the stop of a daemon (daemon.h). The main thread sleeps in poll() on a signalfd, and
 * on an eventfd by which other threads stop it. The program's functions are called only in that loop, for the HTTP
 * pages (daemon_http.c) and for changes of options (daemon_change.c). */
#include "conf/daemon.h"

#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/os/heap.h"
#include "base/log.h"
#include "base/old_glibc.h"
#include "conf/common_options.h"
#include "conf/config_internal.h"
#include "conf/daemon_internal.h"
#include "conf/program.h"
#include "conf/man.h"
#include "conf/options_doc.h"

#define CERTIFICATE_MS 1000 /* how often the certificate files of the HTTP port are checked */

struct daemon *daemon_free(struct daemon *d)
{
    if (!d)
        return NULL;
    d->http = http_stop(d->http);
    d->metrics = metrics_free(d->metrics);
    d->latest = config_free(d->latest);
    d->files = config_free(d->files);
    pthread_mutex_destroy(&d->change_lock);
    d->config = config_free(d->config);
    closep(&d->signal_fd);
    closep(&d->stop_fd);
    pthread_mutex_destroy(&d->lock);
    free(d->sets);
    free(d);
    return NULL;
}

/* Logs each problem of a configuration on a separate line. */
static void log_problems(struct config *c)
{
    char *all cleanup(freep) = strdup(config_errors(c));
    for (char *rest = all, *line; rest && (line = strsep(&rest, "\n"));)
        if (*line)
            log_line(LOG_LEVEL_ERROR, 0, "configuration: %s", line);
}

/* Builds the configuration from the defaults, the files and --set, and validates it. Logs all problems. */
static int read_config(const struct daemon *d, struct config **ret)
{
    struct config *c cleanup(config_free_p) = NULL;
    int r = config_new(d->program->sections, &c);
    if (r < 0)
        return log_error(r, "configuration");
    r = config_read(c, d->path, d->sets, d->n_sets);
    if (r < 0) {
        log_problems(c);
        return r;
    }
    *ret = take(c);
    return 0;
}

static const char usual_options[] =
    "  -c, --config FILE        read FILE (else $CURVINE_CONFIG, else /etc/curvine/curvine.yaml if it is there)\n"
    "  -s, --set SECTION.KEY=V  set one option, over what the file says; may be repeated\n"
    "      --check-config       read the configuration, say what is wrong with it, exit 0 or 2\n"
    "  -h, --help               this text; --man: the same as a manual page\n"
    "  -V, --version            the version\n";
static const char usual_signals[] = "SIGTERM, SIGINT drain and stop; SIGHUP re-reads the configuration.";
static const char usual_statuses[] =
    "0 stopped when told to, 1 failed, 2 wrong usage or configuration, or a data directory that is not formatted.";

static void print_help(const struct daemon_program *p)
{
    printf("%s: %s\n\nUsage: %s [options]%s%s\n%s\n", p->name, p->summary, p->name, p->arguments ? " " : "",
           p->arguments ? p->arguments : "", usual_options);
    if (p->commands)
        printf("Commands for its data directory, while it does not run; options may come before or after:\n%s\n",
               p->commands());
    printf("Signals: %s\nExit status: %s\n", usual_signals, usual_statuses);
    struct buf out cleanup(buf_fini) = {};
    int r = 0;
    for (uint32_t i = 0; r == 0 && p->own[i]; i++) {
        r = buf_append(&out, "\n", 1);
        if (r == 0)
            r = options_help(p->own[i], &out);
    }
    fwrite(out.p, 1, out.n, stdout);
}

static int write_man(const struct daemon_program *p, struct buf *out)
{
    char usage[256];
    snprintf(usage, sizeof(usage), "%s [options]%s%s\n", p->name, p->arguments ? " " : "",
             p->arguments ? p->arguments : "");
    int r = man_head(out, p->name, 8, p->summary);
    r = r < 0 ? r : man_section(out, "SYNOPSIS");
    r = r < 0 ? r : man_lines(out, usage);
    r = r < 0 ? r : man_section(out, "OPTIONS");
    r = r < 0 ? r : man_terms(out, usual_options);
    if (p->commands) {
        r = r < 0 ? r : man_section(out, "COMMANDS");
        r = r < 0 ? r
                  : man_text(out, "For its data directory, while it does not run. Options may come before or after.");
        r = r < 0 ? r : man_lines(out, p->commands());
    }
    r = r < 0 ? r : man_section(out, "CONFIGURATION");
    r = r < 0 ? r : man_text(out, "The sections of curvine.yaml this program reads:");
    r = r < 0 ? r : options_man(p->own, out);
    r = r < 0 ? r : man_section(out, "SIGNALS");
    r = r < 0 ? r : man_text(out, usual_signals);
    r = r < 0 ? r : man_section(out, "EXIT STATUS");
    r = r < 0 ? r : man_text(out, usual_statuses);
    r = r < 0 ? r : man_section(out, "SEE ALSO");
    return r < 0 ? r : man_text(out, "cv(1), curvine.yaml(5)");
}

static void print_man(const struct daemon_program *p)
{
    struct buf out cleanup(buf_fini) = {};
    if (write_man(p, &out) == 0)
        fwrite(out.p, 1, out.n, stdout);
}

/* Returns how many arguments the --config or --set at argv[i] takes up, or 0 for any other argument. */
static int usual_option(int argc, char **argv, int i)
{
    static const char *const names[] = {"-c", "-s", "--config", "--set"};
    for (size_t k = 0; k < array_size(names); k++) {
        size_t n = strlen(names[k]);
        if (strcmp(argv[i], names[k]) == 0)
            return i + 1 < argc ? 2 : 1;
        if (strncmp(argv[i], names[k], n) == 0 && (n == 2 || argv[i][n] == '='))
            return 1;
    }
    return 0;
}

void daemon_options_first(int argc, char **argv)
{
    int end = 1; /* the index after the options that are in front already */
    for (int i = 1, n; i < argc && strcmp(argv[i], "--") != 0; i += n ? n : 1) {
        n = usual_option(argc, argv, i);
        for (int k = 0; k < n; k++, end++) {
            char *moved = argv[i + k];
            memmove(&argv[end + 1], &argv[end], (size_t)(i + k - end) * sizeof(*argv));
            argv[end] = moved;
        }
    }
}

enum { OPTION_CHECK_CONFIG = 256, OPTION_MAN };

/* Parses the command line. Returns false if there is nothing to run, and then *ret_status is the exit status. */
static bool parse_command_line(struct daemon *d, int argc, char **argv, bool *ret_check, int *ret_status)
{
    static const struct option names[] = {
        {"config", required_argument, NULL, 'c'},
        {"set", required_argument, NULL, 's'},
        {"check-config", no_argument, NULL, OPTION_CHECK_CONFIG},
        {"help", no_argument, NULL, 'h'},
        {"man", no_argument, NULL, OPTION_MAN},
        {"version", no_argument, NULL, 'V'},
        {},
    };
    *ret_status = DAEMON_OK;
    daemon_options_first(argc, argv);
    for (int c; (c = getopt_long(argc, argv, "+c:s:hV", names, NULL)) != -1;)
        switch (c) {
        case 'c': d->path = optarg; break;
        case 's': d->sets[d->n_sets++] = optarg; break;
        case OPTION_CHECK_CONFIG: *ret_check = true; break;
        case 'h': print_help(d->program); return false;
        case OPTION_MAN: print_man(d->program); return false;
        case 'V': printf("%s " CV_VERSION "\n", d->program->name); return false;
        default: /* getopt has already reported the unknown option */
            fprintf(stderr, "Try '%s --help'.\n", d->program->name);
            *ret_status = DAEMON_USAGE;
            return false;
        }
    d->arguments = argv + optind;
    if (argv[optind] && !d->program->arguments) {
        fprintf(stderr, "%s: unexpected argument '%s'\nTry '%s --help'.\n", d->program->name, argv[optind],
                d->program->name);
        *ret_status = DAEMON_USAGE;
        return false;
    }
    return true;
}

/* Returns the default configuration file. A file that the user has named must exist, but the installed one may be
 * missing. */
static const char *usual_config(void)
{
    const char *path = config_default_path();
    return getenv("CURVINE_CONFIG") || access(path, F_OK) == 0 ? path : NULL;
}

static int open_descriptors(struct daemon *d)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    int r = pthread_sigmask(SIG_BLOCK, &set, NULL);
    if (r)
        return -r;
    signal(SIGPIPE, SIG_IGN);
    d->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    d->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return d->signal_fd < 0 || d->stop_fd < 0 ? -errno : 0;
}

int daemon_new(const struct daemon_program *program, int argc, char **argv, struct daemon **ret)
{
    log_set_name(program->name);
    struct daemon *d cleanup(daemon_free_p) = calloc(1, sizeof(*d));
    if (!d)
        return DAEMON_FAILED;
    *d = (struct daemon){.program = program, .signal_fd = -1, .stop_fd = -1};
    pthread_mutex_init(&d->lock, NULL);
    pthread_mutex_init(&d->change_lock, NULL);
    d->sets = calloc((size_t)argc + 1, sizeof(*d->sets));
    if (!d->sets)
        return DAEMON_FAILED;

    int status;
    bool check = false;
    if (!parse_command_line(d, argc, argv, &check, &status))
        return status;
    if (!d->path)
        d->path = usual_config();
    if (d->path && config_is_toml(d->path) && strcmp(program->name, "cv-fuse") != 0) {
        log_error(-EINVAL, "%s: only clients read TOML; cv config sample prints a curvine.yaml", d->path);
        return DAEMON_USAGE;
    }
    if (read_config(d, &d->config) < 0)
        return DAEMON_USAGE;
    if (check) {
        printf("%s: the configuration is valid\n", d->path ? d->path : "no file, all defaults");
        return DAEMON_OK;
    }
    daemon_set_up_log(d);
    int r = open_descriptors(d);
    if (r == 0)
        r = config_copy(d->config, &d->files);
    if (r == 0)
        r = metrics_new(&d->metrics);
    if (r < 0) {
        log_error(r, "start");
        return DAEMON_FAILED;
    }
    if (!d->arguments[0]) /* log the start only for a real run, not for a command such as "format" */
        log_info("%s " CV_VERSION ", configuration: %s", program->name, d->path ? d->path : "none, all defaults");
    *ret = take(d);
    return DAEMON_OK;
}

int daemon_status_of(int error)
{
    return error == -CV_NOT_FORMATTED ? DAEMON_USAGE : DAEMON_FAILED;
}

void daemon_set_arg(struct daemon *d, void *arg)
{
    d->arg = arg;
}

char **daemon_arguments(const struct daemon *d)
{
    return d->arguments;
}

int daemon_format_arguments(int count, char **arguments, const char **ret_cluster, const char **ret_dir, bool *ret_open)
{
    static const struct option names[] = {{"cluster", required_argument, NULL, 'C'},
                                          {"dir", required_argument, NULL, 'd'},
                                          {"open", no_argument, NULL, 'o'},
                                          {}};
    *ret_cluster = NULL;
    *ret_open = false;
    optind = 0; /* restart getopt, which daemon_new() has used */
    for (int c; (c = getopt_long(count, arguments, "d:", names, NULL)) != -1;) {
        if (c == '?')
            return -EINVAL;
        if (c == 'o')
            *ret_open = true;
        else
            *(c == 'd' ? ret_dir : ret_cluster) = optarg;
    }
    if (strcmp(arguments[0], *ret_cluster ? "format" : "whose") != 0 || arguments[optind])
        return -EINVAL;
    return 0;
}

const char *daemon_config_path(const struct daemon *d)
{
    return d->path;
}

const struct config *daemon_config(const struct daemon *d)
{
    return d->config;
}

struct metrics *daemon_metrics(const struct daemon *d)
{
    return d->metrics;
}

static void reload(struct daemon *d)
{
    sd_notifyf(0, "RELOADING=1\nMONOTONIC_USEC=%llu", (unsigned long long)(clock_read(CLOCK_MONOTONIC) / NS_PER_US));
    struct config *fresh = NULL;
    if (read_config(d, &fresh) < 0)
        log_error(0, "reload refused, keeping the old configuration");
    else
        daemon_reloaded(d, fresh);
    sd_notify(0, "READY=1");
}

/* Handles the pending signals. Returns true if the daemon must stop. */
static bool take_signals(struct daemon *d)
{
    struct signalfd_siginfo info;
    bool stop = false;
    while (!stop && read(d->signal_fd, &info, sizeof(info)) == sizeof(info)) {
        if (info.ssi_signo == SIGHUP) {
            reload(d);
        } else if (program_obeys(info.ssi_pid)) {
            log_info("stopping: signal %s", sigabbrev_np((int)info.ssi_signo));
            stop = true;
        }
    }
    return stop;
}

static void set_phase(struct daemon *d, enum daemon_phase phase)
{
    pthread_mutex_lock(&d->lock);
    d->phase = phase;
    pthread_mutex_unlock(&d->lock);
}

/* Pings the service manager's watchdog as long as the program reports that it is healthy. */
static void feed_watchdog(struct daemon *d)
{
    int r = d->program->healthy ? d->program->healthy(d->arg) : 0;
    if (r == 0)
        sd_notify(0, "WATCHDOG=1");
    else
        log_error(r, "not healthy, systemd will restart this program");
}

/* Lets the stop signals kill the process again, so that a second signal can end a drain that hangs. */
static void let_signals_kill(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

int daemon_run(struct daemon *d)
{
    uint64_t watchdog_us = 0, trim_ns = clock_ns() + HEAP_TRIM_MS * NS_PER_MS;
    const bool watched = sd_watchdog_enabled(0, &watchdog_us) > 0;
    int timeout_ms = watched ? (int)min(watchdog_us / 3000, (uint64_t)HEAP_TRIM_MS) : HEAP_TRIM_MS;
    if (d->https && timeout_ms > CERTIFICATE_MS)
        timeout_ms = CERTIFICATE_MS;
    set_phase(d, DAEMON_RUNNING);
    sd_notify(0, "READY=1");
    log_info("ready");

    struct pollfd fds[] = {{.fd = d->signal_fd, .events = POLLIN}, {.fd = d->stop_fd, .events = POLLIN}};
    for (bool stop = false; !stop;) {
        if (watched)
            feed_watchdog(d);
        http_refresh(d->http);
        heap_trim_if_due(&trim_ns);
        if (poll(fds, array_size(fds), timeout_ms) < 0 && errno != EINTR) {
            log_error(-errno, "poll");
            daemon_fail(d);
        }
        if (fds[0].revents)
            stop = take_signals(d);
        if (fds[1].revents)
            stop = true;
    }
    sd_notify(0, "STOPPING=1");
    set_phase(d, DAEMON_STOPPING);
    let_signals_kill();
    return atomic_load(&d->failed) ? DAEMON_FAILED : DAEMON_OK;
}

void daemon_stop(struct daemon *d)
{
    uint64_t one = 1;
    ssize_t written = write(d->stop_fd, &one, sizeof(one)); /* a failure is harmless: the eventfd is then set already */
    (void)written;
}

void daemon_fail(struct daemon *d)
{
    atomic_store(&d->failed, true);
    daemon_stop(d);
}
