/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A background thread that opens the files of the metadata database after the start, so that the first response does
 * not wait for all of them. It reports a file that cannot be opened like a failed read (master_core_damaged()).
 */
#pragma once

#include "master/core/master_core.h"

struct master_opener;

int master_opener_start(struct master_core *core, struct master_opener **ret);

/* Stops and frees the opener. It waits for at most one file. */
struct master_opener *master_opener_stop(struct master_opener *o);
