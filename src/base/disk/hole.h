/* SPDX-License-Identifier: Apache-2.0 */
/* Detects that a read of a cache file has returned zeros from a hole instead of data. A cache file that is truncated
 * and then written further on has a hole where content was, and reading it gives no error. So when a read returns
 * zeros, we ask the file system whether they are a hole. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Returns whether some of the n bytes that were read from fd at `offset` came from a hole. Costs a system call only
 * where a page begins with zeros. */
bool hole_was_read(int fd, uint64_t offset, const uint8_t *p, uint32_t n);
