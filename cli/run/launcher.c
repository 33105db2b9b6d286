/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what launchers say about a job (launcher.h). */
#include "cli/run/launcher.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "io/net.h"

#define ADDRESSES_MAX 16

/* The first row whose variables are set counts. An inner launcher comes before one that may have started it. */
static const struct launcher_row {
    const char *mark, *rank, *tasks;
    const char *first[2]; /* variables that name the first host */
    const char *job[3];   /* variables that distinguish jobs */
    bool fails_together;
} rows[] = {
    {"TORCHELASTIC_RUN_ID",
     "RANK",
     "WORLD_SIZE",
     {"MASTER_ADDR"},
     {"TORCHELASTIC_RUN_ID", "TORCHELASTIC_RESTART_COUNT", "MASTER_PORT"},
     true},
    {"PET_NNODES", "PET_NODE_RANK", "PET_NNODES", {"PET_MASTER_ADDR", "MASTER_ADDR"}, {"PET_MASTER_PORT"}},
    {"OMPI_COMM_WORLD_SIZE",
     "OMPI_COMM_WORLD_RANK",
     "OMPI_COMM_WORLD_SIZE",
     {"MASTER_ADDR", "SLURM_JOB_NODELIST"},
     {"PMIX_NAMESPACE"},
     true},
    {"MPI_LOCALNRANKS", "PMI_RANK", "PMI_SIZE", {"MASTER_ADDR", "SLURM_JOB_NODELIST"}, {"SLURM_JOB_ID"}, true},
    {"SLURM_STEP_ID",
     "SLURM_PROCID",
     "SLURM_STEP_NUM_TASKS",
     {"SLURM_STEP_NODELIST"},
     {"SLURM_JOB_ID", "SLURM_STEP_ID"}},
    {"MASTER_ADDR", "RANK", "WORLD_SIZE", {"MASTER_ADDR"}, {"MASTER_PORT"}},
};

/* Copies the first host of a list, which may have Slurm's ranges: "gpu[07-12,15],x" gives "gpu07". */
static void first_host_of(const char *list, char ret[ADDRESS_HOST_MAX])
{
    size_t n = 0;
    for (const char *p = list; *p && *p != ',' && n < ADDRESS_HOST_MAX - 1;) {
        const size_t digits = *p == '[' ? strspn(p + 1, "0123456789") : 0;
        if (digits && strchr(p, ']') && strchr("-,]", p[1 + digits]) && n + digits < ADDRESS_HOST_MAX) {
            memcpy(ret + n, p + 1, digits);
            n += digits;
            p = strchr(p, ']') + 1;
        } else {
            ret[n++] = *p++;
        }
    }
    ret[n] = '\0';
}

static int resolve(const char *host, struct net_address ret[ADDRESSES_MAX])
{
    char text[ADDRESS_TEXT_MAX];
    return net_resolve(address_join(host, 1, text), 0, ret, ADDRESSES_MAX);
}

