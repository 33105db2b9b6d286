/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of cv restore that find and verify a backup, and create the first node's data directories from it. */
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
    const char *self, *revoke; /* revoke: comma-separated key names, "all" or "none" */
    struct backup_place place;
    /* The names of the chosen and the newest backup in a series. */
    char name[BACKUP_NAME_SIZE], newest[BACKUP_NAME_SIZE];
    uint32_t series_incarnation; /* the latest incarnation among the series' backups of this cluster */
    /* The name of a backup, to consider only backups of the same cluster. NULL: the series must have one cluster. */
    const char *like;
    char from[BACKUP_PATH_SIZE]; /* the local directory with the backup's files */
    struct manifest manifest;
    struct backup_facts facts, later;
    const char *later_name;  /* names the newer state in x->later: a backup or the running cluster; NULL: none */
    struct buf valid, ended; /* the comma-separated keys that stay valid, and that are revoked */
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
