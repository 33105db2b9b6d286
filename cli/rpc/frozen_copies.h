/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files of frozen data sets without object versions that the chosen workers have cached. Once such a file's
 * object has changed in its store, the cache has the only copy. So commands that drop cached data search here first. In
 * a cluster without such a data set, the search costs one request. */
#pragma once

#include "cli/rpc/connect.h"
#include "client/rpc/cluster_map.h"

struct frozen_copy {
    char *path;
    uint64_t inode, size;
    uint64_t bytes;    /* the file's bytes that the chosen workers have cached; never 0 */
    bool is_pinned;    /* the file is pinned on a chosen worker */
    bool is_elsewhere; /* another worker that frozen_is_safe_on() accepts has the whole file */
};

struct frozen_search {
    struct curvine *cv;
    const struct cluster_map *map;
    const char *below; /* only files at or below this path; NULL: all */
    bool (*is_chosen)(struct frozen_search *s, uint64_t worker);
    /* Receives a batch of files of one directory. An error ends the search. */
    int (*found)(struct frozen_search *s, const struct frozen_copy *files, unsigned count);
    bool skips_forbidden; /* skip the directories that the caller may not list */

    unsigned sets;                      /* result: the number of sets searched */
    struct frozen_directory *directory; /* the directory being searched; private to frozen_copies.c */
};

bool frozen_lacks_versions(const struct rec_attachment *m);

/* Returns whether the worker is up, and neither failing nor about to leave. */
bool frozen_is_safe_on(const struct rec_worker *w);

/* Runs the search. Errors: of found(); of requests to the leader or a worker; -CV_CANCELLED. */
int frozen_search_run(struct frozen_search *s);

/* Returns whether the cache may have this file's only copy, because the store may lack its bytes. Call it only inside
 * found(). The first call for a directory lists that directory in the store. */
bool frozen_copy_is_sole(struct frozen_search *s, const struct frozen_copy *file);