/* Writes the address from which this host would send to `to`. It sends nothing. */
static int source_for(const struct net_address *to, char ret[ADDRESS_HOST_MAX])
{
    struct net_address from;
    int fd cleanup(closep) = socket(to->any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const int r = fd < 0 || connect(fd, &to->any, to->n) < 0 ? -errno : net_local(fd, &from);
    return r ?: getnameinfo(&from.any, from.n, ret, ADDRESS_HOST_MAX, NULL, 0, NI_NUMERICHOST) ? -EINVAL : 0;
}

static bool is_this_host(const char *host)
{
    struct net_address addresses[ADDRESSES_MAX];
    char name[ADDRESS_HOST_MAX] = "", source[ADDRESS_HOST_MAX];
    if (gethostname(name, sizeof(name) - 1) == 0 && strcmp(name, host) == 0)
        return true;
    for (int i = 0, n = resolve(host, addresses); i < n; i++)
        if (getnameinfo(&addresses[i].any, addresses[i].n, name, sizeof(name), NULL, 0, NI_NUMERICHOST) == 0 &&
            (strncmp(name, "127.", 4) == 0 || (source_for(&addresses[i], source) == 0 && strcmp(source, name) == 0)))
            return true;
    return false;
}

int launcher_self(const struct launcher *l, char ret[ADDRESS_HOST_MAX])
{
    struct net_address addresses[ADDRESSES_MAX];
    if (l->is_first) /* here the name may resolve to a loopback address, so the others resolve it themselves */
        return snprintf(ret, ADDRESS_HOST_MAX, "%s", l->first) < 0 ? -EINVAL : 0;
    int r = resolve(l->first, addresses);
    for (int i = 0, n = r; i < n && r != 0; i++)
        r = source_for(&addresses[i], ret);
    return r;
}

static bool read_number(const char *variable, uint32_t *ret)
{
    char *end;
    const char *text = getenv(variable);
    const unsigned long n = strtoul(text, &end, 10);
    *ret = (uint32_t)n;
    return end != text && !*end && n <= LAUNCHER_TASKS_MAX;
}

static int read_row(struct cli *cli, const struct launcher_row *row, const char *hosts, struct launcher *l)
{
    if (!read_number(row->rank, &l->rank) || !read_number(row->tasks, &l->tasks) || l->rank >= l->tasks)
        return cli_usage(cli, "%s=%s and %s=%s: expected a rank, and a fixed number of tasks above it", row->rank,
                         getenv(row->rank), row->tasks, getenv(row->tasks));
    for (size_t i = 0; !hosts && i < array_size(row->first) && row->first[i]; i++)
        hosts = getenv(row->first[i]);
    if (!hosts && l->tasks > 1)
        return cli_usage(cli, "the launcher does not name the host of rank 0: add --hosts HOST");
    first_host_of(hosts ?: "", l->first);
    l->is_first = l->rank == 0 || is_this_host(l->first);
    l->fails_together = row->fails_together;
    for (size_t i = 0; i < array_size(row->job) && row->job[i]; i++)
        if (buf_printf(&l->job, "%s\n", getenv(row->job[i]) ?: "") < 0)
            return cli_fail(cli, -ENOMEM, NULL, "read %s", row->job[i]);
    return CLI_OK;
}

/* Without a launcher, each host runs one task, and its place in the list is its rank. */
static int read_hosts(struct cli *cli, const char *hosts, struct launcher *l)
{
    char host[ADDRESS_HOST_MAX];
    bool found = false;
    if (strchr(hosts, '['))
        return cli_usage(cli, "--hosts %s: name each host, without brackets", hosts);
    first_host_of(hosts, l->first);
    for (const char *p = hosts; *p; p += strcspn(p, ","), p += strspn(p, ","), l->tasks++) {
        first_host_of(p, host);
        if (!found && (found = is_this_host(host)))
            l->rank = l->tasks;
    }
    l->is_first = l->rank == 0;
    if (!found)
        return cli_usage(cli, "--hosts %s has no name or address of this host", hosts);
    return buf_printf(&l->job, "%s\n", hosts) < 0 ? cli_fail(cli, -ENOMEM, NULL, "read --hosts") : CLI_OK;
}

int launcher_read(struct cli *cli, struct launcher *ret)
{
    const char *hosts = cli_value(cli, "hosts");
    const struct launcher_row *row = rows;
    while (row < rows + array_size(rows) && !(getenv(row->mark) && getenv(row->rank) && getenv(row->tasks)))
        row++;
    const int status = row < rows + array_size(rows) ? read_row(cli, row, hosts, ret)
                       : hosts                       ? read_hosts(cli, hosts, ret)
                                                     : CLI_OK;
    if (status != CLI_OK)
        return status;
    if (ret->tasks <= 1) {
        ret->tasks = 1;
        ret->is_first = true;
        snprintf(ret->first, sizeof(ret->first), "127.0.0.1");
        return buf_printf(&ret->job, "pid %d\n", (int)getpid()) < 0 ? cli_fail(cli, -ENOMEM, NULL, "start") : CLI_OK;
    }
    if (!*ret->first || !address_is_host(ret->first))
        return cli_usage(cli, "the job's first host, '%s', is neither a name nor an address", ret->first);
    return CLI_OK;
}

void launcher_fini(struct launcher *l)
{
    buf_fini(&l->job);
}
