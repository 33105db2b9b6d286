/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the last changes of a mount that has ended: see cvfs_finish.h. */
#include "fuse/daemon/cvfs_finish.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/rpc/client_query.h"
#include "conf/config.h"

#define TRY_MS 1000
#define DAY_MS (24ull * 3600 * 1000)

/* Sends the oldest changes of the log in one message. Returns 1 when the session has ended. */
static int send_some(struct curvine *cv, struct change_log *log, uint64_t *sent)
{
    struct buf list cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    struct msg_changes m = {
        .head = {.uid = geteuid(), .gid = getegid()}, .session = log->session, .last = !change_log_used(log)};
    struct msg_changes_response a;
    int r = change_log_oldest(log, &list, &m.changes);
    if (r == 0)
        r = client_query(cv, MSG_changes, msg_changes_desc(), &m, 0, &body);
    if (r == 0)
        r = msg_changes_response_decode(body.p, body.n, &a);
    if (r < 0)
        return r;
    *sent += change_log_drop(log, a.done);
    return a.ended != 0;
}

/* Sends the whole log, and ends the session. Without changes to send, one try is enough: the session also ends by
 * itself. */
static uint64_t send_all(struct cvfs_state *state)
{
    struct change_log *log = cvfs_state_log(state), *provisional = cvfs_state_provisional(state);
    const char *config = state->config;
    /* The path "/" means that the mount had no configuration file. Such a mount looked for its key in the directory of
     * the default configuration, so we look there too. */
    const struct curvine_options options = {.masters = state->masters,
                                            .timeout_ms = TRY_MS,
                                            .program = "cv-fuse finish",
                                            .config = strcmp(config, "/") == 0 ? config_default_path() : config};
    struct curvine *cv = NULL;
    uint64_t sent = 0, until_ms = clock_ms() + DAY_MS;
    for (int r = 0; r != 1;) {
        if (!cv)
            r = curvine_open(&options, &cv);
        else
            r = change_log_used(provisional) ? client_provisional_finish(cv, provisional) : send_some(cv, log, &sent);
        bool has_changes = change_log_used(log) || change_log_used(provisional);
        if (r < 0 && (!has_changes || clock_ms() > until_ms || access(config, F_OK) < 0))
            break;
        if (r < 0 && r != -CV_DEADLINE && r != -CV_UNREACHABLE)
            sleep(1);
    }
    curvine_close(cv);
    return sent;
}

int cvfs_finish(struct cvfs_state *state)
{
    struct change_log *log = cvfs_state_log(state);
    if (!state->session.session)
        return 0;
    change_log_recover(log, state->session.session);
    uint64_t sent = send_all(state);
    uint64_t lost = change_log_drop(log, UINT64_MAX) + change_log_drop(cvfs_state_provisional(state), UINT64_MAX);
    if (lost)
        return log_error(-CV_CHANGES_LOST, "cv-fuse has left %llu changes", (unsigned long long)lost);
    if (sent)
        log_info("cv-fuse has left %llu changes: the cluster has them now", (unsigned long long)sent);
    return 0;
}
