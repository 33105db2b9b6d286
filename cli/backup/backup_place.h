/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, uploads, downloads and removes the backups in a "place", which is a directory of this host or a store. In the
 * functions, `name` is a backup in the place, and "" is the place itself. */
#pragma once

#include <limits.h>

#include "cli/backup/backup_scratch.h"
#include "cli/backup/backup_series.h"
#include "cli/mount/attachment_params.h"
#include "cli/rpc/connect.h"
#include "job/job_end.h"
#include "manifest/manifest.h"

#define BACKUP_PATH_SIZE (PATH_MAX + 320)

/* A directory or a store that holds backups. Start with a zeroed struct. */
struct backup_place {
    char where[PATH_MAX];
    struct buf texts;
    struct wire_list params;       /* the store's parameters, as REC attachment_param */
    struct job_ends store;         /* opened at the first use */
    uint32_t keep;                 /* how many backups the place's schedule keeps; 0: it has no schedule */
    uint64_t every_ms;             /* the interval of the place's schedule; 0: it has none */
    char why[JOB_WHY_SIZE];        /* the store's message for the last error */
    struct backup_scratch scratch; /* holds the downloaded files */
};
void backup_place_fini(struct backup_place *p);

/* The three functions below return an exit status. */
int backup_place_of_schedule(struct cli *cli, struct curvine *cv, struct backup_place *p, uint64_t *ret_revision);
int backup_place_read(struct cli *cli, struct backup_place *p, const char *argument);
int backup_place_fail(struct cli *cli, const struct backup_place *p, int r, const char *verb);

bool backup_place_is_store(const struct backup_place *p);
char *backup_place_path(const struct backup_place *p, const char *name, char out[BACKUP_PATH_SIZE]);

/* Checks that the place is empty. Errors: -ENOTEMPTY. */
int backup_place_check_empty(struct backup_place *p);
/* Calls each() for the place and for each directory in it. `whole` means that the directory has a manifest. A name may
 * be reported several times, and some of those calls may have `whole` false although it has a manifest. */
int backup_place_each(struct backup_place *p, int (*each)(void *arg, struct text name, bool whole), void *arg);
/* Lists a schedule's backups in order. It reads each manifest. */
int backup_place_list(struct backup_place *p, struct backup_series *ret);
int backup_place_remove(struct backup_place *p, const char *name);

/* Like manifest_copy(), but into a store. */
int backup_place_upload(struct backup_place *p, const char *name, const char *from, const struct manifest *m,
                        int (*copied)(void *arg, uint64_t bytes), void *arg);
/* Reads a backup's manifest. Errors: those of manifest_read(), and the store's. */
int backup_place_manifest(struct backup_place *p, const char *name, struct manifest *ret);
/* Provides a local directory with the backup, which lasts as long as *p. */
int backup_place_fetch(struct backup_place *p, const char *name, char out[BACKUP_PATH_SIZE]);
