/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Error codes: every function returns 0 (or a count) on success and a negative code on failure, either -errno or
 * -CV_<NAME> from error.def. Both kinds share one number space, so a code passes through all layers unchanged.
 */
#pragma once

#include <errno.h>

enum cv_error {
#define CV_ERR(name, code, errno_value, text) CV_##name = code,
#include "base/error.def"
#undef CV_ERR
};

/* Returns a name such as "ENOENT" or "CV_NOT_LEADER", or "E<number>" for an unknown code. Takes either sign. The result
 * is static or thread-local. */
const char *cv_error_name(int code);

/* Returns the message for users: "no such file or directory". Takes either sign. The result is static or
 * thread-local. */
const char *cv_error_text(int code);

/* Returns the positive errno that an application gets for this code. Takes either sign. */
int cv_error_errno(int code);
