/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main function of cv-journal, one Raft voter of the masters' replicated log. Its threads:
 *
 *      main         signals, service manager                        (conf/daemon.h)
 *      journal      the loop: master's link, timer, the core        (journal/driver/journal_driver.h, journal/link/journal_link.h)
 *      log-writer   batches and syncs the log                       (journal/driver/journal_writer.h)
 *      check-in     gets the cluster's settings from the leader
 *      file threads of the loop, at most 4: reading old entries for a master that is far behind
 *      HTTP         metrics, health, status                         (conf/http.h)
 *      RocksDB's own: flush and compaction, two
 *
 * cv-journal format, join, check, dump, compare, rejoin, force-new-cluster are tools for its directory:
 * journal/tool/journal_tool.h.
 */
#include "base/os/crash.h"
#include "base/os/descriptors.h"
#include "base/printable.h"
#include "bin/healthy.h"
#include <libgen.h>
#include <stdio.h>

#include "bin/keys.h"
#include "bin/sections.h"
#include "conf/daemon.h"
#include "journal/journal.h"
#include "journal/tool/journal_tool.h"
#include "meta/format/meta_format.h"
#include "rocks/rocks_abort.h"
#include "settings/check_in.h"

static int is_ready(void *arg, char *why, size_t why_size)
{
    return journal_ready(arg, why, why_size);
}

static int write_status(void *arg, struct buf *out)
{
    return journal_status(arg, out);
}

static void reload(void *arg, const struct config *config)
{
    journal_reload(arg, config_options(config, journal));
}

static const struct option_section *const own_sections[] = {&cluster_section, &journal_section, &log_section, NULL};

static const struct daemon_program program = {
    .name = "cv-journal",
    .summary = "one voter of the replicated log",
    .sections = curvine_sections,
    .own = own_sections,
    .healthy = loops_are_running,
    .arguments = "[COMMAND ...]",
    .commands = journal_tool_commands,
    .ready = is_ready,
    .status = write_status,
    .reload = reload,
};

static int run(struct daemon *d, struct journal *j)
{
    char socket[PATH_MAX];
    snprintf(socket, sizeof(socket), "%s", journal_socket(j));
    struct check_in_options o = {.role = RPC_JOURNAL,
                                 .feature_level = META_FEATURE_LEVEL,

                                 .run_dir = dirname(socket)};
    journal_identity(j, &o.cluster, &o.id);
    return check_in_run(d, &o);
}

int main(int argc, char **argv)
{
    crash_report_init("cv-journal");
    descriptors_raise_limit(DESCRIPTORS_OF_JOURNAL);
    if (journal_tool_is(argc, argv)) {
        rocks_abort_explain("the log", "journal.dir", "run the command again after the repair");
        return journal_tool_main(argc, argv, curvine_sections);
    }
    struct daemon *d cleanup(daemon_free_p) = NULL;
    int status = daemon_new(&program, argc, argv, &d);
    if (!d)
        return status;
    if (daemon_arguments(d)[0]) {
        print_text(stderr, "cv-journal: unknown command '%s'\nTry: cv-journal --help\n", daemon_arguments(d)[0]);
        return DAEMON_USAGE;
    }
    const struct journal_options *o = config_options(daemon_config(d), journal);
    const struct cluster_options *cluster = config_options(daemon_config(d), cluster);
    struct journal_config config = {
        .options = o, .run_dir = cluster->run_dir, .io = (enum loop_backend)cluster->io, .metrics = daemon_metrics(d)};
    if ((status = daemon_open_keys(d, o->dir)) != DAEMON_OK)
        return status;
    rocks_abort_explain("the log", o->dir, "after the repair, run cv-journal check and start again");
    struct journal *j cleanup(journal_stop_p) = NULL;
    int r = journal_start(&config, &j);
    if (r < 0)
        return daemon_status_of(r);
    daemon_set_arg(d, j);
    if (daemon_http(d, o->http_listen, o->http_port) < 0)
        return DAEMON_FAILED;
    return run(d, j);
}
