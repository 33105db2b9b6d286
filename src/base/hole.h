/* SPDX-License-Identifier: Apache-2.0 */
/* Detects reads from holes. A cached file that is truncated and then written further on has a hole where content was.
 * Reading it gives zeros and no error. So readers query the file system about zeros that could be such a hole. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Returns whether some of the n bytes that were read from fd at `offset` came from a hole. Costs a system call only
 * where a page begins with zeros. */
bool hole_was_read(int fd, uint64_t offset, const uint8_t *p, uint32_t n);
