/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the checks of cv doctor: reporting findings, and reading the configuration. */
#include "cli/doctor/doctor.h"

#include <assert.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"

static_assert(sizeof(struct doctor_finding) <= PIPE_BUF, "a pipe takes a finding whole");

void doctor_say(struct doctor *d, enum doctor_state state, const char *action, const char *format, ...)
{
    struct doctor_finding f = {.state = state};
    va_list args;
    va_start(args, format);
    vsnprintf(f.found, sizeof(f.found), format, args);
    va_end(args);
    snprintf(f.action, sizeof(f.action), "%s", action ? cli_typed(d->cli, action) : "");
    d->wrong += state != DOCTOR_OK;
    ssize_t n = write(d->to, &f, sizeof(f));
    (void)n; /* if the parent no longer reads, it is about to kill this process */
}

void doctor_node_unreachable(struct doctor *d, const char *node, int error)
{
    const char *action = error == -EPERM ? "sudo cv doctor" : "cv health";
    doctor_say(d, DOCTOR_WARNING, action, "not checked from %s: %s", node, cv_error_text(error));
}

const struct config *doctor_config(struct doctor *d)
{
    const struct config *config;
    if (cli_config(d->cli, &config) == 0)
        return config;
    doctor_say(d, DOCTOR_WARNING, "cv config check", "not checked: the configuration is wrong");
    return NULL;
}

void doctor_masters_refuse(struct doctor *d, const struct cluster_view *v)
{
    doctor_say(d, DOCTOR_WRONG, cli_hint(d->cli, v->refusal) ?: "cv health", "the masters cannot be asked: %s",
               cv_error_text(v->refusal));
}

bool doctor_survey(struct doctor *d, struct cluster_survey *ret)
{
    /* Allow a third of the remaining time for querying the masters, and another third for the journals. */
    d->cli->timeout_ms = doctor_left_ms(d) / 3 + 1;
    int status = cluster_survey(d->cli, ret);
    out_free(take(ret->table));
    return status == CLI_OK;
}

uint32_t doctor_left_ms(const struct doctor *d)
{
    return (uint32_t)((d->deadline_ns - min(clock_ns(), d->deadline_ns)) / NS_PER_MS * 3 / 4);
}
