/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the client session through which a worker runs jobs in its own cluster. */
#include "worker/job/job_session.h"

#include "base/cleanup.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_key.h"
#include "client/rpc/client_thread.h"
#include "worker/core/worker_core.h"

#define OPEN_MS 3000 /* timeout of opening a session; short, because a stopping worker waits for it */
#define CALL_MS 30000

static int open_with(const char *masters, const char *key, struct curvine **ret)
{
    const struct curvine_options o = {
        .masters = masters, .timeout_ms = OPEN_MS, .program = "cv-worker (job)", .key = key};
    int r = curvine_open(&o, ret);
    if (r == 0)
        client_timeout_set(*ret, CALL_MS);
    return r;
}

int job_session_open(const char *masters, struct curvine **ret)
{
    static const struct curvine_caller root;
    client_thread.caller = &root;
    return open_with(masters, NULL, ret);
}

static int confine(const char *masters, const struct rec_job *job, struct curvine **cv)
{
    struct auth_key key cleanup(auth_key_wipe);
    struct curvine *confined;
    char text[AUTH_KEY_TEXT];
    if (!job->holder)
        return 0;
    int r = client_key_fetch(*cv, TEXT(""), job->holder, &key);
    r = r ? r : open_with(masters, auth_key_format(&key, text), &confined);
    explicit_bzero(text, sizeof(text));
    if (r < 0)
        return r;
    curvine_close(*cv);
    *cv = confined;
    return 0;
}

int job_session_take_job(const char *masters, const struct worker_options *options, const struct rec_job *job,
                         struct curvine **cv)
{
    const int r = confine(masters, job, cv);
    if (r == 0)
        client_timeout_set(*cv, (uint32_t)options->job_deadline_ms);
    return r;
}

int job_session_masters(const struct cluster_options *cluster, struct buf *ret)
{
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < cluster->masters.n; i++)
        r = buf_printf(ret, "%s%s", i ? "," : "", cluster->masters.items[i]);
    return r ? r : buf_append(ret, "", 1);
}
