/* SPDX-License-Identifier: Apache-2.0 */
/* Checks imported names against max_staleness. These functions gather the facts, and fresh_judge() decides. */
#pragma once

#include "meta/meta.h"
#include "meta/table/meta_fresh.h"

struct run;

/* How long before this request arrived the client's call began. 0: the client does not say. */
uint64_t meta_request_age_ns(const struct meta_request *q);

/* The max_staleness of an attachment. UINT64_MAX: its metadata never goes stale. [R] */
uint64_t meta_staleness_ns(const struct meta *m, uint32_t attachment);

/* Is the name of child in the directory fresh? Child 0: is the whole listing? */
struct fresh_verdict judge_names(const struct run *u, uint64_t directory, uint64_t child, uint64_t allowed_ns);
