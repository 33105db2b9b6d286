/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the files that hold cluster keys and client keys. A key file has one key a line (auth_key.h); the
 * first is preferred. Empty lines and lines that begin with '#' are ignored. In the file of a cluster key, a line
 * "closed" or "tls" sets the cluster's access mode from its first start on.
 */
#pragma once

#include <sys/types.h>

#include "auth/auth_key.h"

#define AUTH_CLUSTER_FILE "cluster.key" /* the file lies beside curvine.yaml */
#define AUTH_CLIENT_FILE  "client.key"
#define AUTH_FILE_KEYS    4
#define AUTH_FILE_MAX     4096 /* bytes */

struct auth_file {
    struct auth_key keys[AUTH_FILE_KEYS];
    uint32_t count;
    enum access_mode mode;
};

void auth_file_wipe(struct auth_file *f);

/* Parses the text of a key file. Errors: -CV_KEY_BAD the text has no key, too many, or a line of another kind. */
int auth_file_parse(struct text text, struct auth_file *ret);
/* Reads and parses a key file. Errors: those of auth_file_parse(); errno. */
int auth_file_read(const char *path, struct auth_file *ret);

/* Writes the file atomically and durably, with mode 0600, or 0640 if group is not -1. Errors: -EEXIST unless `replaces`
 * is set; errno. */
int auth_file_write(const char *path, const struct auth_file *f, gid_t group, bool replaces);
/* Like auth_file_write(), but writes any text. */
int auth_file_write_text(const char *path, struct text text, gid_t group, bool replaces);

/* Returns "open", "closed" or "tls". */
const char *access_mode_name(enum access_mode mode);
/* Parses the name of an access mode. Returns ACCESS_UNSET for an unknown name. */
enum access_mode access_mode_of(struct text name);
