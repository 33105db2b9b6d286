/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects the import of a store's names to the real namespace, by implementing struct master_import_sink. It passes
 * batches of names to the applier like any other request, and finds a directory's key prefix in its store. It runs on
 * the loop of master_ufs.h, to which the applier returns these requests.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "master/core/master_core.h"
#include "master/import/master_import.h"

struct master_import_core;

/* Creates the import's connection to the namespace. Call it before the applier starts. Errors: -ENOMEM; -ENOSPC if the
 * applier has too many loops. */
int master_import_core_new(struct master_core *core, struct master_applier *applier, struct loop *loop,
                           struct master_import_core **ret);
/* Frees the connection to the namespace. No call may be pending. Accepts NULL. */
struct master_import_core *master_import_core_free(struct master_import_core *c);
DEFINE_CLEANUP(struct master_import_core *, master_import_core_free)

struct master_import_sink master_import_core_sink(struct master_import_core *c);
