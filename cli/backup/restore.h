/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of cv restore that read a backup, and make a node of it. */
#pragma once

#include "cli/backup/backup_facts.h"
#include "cli/backup/backup_place.h"

/* The configured directories of the new cluster's first node. */
struct node_dirs {
    char master[4100], journal[4100];
};

/* The identity of the restored cluster. */
struct identity {
    bool same; /* the restored cluster keeps the id of the backup */
    uint32_t incarnation;
    struct uuid cluster;
};

struct restore {
    struct cli *cli;
    bool dry_run, without_keys, drill;
    const char *self, *revoke; /* `revoke` has names of keys with commas, "all" or "none" */
    struct backup_place place;
    /* The names of the chosen and the newest backup in a series. */
    char name[BACKUP_NAME_SIZE], newest[BACKUP_NAME_SIZE];
    uint32_t series_incarnation; /* the latest incarnation of its cluster in the series */
    /* Only backups of the same cluster as this backup count; NULL: the series must have one cluster. */
    const char *like;
    char from[BACKUP_PATH_SIZE]; /* the local directory with the backup's files */
    struct manifest manifest;
    struct backup_facts facts, later;
    const char *later_name;  /* NULL: no later state is known */
    struct buf valid, ended; /* names of keys, with commas */
    enum access_mode access;
    bool in_use; /* this host's directories are in use, or the cluster runs */
    struct node_dirs dirs;
    struct identity id;
};
void restore_fini(struct restore *x);

static inline const char *words_of(const struct buf *b)
{
    return b->n ? (const char *)b->p : NULL;
}

/* The three functions below return an exit status. */
int restore_find(struct restore *x); /* selects the backup in x->place */
int restore_read(struct restore *x); /* fetches and verifies the selected backup */
int restore_check_cluster_keys(const struct restore *x, const struct config *config);

/* Creates the node in x->dirs. Errors: -ECHILD if a tool has failed and printed its reason; errno. */
int restore_found_node(const struct restore *x);
