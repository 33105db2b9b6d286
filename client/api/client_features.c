/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops what curvine_options.features turns on: the name cache and delegations. Write buffering needs
 * nothing here, since write/client_gather.c reads the option. */
#include <errno.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/log.h"
#include "client/api/client_api.h"
#include "client/api/client_local_open.h"
#include "client/api/client_delegation.h"

#define FEATURES                                                                                                       \
    (CURVINE_CACHE_NAMES | CURVINE_GATHER_WRITES | CURVINE_OWN_DIRECTORIES | CURVINE_MOUNT_PATHS | CURVINE_GUARD_TOP)

int client_features_init(struct curvine *cv)
{
    uint64_t features = cv->options.features;
    cv->path_lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    if (features & ~(uint64_t)FEATURES)
        return -E2BIG;
    if (features & (CURVINE_CACHE_NAMES | CURVINE_OWN_DIRECTORIES) && !(cv->view = client_view_new()))
        return -ENOMEM;
    return cv->view ? client_local_open_init(cv) : 0;
}

int client_features_start(struct curvine *cv)
{
    if (!(cv->options.features & CURVINE_OWN_DIRECTORIES))
        return 0;
    cv->change_log = malloc(change_log_size());
    if (!cv->change_log)
        return -ENOMEM;
    change_log_init(cv->change_log);
    int r = client_provisional_start(cv, NULL, PROVISIONAL_FILES);
    return r < 0 ? r : client_delegation_start(cv, cv->change_log, true);
}

void client_delegation_stop(struct curvine *cv, uint32_t timeout_ms)
{
    if (!cv->delegation)
        return;
    const struct delegation_state s = client_delegation_state(cv);
    if (s.logged > s.committed)
        (void)curvine_run(cv, &(struct curvine_request){.op = CURVINE_FSYNC, .timeout_ms = timeout_ms});
    client_delegation_leave(cv);
}

/* Stops the delegations. The library's log dies with the process, so changes that are left in it are lost. */
void client_features_stop(struct curvine *cv)
{
    if (cv->provisional.change_log)
        client_provisional_settle(cv, cv->options.timeout_ms);
    if (!cv->change_log)
        return;
    client_delegation_stop(cv, 0);
    if (change_log_used(cv->change_log))
        log_error(-CV_CHANGES_LOST, "close: no master took the last changes in own directories");
}

void client_features_fini(struct curvine *cv)
{
    client_delegation_free(cv->delegation);
    free(cv->change_log);
    free(cv->provisional.change_log);
    buf_fini(&cv->provisional.record);
    client_local_open_fini(cv);
    client_view_free(cv->view);
}
