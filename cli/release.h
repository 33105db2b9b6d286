/* SPDX-License-Identifier: Apache-2.0 */
/* Detects whether cv runs in a pod of a Helm release, so that its advice can use kubectl. The chart describes the
 * release in the file "kubernetes" beside curvine.yaml. */
#pragma once

#include "cli/cli.h"

struct release {
    char space[64], name[64]; /* the release's namespace and name, both with only the characters of a host name */
    unsigned masters;         /* the number of master pods; 0: the cluster runs elsewhere */
    char controller[64];      /* the Deployment whose pod users run cv in */
};

/* Returns whether cv runs in a pod of a Helm release, and describes it in *ret, which may be NULL. */
bool release_find(struct cli *cli, struct release *ret);

/* Formats the command for all pods of a component: "kubectl -n NS VERB pods -l ...". */
#define RELEASE_WORDS_SIZE 256
const char *release_pods(const struct release *r, const char *verb, const char *component,
                         char out[RELEASE_WORDS_SIZE]);

/* Returns advice to check these pods, valid until the next call. Returns NULL if the release does not run the
 * cluster. */
const char *release_hint(struct cli *cli, const char *component);
