/* SPDX-License-Identifier: Apache-2.0 */
/* Implements cv-master check, which reads and decodes every row of a stopped master. It blocks. */
#pragma once

#include <stdint.h>

/* Decodes every row. It does not compare rows with each other, as cv fsck does. Errors: of master_dir_open() and
 * master_store_open(); -CV_BAD_FORMAT. */
int master_check(const char *path, uint64_t *ret_rows);
