/* SPDX-License-Identifier: Apache-2.0 */
/* Section "master" of curvine.yaml: cv-master: the namespace. Rows: master/core/master_options.def. */
#pragma once

#include "base/cleanup.h"
#include "conf/options.h"

/* When a mutation is answered (design: ack modes). */
enum ack_mode { ACK_QUORUM, ACK_LOCAL, ACK_APPLIED, ACK_MODES }; /* the strictest first */

#define OPTIONS_DEF "master/core/master_options.def"
struct master_options {
#include "conf/option_fields.h"
};
extern const struct option_section master_section;

/* own_dir_ms as it counts: a mount answers for a lease after its last word. */
static inline uint64_t master_own_dir_ms(const struct master_options *o)
{
    return max(min(o->own_dir_ms, o->session_timeout_ms), 2 * o->lease_ms);
}
