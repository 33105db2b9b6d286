/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finishes a mount that has ended: sends the rest of its log of delegated changes, and ends its session. So no
 * acknowledged change is lost, and other hosts get its directories and locks at once.
 */
#pragma once

#include "fuse/cvfs_state.h"

/* Sends the remaining changes, and ends the session. Without a master it gives up when the configuration file is gone,
 * or after a day. Logs. Errors: -CV_CHANGES_LOST. */
int cvfs_finish(struct cvfs_state *state);
