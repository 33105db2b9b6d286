/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the options of cv-journal: section "journal" of curvine.yaml. Their rows are in
 * journal/driver/journal_options.def.
 */
#pragma once

#include "conf/options.h"

#define OPTIONS_DEF "journal/driver/journal_options.def"
struct journal_options {
#include "conf/option_fields.h"
};
extern const struct option_section journal_section;
