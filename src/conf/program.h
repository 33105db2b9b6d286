/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the other programs of the project (cv-master, cv-journal ...), runs one and reads its response. */
#pragma once

#include <stddef.h>

/* Where a program is: beside this one, as in build/bin and /usr/bin; otherwise its bare name, for PATH. */
void program_path(const char *name, char *out, size_t size);

/* Run argv[0] to its end; ret gets the beginning of what it prints, zero-terminated; what it says on stderr is dropped. Root runs
 * it as the owner of dir, so that no file of root's stays there. It reads no configuration: a broken one does not matter. Returns its exit status. Errors: -ENOENT there is no such
 * program; -ECHILD a signal ended it; errno. */
int program_capture(const char *const *argv, const char *dir, char *ret, size_t size);
