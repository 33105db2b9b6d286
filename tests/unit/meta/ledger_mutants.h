/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the real ledger into a test, with a switch for its deliberate bugs. Include it first. */
#pragma once

static enum mutant {
    NONE,
    adopts_always,
    always_moves,
    before_data,
    before_marker,
    before_rename,
    before_stalled,
    crash_seals,
    cut_always,
    cut_during_rename,
    cut_skips_own,
    drops_failed,
    failed_append_blocks,
    failed_close_ignored,
    failed_seals,
    flush_forgets,
    heir_forgotten,
    inbox_ignored,
    marker_first,
    marker_waits_for_all,
    never_cut,
    never_doubtful,
    newest_marker,
    no_clash_order,
    no_clearing,
    no_fence,
    no_inode_lock,
    no_inode_order,
    no_key_order,
    no_look,
    no_parent_wait,
    no_pause,
    no_reopen,
    no_staging,
    no_sweep,
    not_called_in,
    one_generation,
    only_release_seals,
    outer_marker_first,
    recycled_file,
    rename_holds_all,
    rename_holds_nothing,
    retry_hidden,
    rmdir_first,
    runs_ahead,
    sends_unsealed,
    small_first,
    stalled_holds_all,
    sweeps_any,
    times_not_passed,
    unconditional,
    unmark_last,
    MUTANTS,
} mutant;
#define LEDGER_MUTANT(name) (mutant == (name))
#include "meta/writeback/ledger/ledger_generation.c" // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_inode.c"      // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_plan.c"       // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_record.c"     // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_report.c"     // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_request.c"    // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_wait.c"       // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/writeback_seal.c"           // NOLINT(bugprone-suspicious-include)
#include "meta/writeback/ledger/ledger_version.c"    // NOLINT(bugprone-suspicious-include)
