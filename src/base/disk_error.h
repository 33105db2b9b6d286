/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what the error of a file operation says about the disk. Errors are negative codes. */
#pragma once

#include <stdbool.h>

/* Is it evidence against the device, or against the file system on it? Only such an error takes a disk out of service, or justifies
 * the advice to replace one. Every other error concerns one request: a limit, a permission, a missing name. */
bool disk_error_condemns(int r);

/* Does the process or the host lack descriptors or memory? Then the same call may work a moment later. */
bool disk_error_is_shortage(int r);
