/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the configuration for a command of cv, from the defaults, curvine.yaml and the global options. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "auth/auth_ring.h"
#include "cli/cli.h"

/* Returns whether the command needs the key file. It does not if it must work on a host whose key is missing or
 * damaged. */
static bool needs_keys(const struct cli *cli)
{
    static const char *const without[] = {"config check", "config show", "config diff", "config explain", "auth init"};
    for (size_t i = 0; cli->command && i < array_size(without); i++)
        if (strcmp(cli->command->name, without[i]) == 0)
            return false;
    return true;
}

int cli_add_set(struct cli *cli, const char *key, const char *value)
{
    const size_t size = strlen(key) + strlen(value) + sizeof("=");
    const char **sets = reallocarray(cli->sets, cli->n_sets + 1ul, sizeof(*sets));
    struct cli_text *t = sets ? malloc(sizeof(*t) + size) : NULL;
    cli->sets = sets ?: cli->sets;
    if (!t)
        return -ENOMEM;
    snprintf(t->text, size, "%s=%s", key, value);
    t->next = cli->texts;
    cli->texts = t;
    cli->sets[cli->n_sets++] = t->text;
    return 0;
}

static void say_no_cluster(struct cli *cli)
{
    const bool restores = cli->command && strcmp(cli->command->name, "restore") == 0 && !cli_flag(cli, "drill");
    cli_say(cli, "cv: no cluster in '%s': it has no curvine.yaml\n  try: %s\n", cli->dir,
            restores ? "first create one: cv local up; cv local down; then remove its master, journal and worker, and "
                       "replace its cluster.key, as 'Backup and restore' in operations.md says"
                     : "check --dir, or make one: cv local up");
}

int cli_config(struct cli *cli, const struct config **ret)
{
    if (cli->config) {
        *ret = cli->config;
        return 0;
    }
    struct config *c cleanup(config_free_p) = NULL;
    int r = config_new(cli->sections, &c);
    if (r < 0) {
        cli_fail(cli, r, NULL, "configuration");
        return r;
    }
    char masters[4096];
    uint32_t n = 0;
    const char **sets cleanup(freep) = calloc(cli->n_sets + 1u, sizeof(*sets));
    if (!sets)
        return -ENOMEM;
    if (cli->masters) {
        snprintf(masters, sizeof(masters), "cluster.masters=%s", cli->masters);
        sets[n++] = masters;
    }
    for (uint32_t i = 0; i < cli->n_sets; i++)
        sets[n++] = cli->sets[i];
    r = config_read(c, cli_config_path(cli), sets, n);
    if (r < 0 && cli->dir && !cli->config_path && access(cli_config_path(cli), F_OK) < 0 && errno == ENOENT)
        say_no_cluster(cli);
    else if (r < 0)
        fprintf(stderr, "%s", config_errors(c));
    const struct auth_ring_options keys = {.config = c, .config_path = cli_config_path(cli)};
    if (r < 0 || (needs_keys(cli) && (r = auth_process_open(&keys)) < 0)) {
        (void)failure_name(r);
        return r;
    }
    *ret = cli->config = take(c);
    return 0;
}
