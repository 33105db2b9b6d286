/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets the address on which this host's daemons listen. In an open cluster, whoever reaches a port can do everything.
 * So a cluster of one host listens on its loopback, until "cv cluster init --listen ADDRESS" changes that. The choice
 * is stored in host.yaml, which curvine.yaml beside it overrides.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "base/file.h"
#include "cli/daemons/host.h"
#include "io/net.h"
#include "base/syntax/address.h"

bool host_is_loopback(const char *address)
{
    static const char *const begins[] = {"unix:", "127.", "localhost:", "[::1]"};
    for (size_t i = 0; i < array_size(begins); i++)
        if (strncmp(address, begins[i], strlen(begins[i])) == 0)
            return true;
    return strcmp(address, "localhost") == 0 || strcmp(address, "::1") == 0;
}

/* Checks that a program of this host can listen on the address. */
static int try_address(const char *address)
{
    char text[ADDRESS_TEXT_MAX];
    struct net_address a;
    int fd cleanup(closep) = -1;
    int r = net_resolve(address_join(address, 0, text), 0, &a, 1);
    return r < 0 ? r : net_listen(&a, 0, &fd);
}

/* Returns where curvine.yaml itself sets a different listen address for the master or the worker, or NULL. */
static const char *set_elsewhere(const struct config *config, const char *host_file, const char *address)
{
    static const char *const sections[] = {"master", "worker"};
    for (size_t i = 0; i < array_size(sections); i++) {
        struct option_ref ref;
        char why[OPTION_MESSAGE_MAX], value[OPTION_WRITTEN_MAX];
        if (config_find(config_sections(config), text_of(sections[i]), TEXT("listen"), &ref, why) < 0 ||
            config_text(config, sections[i], "listen", value, sizeof(value)) < 0)
            continue;
        const char *origin = config_origin(config, ref);
        if (strcmp(origin, "default") != 0 && strncmp(origin, host_file, strlen(host_file)) != 0 &&
            strcmp(value, address) != 0)
            return origin;
    }
    return NULL;
}

static int write_file(const char *path, const char *address, const char *master_port)
{
    struct buf b cleanup(buf_fini) = {};
    char master[ADDRESS_TEXT_MAX];
    int r = buf_printf(&b, "# Written by \"cv cluster init\", which changes it: cv cluster init --listen ADDRESS.\n"
                           "# curvine.yaml overrides it.\n");
    if (!address_is_wildcard(address) &&
        !host_is_loopback(address)) /* clients cannot use the loopback, so name the master */
        r = r
                ?: buf_printf(&b, "cluster:\n  masters: [\"%s\"]\n",
                              address_join(address, (uint32_t)strtoul(master_port, NULL, 10), master));
    r = r ?: buf_printf(&b, "master:\n  listen: \"%s\"\nworker:\n  listen: \"%s\"\n", address, address);
    if (!host_is_loopback(address)) /* unused with one voter, but voters added later must reach the journal */
        r = r ?: buf_printf(&b, "journal:\n  listen: \"%s\"\n", address);
    return r ?: file_replace(AT_FDCWD, path, &(struct file_content){b.p, b.n, 0644, .ignore_umask = true});
}

int host_listen(struct cli *cli, const char *address, bool requested)
{
    char path[4096], port[OPTION_WRITTEN_MAX];
    const struct config *config;
    if (cli_config(cli, &config) < 0)
        return CLI_USAGE;
    int r = config_host_path(cli_config_path(cli), path, sizeof(path));
    if (r < 0)
        return cli_fail(cli, r, NULL, "configuration");
    const char *elsewhere = set_elsewhere(config, path, address);
    if (elsewhere && requested)
        return cli_usage(cli, "--listen %s: %s says where to listen and overrides this: change it there", address,
                         elsewhere);
    if (elsewhere)
        return CLI_OK; /* curvine.yaml has chosen the address */
    r = strpbrk(address, "\"\\\n") ? -EINVAL : try_address(address);
    if (r < 0)
        return cli_fail(cli, r, "an address of this host (ip address), or :: for all of them", "--listen %s", address);
    r = config_text(config, "master", "port", port, sizeof(port));
    if (r == 0)
        r = write_file(path, address, port);
    if (r < 0)
        return cli_fail(cli, r, "be root: sudo cv cluster init", "write '%s'", path);
    if (host_is_loopback(address))
        cli_say(cli, "listens on %s: only this host can reach it. For others: cv cluster init --listen ::\n", address);
    else
        cli_say(cli,
                "listens on %s: unless the cluster is closed, whoever reaches its ports can do everything; cv cluster "
                "status says which\n",
                address);
    return CLI_OK;
}
