/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the kinds and states of jobs the names that users see. */
#include "wire/job.h"

const char *job_kind_name(uint8_t kind)
{
    static const char *const names[JOB_KINDS] = {"unknown", "load", "free", "verify", "pin", "unpin", "export", "copy"};
    return names[kind < JOB_KINDS ? kind : 0];
}

const char *job_state_name(uint8_t state)
{
    static const char *const names[JOB_STATES] = {"unknown", "waiting", "running", "paused",   "cancelling",
                                                  "done",    "partial", "failed",  "cancelled"};
    return names[state < JOB_STATES ? state : 0];
}
