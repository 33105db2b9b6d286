/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/release.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "base/printable.h"

bool release_find(struct cli *cli, struct release *ret)
{
    struct buf text cleanup(buf_fini) = {0};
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

const char *release_pods(const struct release *r, const char *verb, const char *component, char out[RELEASE_WORDS_SIZE])
{
    snprintf(out, RELEASE_WORDS_SIZE,
             "kubectl -n %.63s %.10s pods -l app.kubernetes.io/instance=%s,app.kubernetes.io/component=%.20s",
             SHELL(r->space), SHELL(verb), r->name, component);
    return out;
}

const char *release_hint(struct cli *cli, const char *component)
{
    static char hint[RELEASE_WORDS_SIZE + 64];
    char pods[RELEASE_WORDS_SIZE];
    struct release r;
    if (!release_find(cli, &r) || !r.masters)
        return NULL;
    snprintf(hint, sizeof(hint), "look at their pods: %s -o wide", release_pods(&r, "get", component, pods));
    return hint;
}
