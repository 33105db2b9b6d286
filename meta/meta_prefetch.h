/* SPDX-License-Identifier: Apache-2.0 */
/* What an attachment lets the readers of its large files fetch before they need it. */
#pragma once

#include "meta/meta_core.h"

/* Returns LAYOUT_PREFETCH, LAYOUT_GATHER or 0. */
uint32_t attachment_prefetch_flags(const struct run *u, uint32_t attachment);
