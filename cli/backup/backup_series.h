/* SPDX-License-Identifier: Apache-2.0 */
/* Names, orders and prunes the backups that a schedule has made in one directory or store. Each backup is a directory
 * curvine-CLUSTER-TIME. A clock may have been wrong, so the position in the cluster's log decides which of two backups
 * is newer. Only a backup whose manifest cannot be read is ordered by its name. */
#pragma once

#include "base/text.h"
#include "base/uuid.h"

#define BACKUP_NAME_SIZE sizeof("curvine-01234567-20260131-235959.999Z")

struct backup_entry {
    char name[BACKUP_NAME_SIZE];
    uint64_t made_ms;     /* when the backup was made, in ms since 1970; precise to a second */
    uint64_t index;       /* the index of the backup's last log entry */
    uint32_t incarnation; /* the incarnation of the backup's log; 0: its manifest was not read */
    bool whole;           /* the backup has its manifest, which is written last */
    bool kept;
};

struct backup_series {
    struct backup_entry *all; /* sorted by cluster, then by name, or after backup_series_order() by age */
    uint32_t count;
};
void backup_series_fini(struct backup_series *s);

void backup_name(struct uuid cluster, uint64_t made_ns, char out[BACKUP_NAME_SIZE]);
bool backup_is_name(struct text name);
bool backup_same_cluster(const char *name, const char *other);

/* Adds a backup to the series. A name that does not have the form of a backup's is ignored. A name may be added twice.
 * Errors: -ENOMEM. */
int backup_series_add(struct backup_series *s, struct text name, bool whole);

/* Sorts the backups by age. Call it after all are added and their manifests are read. */
void backup_series_order(struct backup_series *s);

/* Finds the newest complete backup of the same cluster as the backup `like`. If `like` is NULL, all complete backups
 * must be of one cluster. Errors: -ENOENT; -ENOTUNIQ. */
int backup_series_newest(const struct backup_series *s, const char *like, const char **ret);

/* Applies the retention rule by setting `kept`. Call it once the backup `newest` is complete. It keeps the last `keep`
 * backups. It also keeps the first backup of each of the last `keep` intervals of every_ms, of the last 7 days and of
 * the last 8 weeks. So the extra backups that follow changes of keys do not push out the regular ones. Only periods
 * that have a backup count, so backups with one wrong date use up only one period. Backups that are later than
 * `newest`, or of another cluster, are kept too. */
void backup_series_thin(struct backup_series *s, const char *newest, uint32_t keep, uint64_t every_ms);
