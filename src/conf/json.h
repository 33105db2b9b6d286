/* SPDX-License-Identifier: Apache-2.0 */
/* Writes JSON piece by piece into a buffer, for the daemons' pages. The command line uses jansson instead. */
#pragma once

#include "base/utf8.h"

/* Appends s as a quoted and escaped JSON string. Bytes that are not UTF-8 become U+FFFD. Errors: -ENOMEM. */
int json_write_text(struct buf *out, const char *s);
