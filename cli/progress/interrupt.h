/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles Ctrl-C and SIGTERM in long commands. The signal only sets interrupted(). The command polls that flag, cleans
 * up and returns. If the command is stuck, this module soon prints how far it got and ends the process. Either way the
 * status is CLI_FAILED. A second signal kills at once.
 */
#pragma once

#include <stdbool.h>

/* Starts to catch the signals. on_interrupt(arg) prints how far the command got, on a separate thread. The latest
 * callback replaces earlier ones. */
void interrupt_catch(void (*on_interrupt)(void *arg), void *arg);

/* Removes the callback, when its message has been printed or is no longer true. */
void interrupt_clear_message(void);

/* While `hold` is set, an interrupted command gets three more seconds to end, so that it can cancel its work in the
 * cluster. */
void interrupt_hold(bool hold);

bool interrupted(void);
