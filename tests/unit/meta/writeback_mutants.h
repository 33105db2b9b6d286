/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the real rules of write-back into a test, with a switch for their deliberate bugs. Include it first. */
#pragma once

static enum {
    NONE,
    clean_too_soon,
    kept_not_counted,
    late_request_ignored,
    no_fence,
    no_staging,
    old_step,
    silent_holds_all,
    taken_for_lost,
} mutant;
#define WRITEBACK_MUTANT(name) (mutant == (name))
#include "mutated/meta/writeback/task/writeback_content.c" // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/writeback_hooks.c"        // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/writeback_intent.c"       // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/task/writeback_offer.c"   // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rw/rw_rules.c"            // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/task/writeback_outcome.c" // NOLINT(bugprone-suspicious-include)
