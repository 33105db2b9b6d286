/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ctrl-C and SIGTERM in commands that take long. The signal only sets interrupted(); the command looks at it, tidies up
 * and ends. When it has not ended soon after, because something does not answer, the process is ended here, after it
 * has said how far it got. Either way the status is CLI_FAILED. A second signal kills at once.
 */
#pragma once

#include <stdbool.h>

/* From now on. tell(arg) says how far the command got, from a thread of its own; the latest counts. */
void interrupt_catch(void (*on_interrupt)(void *arg), void *arg);

/* What tell() would say has been said, or is no longer true. */
void interrupt_clear_message(void);

/* While this is set the command gets three more seconds to end: it has something to cancel in the cluster. */
void interrupt_hold(bool hold);

bool interrupted(void);
