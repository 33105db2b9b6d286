/* SPDX-License-Identifier: Apache-2.0 */
/* Detects the Helm release in whose pod cv runs, and formats kubectl commands for advice (release.h). */
#include "cli/release.h"

#include <stdio.h>

#include "base/printable.h"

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
