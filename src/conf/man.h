/* SPDX-License-Identifier: Apache-2.0 */
/* Writes manual pages (man(7) macros) from the same tables as --help. All functions append to `out`, and escape text
 * that roff would interpret as a command. Errors: -ENOMEM. */
#pragma once

#include "base/text.h"

/* Writes the title and NAME: "cv-master", 8, "the namespace of a Curvine cluster". */
int man_head(struct buf *out, const char *name, int section, const char *summary);

int man_section(struct buf *out, const char *heading);
int man_subsection(struct buf *out, const char *heading);

/* Writes a paragraph. */
int man_text(struct buf *out, const char *text);

/* Writes preformatted lines. */
int man_lines(struct buf *out, const char *lines);

/* Writes lines of help such as "  -x, --long ARG   what it does" as a list of terms. Lines that are indented further
 * continue the second column. Other lines are paragraphs. */
int man_terms(struct buf *out, const char *lines);

/* Writes one term. */
int man_term(struct buf *out, const char *term, const char *text);
