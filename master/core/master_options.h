/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the options of cv-master: the section "master" of curvine.yaml. The rows are in
 * master/core/master_options.def. */
#pragma once

#include "base/cleanup.h"
#include "conf/options.h"

/* When a change is acknowledged. */
enum ack_mode { ACK_QUORUM, ACK_LOCAL, ACK_APPLIED, ACK_MODES }; /* the strictest first */

#define OPTIONS_DEF "master/core/master_options.def"
struct master_options {
#include "conf/option_fields.h"
};
extern const struct option_section master_section;

/* Returns how long a mount with delegations may be silent (own_dir_ms). That is at least two leases, because a mount
 * acts for one lease after its last message. */
static inline uint64_t master_own_dir_ms(const struct master_options *o)
{
    return max(min(o->own_dir_ms, o->session_timeout_ms), 2 * o->lease_ms);
}
