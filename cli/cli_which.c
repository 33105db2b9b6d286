/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the cluster that a command works on, and names it in messages. Every command that a message recommends goes
 * through cli_typed(). That adds --dir, --config or --cluster, so that the user can type the command as it stands.
 */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/printable.h"
#include "cli/cli.h"
#include "cli/release.h"

const char *cli_config_path(struct cli *cli)
{
    static char in_dir[4096];
    if (cli->config_path)
        return cli->config_path;
    if (cli->dir) {
        snprintf(in_dir, sizeof(in_dir), "%s/curvine.yaml", cli->dir);
        return in_dir;
    }
    return config_client_path(in_dir, sizeof(in_dir));
}

bool cli_is_local(struct cli *cli, char *dir, size_t size)
{
    char whole[PATH_MAX];
    const char *path = cli->masters ? NULL : cli_config_path(cli);
    const char *slash = path && realpath(path, whole) ? strrchr(whole, '/') : NULL;
    return slash && strcmp(slash, "/curvine.yaml") == 0 &&
           snprintf(dir, size, "%.*s", (int)(slash - whole), whole) <= CONFIG_LOCAL_DIR_MAX &&
           config_local_is_set_up(dir);
}

bool release_find(struct cli *cli, struct release *ret)
{
    struct buf text cleanup(buf_fini) = {};
    struct release r;
    char path[PATH_MAX];
    const char *config = cli->masters ? NULL : cli_config_path(cli), *slash = config ? strrchr(config, '/') : NULL;
    if (!config)
        return false;
    snprintf(path, sizeof(path), "%.*skubernetes", slash ? (int)(slash + 1 - config) : 0, config);
    if (file_read_whole(path, 256, &text) < 0 ||
        sscanf((const char *)text.p, "%63[a-z0-9-] %63[a-z0-9.-] %u %63[a-z0-9.-]", r.space, r.name, &r.masters,
               r.controller) != 4)
        return false;
    if (ret)
        *ret = r;
    return true;
}

/* ---- naming the cluster in messages ----------------------------------------------------------------------------- */

/* Returns whether cv would find the same configuration without options. */
static bool is_usual(struct cli *cli)
{
    struct cli bare = {};
    char here[PATH_MAX], usual[PATH_MAX];
    const char *path = cli_config_path(cli);
    if (!path || !realpath(path, here))
        return false;
    path = cli_config_path(&bare);
    return path && realpath(path, usual) && strcmp(here, usual) == 0;
}

static int add_option(struct buf *b, const char *option, const char *value)
{
    return buf_printf(b, " %s %s", option, SHELL(value));
}

/* Adds --dir for cv local, which accepts only directories. */
static int add_local(struct cli *cli, struct buf *b)
{
    char here[PATH_MAX], usual[PATH_MAX];
    if (!cli_is_local(cli, here, sizeof(here)) && (!cli->dir || config_local_dir(cli->dir, here, sizeof(here)) < 0))
        return 0;
    bool same = config_local_dir(NULL, usual, sizeof(usual)) == 0 && strcmp(here, usual) == 0;
    return same ? 0 : add_option(b, "--dir", here);
}

/* Appends the option that selects the cluster, such as " --dir /x", if one is needed. */
static int add_options(struct cli *cli, bool local, struct buf *b)
{
    if (local)
        return add_local(cli, b);
    if (cli->masters)
        return add_option(b, "--cluster", cli->masters);
    if ((!cli->config_path && !cli->dir) || is_usual(cli))
        return 0;
    return cli->config_path ? add_option(b, "--config", cli->config_path) : add_option(b, "--dir", cli->dir);
}

/* Returns the length of the command name at p. Returns 0 if there is none, or if the command needs no cluster. */
static size_t command_at(const char *p, bool *ret_local)
{
    static const char *const alone[] = {"help", "version", "completion", "config"};
    char first[32], second[32], *words[] = {first, second, NULL};
    size_t n = strspn(p, "abcdefghijklmnopqrstuvwxyz"),
           more = p[n] == ' ' ? strspn(p + n + 1, "abcdefghijklmnopqrstuvwxyz-") : 0;
    int used = 1;
    if (!n || n >= sizeof(first) || more >= sizeof(second))
        return 0;
    snprintf(first, sizeof(first), "%.*s", (int)n, p);
    snprintf(second, sizeof(second), "%.*s", (int)more, more ? p + n + 1 : "");
    for (size_t i = 0; i < array_size(alone); i++)
        if (strcmp(first, alone[i]) == 0)
            return 0;
    /* cv cluster init works on this host's installation, not on a running cluster. */
    if (strncmp(p, "cluster init", 12) == 0)
        return 0;
    if (!cli_find(words, &used) && !cli_is_family(first))
        return 0;
    *ret_local = strcmp(first, "local") == 0;
    return used == 2 ? n + 1 + more : n;
}

/* Returns how far to advance from p: past a whole quoted name, or else one byte. So a quoted name is not rewritten,
 * even if it reads like a command. p[-1] must exist. */
static size_t skip_length(const char *p)
{
    const char *end = *p == '\'' && strchr(" :=/$", p[-1]) && strncmp(p, "'cv ", 4) != 0 ? strchr(p + 1, '\'') : NULL;
    while (end && strncmp(end, "'\\''", 4) == 0)
        end = strchr(end + 4, '\'');
    return end && !memchr(p, '\n', (size_t)(end - p)) ? (size_t)(end - p) + 1 : 1;
}

/* Returns whether the rest of the command at p already has an option that selects a cluster. */
static bool selects_cluster(const char *p)
{
    static const char *const options[] = {" --dir", " --cluster ", " --config"};
    for (; *p && !strchr(";,()\n", *p); p += skip_length(p))
        for (size_t i = 0; i < array_size(options); i++)
            if (strncmp(p, options[i], strlen(options[i])) == 0)
                return true;
    return false;
}

const char *cli_typed(struct cli *cli, const char *text)
{
    struct buf b = {};
    struct release pods;
    const bool in_pod = release_find(cli, &pods);
    int r = 0;
    for (const char *p = text; r == 0 && *p;) {
        bool local = false, begins = p == text || !(isalnum((unsigned char)p[-1]) || strchr("-/_.", p[-1]));
        size_t n = begins && strncmp(p, "cv ", 3) == 0 ? command_at(p + 3, &local) : 0;
        if (n && p[3 + n] != ':' &&
            !selects_cluster(p + 3 + n)) { /* "cv mount: ..." is a message's prefix, not a command */
            if (in_pod && (p - text < 3 || strncmp(p - 3, "-- ", 3) != 0))
                r = buf_printf(&b, "kubectl -n %s exec deploy/%s -- ", SHELL(pods.space), SHELL(pods.controller));
            r = r ?: buf_append(&b, p, local ? n + 3 : 2);
            r = r ? r : add_options(cli, local, &b);
            r = r || local ? r : buf_append(&b, p + 2, n + 1);
            p += 3 + n;
        } else {
            n = p == text ? 1 : skip_length(p);
            r = buf_append(&b, p, n);
            p += n;
        }
    }
    if (r < 0 || buf_append(&b, "", 1) < 0) {
        buf_fini(&b);
        return text;
    }
    struct cli_text *stored = malloc(sizeof(*stored) + b.n);
    if (stored) {
        memcpy(stored->text, b.p, b.n);
        stored->next = cli->texts;
        cli->texts = stored;
    }
    buf_fini(&b);
    return stored ? stored->text : text;
}
