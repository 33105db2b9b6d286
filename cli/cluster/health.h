/* SPDX-License-Identifier: Apache-2.0 */
/* The health codes of a cluster's problems, from the rows of health.def. */
#pragma once

#include "base/text.h"

enum health_code {
#define HEALTH(code, state, summary, explanation) HEALTH_##code,
#include "cli/cluster/health.def"
#undef HEALTH
    HEALTH_CODES
};

struct health_row {
    const char *code;  /* the name of the health code, such as "WORKER_DOWN" */
    const char *state; /* the code's severity: "DOWN", "DEGRADED" or "NOTICE" */
    const char *summary;
    const char *explanation; /* paragraphs, each ended by a newline but the last */
};

extern const struct health_row health_rows[HEALTH_CODES];

/* Finds a code by its name, ignoring case. Returns HEALTH_CODES if there is none. */
enum health_code health_find(struct text name);
