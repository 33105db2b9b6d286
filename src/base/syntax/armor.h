/* SPDX-License-Identifier: Apache-2.0 */
/* Reads PEM files of keys and certificates, in any text encoding that editors and tools produce. Only their ASCII
 * matters, so comments in them may be in any encoding. */
#pragma once

#include "base/text.h"

#define ARMOR_WHY_SIZE 1024

/* Removes UTF-16, byte order marks, foreign line ends, and blanks around lines. Works in place, so it leaves no copy of
 * a secret. Returns the new length. */
size_t armor_tidy(void *text, size_t n);

enum armor_kind { ARMOR_CERTIFICATE, ARMOR_PRIVATE_KEY };

/* Reads a PEM file into an empty buffer, and applies armor_tidy(). The caller wipes and frees *ret, also after an
 * error. Errors, explained in `why`: -CV_BAD_FORMAT, with the file's format and the command that converts it; errno. */
int armor_read_pem(const char *path, enum armor_kind kind, struct buf *ret, char why[ARMOR_WHY_SIZE]);
