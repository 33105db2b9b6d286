/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the function that handles each request of the namespace (META_OPS_ and META_INNER_OPS_). Each is described
 * at its definition in op/ or writeback/. */
#pragma once

#include "meta/meta_core.h"

#define OP(name, class, once) int op_##name(struct run *u);
META_OPS_(OP)
#undef OP
#define INNER(name) int inner_##name(struct run *u);
META_INNER_OPS_(INNER)
#undef INNER
