/* SPDX-License-Identifier: Apache-2.0 */
/* Checks whether names that were imported from a store are still within max_staleness. These functions gather the
 * facts, and fresh_judge() decides. */
#pragma once

#include "meta/meta.h"
#include "meta/table/meta_fresh.h"

struct run;

/* Returns how long the client's call had been running when this request arrived. 0: the client does not say. */
uint64_t meta_request_age_ns(const struct meta_request *q);

/* The max_staleness of an attachment. UINT64_MAX: its metadata never goes stale. [R] */
uint64_t meta_staleness_ns(const struct meta *m, uint32_t attachment);

/* Checks whether the name of `child` in the directory is within max_staleness. With child 0, it checks the directory's
 * whole listing. */
struct fresh_verdict judge_names(const struct run *u, uint64_t directory, uint64_t child, uint64_t allowed_ns);
