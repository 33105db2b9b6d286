/* SPDX-License-Identifier: Apache-2.0 */
/* Appends a string to a buffer as a JSON value, for the daemons' pages. The command line uses jansson instead. */
#pragma once

#include "base/utf8.h"

/* Appends s as a quoted and escaped JSON string. Bytes that are not UTF-8 become U+FFFD. Errors: -ENOMEM. */
int json_write_text(struct buf *out, const char *s);
