/* SPDX-License-Identifier: Apache-2.0 */
/* Generates the help, the sample file, the markdown and the manual page of the options from their tables. All functions
 * append to `out`. Errors: -ENOMEM. */
#pragma once

#include "conf/options.h"

/* Appends the lines for --help: key, default and help of each option of a section. */
int options_help(const struct option_section *s, struct buf *out);

/* Appends the full description of one option: help, type, range, default, and how to change it. */
int options_explain(struct option_ref ref, struct buf *out);

/* Appends a commented curvine.yaml with every option at its default, commented out. */
int options_sample(const struct option_section *const *sections, struct buf *out);

/* The next three functions append the reference as a page of markdown, as the options of a manual page (conf/man.h),
 * and as curvine.yaml(5). */
int options_markdown(const struct option_section *const *sections, struct buf *out);
int options_man(const struct option_section *const *sections, struct buf *out);
int options_man_page(const struct option_section *const *sections, struct buf *out);
