/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops the gateway, and runs its housekeeping thread (gateway.h). */
#include "gateway/gateway.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/rpc/client_thread.h"
#include "gateway/account.h"
#include "gateway/helpers.h"
#include "gateway/server.h"

#define TICK_MS  20u
#define ROUND_MS 1000u

static void fill_gauges(void *arg, void *gauges)
{
    const struct gateway *g = arg;
    struct gateway_gauges *out = gauges;
    out->connections = server_connections(g->server);
    out->document_bytes = g->held_bytes;
    out->keys = accounts_count(g->accounts);
}

int gateway_ready(const struct gateway *g, char *why, size_t why_size)
{
    int r = g->trouble;
    if (r == -CV_KEY_NEEDED || r == -CV_KEY_TOO_WEAK || r == -CV_OUTSIDE_SUBTREE || r == -EPERM)
        snprintf(why, why_size, "the gateway needs a key of its own: cv auth add NAME --role gateway --file FILE");
    else if (r < 0)
        snprintf(why, why_size, "the masters: %s", cv_error_text(r));
    return r;
}

static void *housekeeping_thread(void *arg)
{
    struct gateway *g = arg;
    char why[256];
    client_thread.give_up = &g->stopping;
    for (int before = 1; !g->stopping;) {
        int r = accounts_reach(g->accounts);
        g->trouble = r;
        if (r != before && !g->stopping && gateway_ready(g, why, sizeof(why)) < 0)
            log_warn(0, "cannot serve, retrying: %s", why);
        else if (r == 0 && before < 0)
            log_info("the masters answer");
        before = r;
        server_tick(g->server);
        accounts_tick(g->accounts);
        for (unsigned ms = 0; ms < ROUND_MS && !g->stopping; ms += TICK_MS)
            nanosleep(&(struct timespec){.tv_nsec = TICK_MS * NS_PER_MS}, NULL);
    }
    return NULL;
}

int gateway_start(const struct gateway_config *config, struct gateway **ret)
{
    struct gateway *g = must_have(calloc(1, sizeof(*g)));
    *g = (struct gateway){.config = *config, .options = config->options, .trouble = -CV_UNREACHABLE};
    size_t n = (size_t)snprintf(g->root, sizeof(g->root), "%s", g->options->root);
    while (n && g->root[n - 1] == '/')
        g->root[--n] = '\0';
    g->umask = (uint32_t)strtoul(g->options->umask, NULL, 8);
    must(metrics_block_new(config->metrics, &gateway_metric_set, &g->counts));
    g->helpers = helpers_new();
    g->accounts = accounts_new(g);
    int r = server_start(g, &g->server);
    if (r == 0 && (r = thread_spawn("housekeeping", 0, housekeeping_thread, g, &g->housekeeper)) < 0)
        log_error(r, "start a thread");
    g->has_housekeeper = r == 0;
    if (r < 0) {
        gateway_stop(g);
        return r;
    }
    must(metrics_set_gauges(config->metrics, &gateway_metric_set, fill_gauges, g));
    *ret = g;
    return 0;
}

struct gateway *gateway_stop(struct gateway *g)
{
    (void)metrics_set_gauges(g->config.metrics, &gateway_metric_set, NULL, NULL);
    if (g->server)
        server_drain(g->server);
    g->stopping = true;
    helpers_give_up(g->helpers);
    if (g->has_housekeeper)
        pthread_join(g->housekeeper, NULL);
    if (g->server)
        server_stop(g->server);
    helpers_free(g->helpers);
    accounts_free(g->accounts);
    metrics_block_free(g->config.metrics, &gateway_metric_set, g->counts);
    free(g);
    return NULL;
}
