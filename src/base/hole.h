/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cached file that is cut and then written further on has a hole where content was. Reading it gives zeros and no error. So readers
 * ask the file system about zeros that look like that.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* These n bytes were read from fd at offset. Did some come from a hole? Costs a system call only where a page begins with zeros. */
bool hole_was_read(int fd, uint64_t offset, const uint8_t *p, uint32_t n);
