/* SPDX-License-Identifier: Apache-2.0 */
/* The options of cv-gateway: section "gateway" of curvine.yaml. Their rows are in gateway/gateway_options.def. */
#pragma once

#include "conf/options.h"

#define GATEWAY_PORT 9900

#define OPTIONS_DEF "gateway/gateway_options.def"
struct gateway_options {
#include "conf/option_fields.h"
};
extern const struct option_section gateway_section;
