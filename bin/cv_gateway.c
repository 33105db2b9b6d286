/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main function of cv-gateway, which serves the namespace through S3, WebHDFS and a model hub's API. Its threads:
 *
 *      cv-gateway    main: signals, watchdog, starting and stopping
 *      MHD-worker    network: reads requests, sends responses
 *      helper        as many as requests wait for the cluster
 *      housekeeping  reaches the cluster, closes unused sessions, takes up a new certificate
 *      check-in      gets the cluster's settings
 *      curvine       one for each key in use, and one for the gateway's own; one of the HTTP port
 */
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/os/crash.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/disk/page_cache.h"
#include "bin/healthy.h"
#include "bin/keys.h"
#include "bin/sections.h"
#include "gateway/hub/hub_router.h"
#include "gateway/s3/s3_router.h"
#include "gateway/server.h"
#include "gateway/webhdfs/webhdfs.h"
#include "meta/format/meta_format.h"
#include "settings/check_in.h"
#include "wire/membership.h"

static int is_ready(void *arg, char *why, size_t why_size)
{
    return gateway_ready(arg, why, why_size);
}

static uint64_t certificate_due(void *server)
{
    return server_certificate_due(server);
}

static const struct option_section *const own_sections[] = {&cluster_section, &gateway_section, &client_section,
                                                            &log_section, NULL};

static const struct daemon_program program = {
    .name = "cv-gateway",
    .summary = "S3 and WebHDFS in front of the cluster",
    .sections = curvine_sections,
    .own = own_sections,
    .healthy = loops_are_running,
    .ready = is_ready,
};

static void begin(struct exchange *x)
{
    webhdfs_is_meant(x) ? webhdfs_begin(x) : hub_router_is_meant(x) ? hub_router_begin(x) : s3_begin(x);
}

/* Names this gateway as a node of the cluster. */
static void name_node(const struct gateway_options *o, char *out, size_t size)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof(host) - 1);
    snprintf(out, size, "%s%s", *o->group ? o->group : host, *o->group ? "" : strrchr(o->listen, ':') ?: "");
}

int main(int argc, char **argv)
{
    crash_report_init("cv-gateway");
    descriptors_raise_limit(DESCRIPTORS_OF_GATEWAY);
    page_cache_query_under_filter();
    struct daemon *d cleanup(daemon_free_p) = NULL;
    int status = daemon_new(&program, argc, argv, &d);
    if (!d)
        return status;
    if (daemon_open_keys(d, NULL) != DAEMON_OK)
        return DAEMON_USAGE;
    signal(SIGPIPE, SIG_IGN);
    const struct option_list *list = &config_options(daemon_config(d), cluster)->masters;
    struct buf masters cleanup(buf_fini) = {};
    for (uint32_t i = 0; i < list->n; i++)
        put(&masters, "%s%s", i ? "," : "", list->items[i]);
    const struct gateway_config config = {
        .options = config_options(daemon_config(d), gateway),
        .masters = (const char *)masters.p,
        .config_path = daemon_config_path(d),
        .memory_bytes = client_tune(daemon_config(d)),
        .metrics = daemon_metrics(d),
        .begin = begin,
        .tidy = s3_tidy,
    };
    struct gateway *g;
    int r = gateway_start(&config, &g);
    if (r < 0)
        return r == -CV_CONFIG_BAD ? DAEMON_USAGE : DAEMON_FAILED;
    daemon_set_arg(d, g);
    char name[400];
    name_node(config.options, name, sizeof(name));
    const struct check_in_options self = {.role = (enum rpc_role)PROCESS_GATEWAY,
                                          .name = name,
                                          .id = hash_bytes(0, name, strlen(name)),
                                          .feature_level = META_FEATURE_LEVEL,
                                          .certificate_due = certificate_due,
                                          .arg = g->server};
    r = daemon_http(d, config.options->http_listen, config.options->http_port);
    status = r < 0 ? DAEMON_FAILED : check_in_run(d, &self);
    gateway_stop(g);
    return status;
}
