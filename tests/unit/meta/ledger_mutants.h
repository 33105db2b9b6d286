/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the real ledger into a test, with a switch for its deliberate bugs. Include it first. */
#pragma once

static enum mutant {
    NONE,
    always_moves,
    before_data,
    before_marker,
    before_stalled,
    cut_always,
    cut_during_rename,
    endless_detours,
    failed_append_blocks,
    failed_close_ignored,
    failed_seals,
    heir_forgotten,
    marker_first,
    marker_waits_for_all,
    never_cut,
    newest_marker,
    no_clearing,
    no_fence,
    no_inode_lock,
    no_key_order,
    no_look,
    no_parent_wait,
    no_reopen,
    no_staging,
    no_sweep,
    one_generation,
    outer_marker_first,
    rename_holds_all,
    rename_holds_nothing,
    retry_hidden,
    rmdir_first,
    sends_unsealed,
    small_first,
    stalled_holds_all,
    unconditional,
    unmark_last,
    OF_ORDER, /* test_ledger.c catches those above, test_ledger_order.c the next ones, and so on */
    before_rename,
    cut_skips_own,
    drops_failed,
    flush_forgets,
    inbox_ignored,
    never_doubtful,
    no_clash_order,
    no_inode_order,
    no_pause,
    not_called_in,
    recycled_file,
    runs_ahead,
    sweeps_any,
    unguarded,
    way_back_waits,
    OF_VERSIONS,
    adopts_always,
    crash_seals,
    flush_cancelled,
    gives_up_named,
    log_by_flag_only,
    log_holds_deletions,
    log_is_data,
    log_leaves_marker,
    lost_log_fails,
    never_gives_up,
    only_release_seals,
    seals_unfinished,
    sends_header,
    times_not_passed,
    OF_DIRECTORIES,
    marker_before_deletions,
    marker_stops_detour,
    no_detour,
    old_marker_stays,
    parent_in_doubt,
    unmarks_at_once,
    MUTANTS,
} mutant;
#define LEDGER_MUTANT(name) (mutant == (name))
#include "mutated/meta/writeback/ledger/ledger_temp_prefix.c" // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_generation.c"  // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_inode.c"       // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_marker.c"      // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_plan.c"        // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_record.c"      // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_report.c"      // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_request.c"     // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_wait.c"        // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/writeback_finalize.c"        // NOLINT(bugprone-suspicious-include)
#include "mutated/meta/writeback/ledger/ledger_version.c"     // NOLINT(bugprone-suspicious-include)
