/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The import's sink in the real namespace. It passes batches of names to the applier like any other request, and finds
 * a directory's place in its store. It runs on the loop of master_ufs.h, to which the applier returns these requests.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "master/core/master_core.h"
#include "master/import/master_import.h"

struct master_import_core; /* opaque */

/* Call before the applier starts. Errors: -ENOMEM; -ENOSPC if it has too many home loops. */
int master_import_core_new(struct master_core *core, struct master_applier *applier, struct loop *loop,
                           struct master_import_core **ret);
/* No call may be pending; accepts NULL. */
struct master_import_core *master_import_core_free(struct master_import_core *c);
DEFINE_CLEANUP(struct master_import_core *, master_import_core_free)

struct master_import_sink master_import_core_sink(struct master_import_core *c);
