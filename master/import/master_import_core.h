/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The connection between imports and the namespace: takes batches of names to the apply thread like any other request, and
 * asks where a directory lies in its under file system. Runs on the loop of master_ufs.h, to which the apply thread returns
 * these requests.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "master/core/master_core.h"
#include "master/import/master_import.h"

struct master_import_core; /* opaque */

/* Before the apply thread runs. Errors: -ENOMEM; -ENOSPC too many homes. */
int master_import_core_new(struct master_core *core, struct master_applier *applier, struct loop *loop,
                           struct master_import_core **ret);
struct master_import_core *master_import_core_free(struct master_import_core *c); /* nothing is with it. NULL is fine */
DEFINE_CLEANUP(struct master_import_core *, master_import_core_free)

struct master_import_sink master_import_core_sink(struct master_import_core *c);
