/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What some workers have cached of frozen sets without versions. Once an object has changed in its store, that is the only copy of the
 * file. So commands that take cached data away look here first. A cluster without such a set costs one request.
 */
#pragma once

#include "cli/rpc/connect.h"
#include "client/rpc/cluster_map.h"

struct frozen_copy {
    char *path;
    uint64_t inode, size;
    uint64_t bytes;    /* that the chosen workers have; never 0 */
    bool is_pinned;    /* on one of them */
    bool is_elsewhere; /* another worker has all of it, and it is safe there */
};

struct frozen_search {
    struct curvine *cv;
    const struct cluster_map *map;
    const char *below; /* only files at or below this path; NULL: all */
    bool (*is_chosen)(struct frozen_search *s, uint64_t worker);
    /* Some files of one directory. An error ends the search. */
    int (*found)(struct frozen_search *s, const struct frozen_copy *files, unsigned count);
    bool skips_forbidden; /* directories that the caller may not list */

    unsigned sets;                      /* result: how many were searched */
    struct frozen_directory *directory; /* private */
};

bool frozen_lacks_versions(const struct rec_attachment *m);

/* Is the worker up, and neither failing nor about to leave? */
bool frozen_is_safe_on(const struct rec_worker *w);

/* Errors: of found(); of asking the leader or a worker; -CV_CANCELLED. */
int frozen_search_run(struct frozen_search *s);

/* Inside found(): may the store lack this file's bytes? The first call for a directory lists it there. */
bool frozen_copy_is_sole(struct frozen_search *s, const struct frozen_copy *file);
