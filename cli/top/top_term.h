/* SPDX-License-Identifier: Apache-2.0 */
/* Drives the terminal of cv top through curses. The terminal is restored on every exit that a process can notice:
 * term_stop(), exit(), Ctrl-Z, and each fatal signal, crashes included. There is one terminal per process, for the main
 * thread only. */
#pragma once

#include <poll.h>

#include "cli/top/top_canvas.h"

/* Keys other than plain bytes. */
enum term_key {
    TERM_NONE = -1,
    TERM_ESCAPE = 27,
    TERM_UP = 256,
    TERM_DOWN,
    TERM_LEFT,
    TERM_RIGHT,
    TERM_PAGE_UP,
    TERM_PAGE_DOWN,
    TERM_HOME,
    TERM_END,
    TERM_ENTER,
    TERM_ERASE,
    TERM_F1, /* the other function keys follow in order */
};
#define TERM_F(n) (TERM_F1 + (n)-1)

/* Takes over the terminal. Errors: -ENOTTY: there is no terminal that can move its cursor. */
int term_start(bool colour);
void term_stop(void);

void term_size(int *ret_width, int *ret_height);
void term_show(const struct canvas *c);

/* Waits for a key, a resize, or an event on fds[1] and later. It fills in fds[0] itself. A negative timeout_ms means
 * none. Returns false when the program must end: on Ctrl-C, SIGTERM, or the loss of the terminal. */
bool term_wait(struct pollfd *fds, unsigned n, int64_t timeout_ms);
int term_key(void); /* does not wait */
