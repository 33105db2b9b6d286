/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv trash lists, restores and purges removed files. The master identifies an entry by its directory's inode and its
 * name, so the command builds the paths.
 *
 *      cmd_trash.c          list, purge, keep        cmd_trash_restore.c  restore
 *      trash_entries.c      the entries of an attachment, with their paths
 *      trash.c              options, paths of removed files, the session
 */
#pragma once

#include <limits.h>

#include "cli/rpc/connect.h"

#define TRASH_GROUPS_MAX 1024

struct trash {
    struct cli *cli;
    struct curvine *cv;
    struct rec_op_head head;
    struct curvine_caller caller;
    uint32_t groups[TRASH_GROUPS_MAX];
    uint8_t packed_groups[TRASH_GROUPS_MAX * sizeof(uint32_t)];
    struct buf attachments_body;
    struct msg_attachment_list_response attachments;

    /* The selection: entries at or below this path that were removed within these times. */
    char path[PATH_MAX]; /* the root is "" */
    uint64_t first_ns, last_ns;
    const char *to;
    bool dry_run;
};

struct trash_entry {
    char *path; /* below an unknown directory, the path is ATTACHMENT/(lost INODE)/NAME */
    uint64_t removed_ns, inode, parent, size;
    uint32_t mode, removed_by;
};

/* The entries of one attachment, oldest first. */
struct trash_entries {
    struct trash_entry *all;
    size_t count, capacity;
};

/* Silently purges all entries of a path, before its attachment is detached. Returns the status. */
int trash_empty(struct cli *cli, const char *argument);

/* Prints a notice if this attachment's trash does not keep the files that its store already has. */
void trash_print_limit(struct cli *cli, const struct rec_attachment *m);
void trash_print_limit_at(struct cli *cli, struct curvine *cv, const char *path);

/* ---- trash_entries.c ---- */

int trash_entries_load(struct trash *t, const struct rec_attachment *m, struct trash_entries *ret);
void trash_entries_fini(struct trash_entries *l);
bool trash_is_meant(const struct trash *t, const struct trash_entry *e);

/* Creates the table of cv trash list, for cli_print(). */
struct out *trash_table(struct trash *t);
void trash_row(struct out *o, const struct trash_entry *e);

/* ---- trash.c; the functions that return a status report their failures ------------------------------------------ */

int trash_read_flags(struct trash *t);
/* Resolves an argument to a path of the namespace. It is ":/PATH", or a path below a mount of this host. It need not
 * exist. */
int trash_path(struct cli *cli, const char *argument, char out[PATH_MAX]);
int trash_open(struct trash *t, const char *argument);
void trash_fini(struct trash *t);

/* Returns whether this attachment can have entries at or below the path. */
bool trash_concerns(const struct trash *t, const struct rec_attachment *m);
/* Finds the attachment that contains the path. */
int trash_attachment(struct trash *t, struct rec_attachment *ret);
