/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last job for a mount that has ended: send the rest of its log of delegated changes, and end its session. So no
 * acknowledged change is lost, and other hosts get its directories and locks at once.
 */
#pragma once

#include "fuse/cvfs_state.h"

/* Sends the remaining changes, and ends the session. Without a master it gives up when the configuration file is gone,
 * or after a day. Logs. Errors: -CV_CHANGES_LOST. */
int cvfs_finish(struct cvfs_state *state);
