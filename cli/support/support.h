/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv support collects logs, configuration and status into an archive for a bug report. Each file of the archive is a
 * "part". A separate process gathers each part, all in parallel, so a hang costs only one part. No part touches a
 * mount.
 *
 *      cmd_support.c       runs the parts, and writes the archive
 *      support_parts.c     the list of parts
 *      support_secrets.c   removes secrets from a text        support_tar.c   the format of the archive
 */
#pragma once

#include <sys/types.h>

#include "cli/cli.h"

#define SUPPORT_PARTS_MAX  128
#define SUPPORT_PART_BYTES (4 << 20) /* a longer part keeps only its end */
#define SUPPORT_NAME_MAX   80

struct support_part {
    char name[SUPPORT_NAME_MAX]; /* the part's file name in the archive */
    /* Runs in the part's process. Writes the part to stdout and errors to stderr. Returns an exit status. */
    int (*gather)(struct cli *cli, char *source);
    char source[1024];
    pid_t pid;
    int out, err; /* the part's stdout and stderr, as files in memory */
};

/* Lists the parts of the archive. Returns their number. */
unsigned support_parts(struct cli *cli, struct support_part ret[SUPPORT_PARTS_MAX]);

/* Appends the text with "***" in place of keys, tokens, signatures and passwords. Errors: -ENOMEM. */
int support_without_secrets(struct text text, struct buf *out);

/* These functions append a file, or the end marker, to a .tar.gz. Errors: -ENOMEM. */
int support_tar_add(struct buf *archive, const char *name, struct text content);
int support_tar_end(struct buf *archive);
