/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what the error of a file operation says about the disk. Errors are negative codes. */
#pragma once

#include <stdbool.h>

/* Returns whether the error is evidence of a failed device or file system. Only such an error takes a disk out of
 * service, or justifies the advice to replace one. Every other error concerns one request: a limit, a permission, a
 * missing name. */
bool disk_error_condemns(int r);

/* Returns whether the process or the host lacks descriptors or memory. Then the same call may work a moment later. */
bool disk_error_is_shortage(int r);
