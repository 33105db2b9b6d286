/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and formats permissions and owners. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Applies "644", "u+x,go-w" or "a=rX" to mode under umask. X always counts for a directory. Errors: -EINVAL. */
int mode_parse(const char *s, uint32_t mode, uint32_t umask, uint32_t *ret);

/* Formats a mode as "drwxr-sr-t". */
char *mode_format(uint32_t mode, char out[11]);

/* Parses "user:group", "user" or ":group", with names or numbers. An omitted part is UINT32_MAX. `why` gets the message
 * of a failure. Errors: -EINVAL. */
int owner_parse(const char *s, uint32_t *ret_uid, uint32_t *ret_gid, char *why, size_t size);

/* These functions format the name of a user or group, or else its number. */
char *user_format(uint32_t uid, char *out, size_t size);
char *group_format(uint32_t gid, char *out, size_t size);

const char *type_name(uint32_t mode); /* "file", "directory", "symlink", ... */
