/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and checks the HELLO of a connection (rpc_hello.h). */
#include "rpc/rpc_hello.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"

#define OLDEST_MINOR 7 /* the oldest release that is supported: 0.7 */

static _Atomic uint64_t old_daemon_ns; /* when a daemon was last refused as too old; any thread */

/* Refuses a daemon that is too old. Masters and workers of all releases name themselves like "cv-worker 0.7.0". Clients
 * choose their own names, so meta_request_decode() finds out their age. */
static int check_daemon_version(uint8_t role, struct text program)
{
    char name[64];
    snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(program));
    const char *version = strstr(name, " 0.");
    if ((role != RPC_MASTER && role != RPC_WORKER) || !version || strtoul(version + 3, NULL, 10) >= OLDEST_MINOR)
        return 0;
    old_daemon_ns = clock_ns();
    return -CV_DAEMON_TOO_OLD;
}

bool rpc_hello_is_refusal(int error)
{
    return auth_is_refusal(error) || error == -CV_DAEMON_TOO_OLD;
}

uint64_t rpc_hello_old_daemon_ns(void)
{
    return old_daemon_ns;
}

static bool cluster_known(const uint8_t *cluster)
{
    static const uint8_t zero[16];
    return memcmp(cluster, zero, sizeof(zero)) != 0;
}

static struct text cluster_text(const struct rpc_self *self)
{
    return (struct text){(const char *)self->cluster, cluster_known(self->cluster) ? 16 : 0};
}

static bool cluster_fits(const struct rpc_self *self, struct text other)
{
    return other.n == 0 || !cluster_known(self->cluster) || (other.n == 16 && memcmp(other.p, self->cluster, 16) == 0);
}

int rpc_hello_check(const struct rpc_self *self, const struct msg_hello *hello, struct msg_hello_response *response)
{
    *response = (struct msg_hello_response){
        .version = min(hello->version_max, (uint16_t)RPC_VERSION_MAX),
        .role = (uint8_t)self->role,
        .node = self->node,
        .cluster = cluster_text(self),
        .incarnation = self->incarnation,
        .program = text_of(self->program),
    };
    if (hello->version_min > RPC_VERSION_MAX || hello->version_max < RPC_VERSION_MIN) {
        response->reason = hello->version_min > RPC_VERSION_MAX
                               ? TEXT("your protocol is newer: upgrade the server first")
                               : TEXT("your protocol is too old: upgrade the client");
        return -EPROTONOSUPPORT;
    }
    if (!cluster_fits(self, hello->cluster)) {
        response->reason = TEXT("you belong to another cluster: check the address");
        return -CV_WRONG_CLUSTER;
    }
    if (hello->incarnation && self->incarnation && hello->incarnation != self->incarnation) {
        response->reason = TEXT("the cluster was restored since: restart to join its new incarnation");
        return -CV_WRONG_INCARNATION;
    }
    const int r = check_daemon_version(hello->role, hello->program);
    if (r < 0)
        response->reason = text_of(cv_error_text(r));
    return r;
}

int rpc_hello_accept(const struct rpc_self *self, const struct msg_hello_response *response)
{
    if (response->version < RPC_VERSION_MIN || response->version > RPC_VERSION_MAX)
        return -EPROTONOSUPPORT;
    if (!cluster_fits(self, response->cluster))
        return -CV_WRONG_CLUSTER;
    if (self->incarnation && response->incarnation && self->incarnation != response->incarnation)
        return -CV_WRONG_INCARNATION;
    return check_daemon_version(response->role, response->program);
}

struct auth_ring *rpc_self_ring(const struct rpc_self *self)
{
    return self->ring ? self->ring : auth_process_ring();
}

static char host[64];

static void find_host(void)
{
    if (gethostname(host, sizeof(host) - 1) < 0)
        strcpy(host, "?");
}

void rpc_hello_fill(const struct rpc_self *self, struct msg_hello *ret)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT; /* clients live on several threads */
    pthread_once(&once, find_host);
    *ret = (struct msg_hello){
        .version_min = RPC_VERSION_MIN,
        .version_max = RPC_VERSION_MAX,
        .role = (uint8_t)self->role,
        .node = self->node,
        .cluster = cluster_text(self),
        .incarnation = self->incarnation,
        .program = text_of(self->program),
        .host = text_of(host),
        .pid = (uint32_t)getpid(),
    };
}
