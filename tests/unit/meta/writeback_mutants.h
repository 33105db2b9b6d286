/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the real rules of write-back into a test, with a switch for their deliberate bugs. Include it first. */
#pragma once

static enum {
    NONE,
    above_not_fetched,
    blocks_kept,
    clash_waits,
    clean_too_soon,
    close_not_awaited,
    doubtful_with_renames,
    doubts_all,
    draft_joins,
    heir_not_awaited,
    kept_not_counted,
    key_in_use,
    key_not_reserved,
    large_marker_lost,
    late_request_ignored,
    log_not_awaited,
    marker_first,
    marker_moves,
    marker_removed_last,
    move_at_once,
    move_forgotten,
    name_before_directory,
    name_first,
    named_moves,
    never_doubtful,
    newest_marker,
    no_fence,
    no_staging,
    old_step,
    one_spare,
    open_awaited,
    open_marker_left_out,
    past_forgotten,
    removal_first,
    removed_left_out,
    renamed_never_back,
    reopened_left_out,
    reopening_forgotten,
    restored_awaited,
    return_ignored,
    silent_holds_all,
    staged_joins,
    stuck_has_arrived,
    taken_for_lost,
    waste_kept,
} mutant;
#define WRITEBACK_MUTANT(name) (mutant == (name))
#define WRITEBACK_ANY_MUTANT   (mutant != NONE)
#include "mutated/meta/writeback/task/writeback_content.c" // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/writeback_hooks.c"        // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/writeback_intent.c"       // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/task/writeback_offer.c"   // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rounds/rounds_hooks.c"    // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rounds/rounds_member.c"   // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rounds/rounds_past.c"     // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rw/rw_rules.c"            // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/task/writeback_outcome.c" // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rounds/rounds_round.c"    // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rounds/rounds_rules.c"    // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/rounds/rounds_take.c"     // NOLINT(bugprone-suspicious-include)
