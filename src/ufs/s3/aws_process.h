/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the credential_process of an AWS profile, and captures its output. It blocks, so call it on a file thread. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/text.h"

/* Runs the command with the shell, without input. Kills it and its children after timeout_ms, or when *stop becomes
 * true. `stop` may be NULL. `why` receives the reason of a failure, with the last line of the command's standard error.
 * Errors: -ETIMEDOUT; -ECANCELED; -EIO the command failed; -EFBIG it printed more than 64 KiB. */
int aws_process_run(const char *command, uint32_t timeout_ms, const _Atomic bool *stop, struct buf *ret, char *why,
                    size_t size);
