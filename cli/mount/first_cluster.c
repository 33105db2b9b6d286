/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a local cluster for cv mount on a host that has none (first_cluster.h). */
#include "cli/mount/first_cluster.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/printable.h"
#include "cli/daemons/local.h"

static char dir[PATH_MAX]; /* cli->dir points here */

static bool names_masters(const struct cli *cli)
{
    for (uint32_t i = 0; i < cli->n_sets; i++)
        if (strncmp(cli->sets[i], "cluster.masters=", strlen("cluster.masters=")) == 0)
            return true;
    return cli->masters || getenv("CURVINE_MASTERS");
}

/* Returns whether the command refers to a local cluster, which need not exist. If so, dir is its directory. */
static bool find_dir(struct cli *cli)
{
    if (names_masters(cli))
        return false;
    if (cli_is_local(cli, dir, sizeof(dir)))
        return true;
    return !cli->config_path && (cli->dir || !cli_config_path(cli)) &&
           config_local_dir(cli->dir, dir, sizeof(dir)) == 0;
}

static unsigned count_stopped(unsigned *ret_all)
{
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    unsigned stopped = 0;
    *ret_all = local_daemons(dir, daemons);
    for (unsigned i = 0; i < *ret_all; i++)
        stopped += !local_pid(dir, &daemons[i]);
    return stopped;
}

bool first_cluster_is_wanted(struct cli *cli, bool requested)
{
    unsigned all;
    if (!requested && !(isatty(STDIN_FILENO) && isatty(STDERR_FILENO)))
        return false;
    if (!find_dir(cli))
        return false;
    const unsigned stopped = count_stopped(&all);
    if (requested || stopped < all)
        return requested && stopped;
    if (config_local_is_set_up(dir))
        print_text(stderr, "The cluster in %s is stopped. Start it? [y/N] ", dir);
    else
        print_text(stderr, "This host has no cluster. Start one of your own in %s? [y/N] ", dir);
    return cli_reads_yes();
}

int first_cluster_check(struct cli *cli)
{
    const uint64_t capacity = cli_number(cli, "capacity", 0);
    if (capacity && !find_dir(cli))
        return cli_usage(cli, "--capacity is for a local cluster, and this command names another one");
    return capacity ? local_check_capacity(cli, dir, capacity) : CLI_OK;
}

int first_cluster_start(struct cli *cli)
{
    const int status = local_up(
        cli, dir, (struct local_size){.masters = 1, .workers = 1, .capacity = cli_number(cli, "capacity", 0)}, false);
    if (status == CLI_OK)
        cli_say(cli, "it runs until you stop it: cv local down\n");
    return status;
}
