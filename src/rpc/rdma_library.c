/* SPDX-License-Identifier: Apache-2.0 */
/* Loads libfabric at run time, and finds a device (rdma_library.h). */
#include "rpc/rdma_library.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"

#define VERSION FI_VERSION(1, 11)
/* We request API 1.18 for EFA. With an older API, libfabric only emulates RDMA on EFA's first two generations:
 * fi_efa(7). */
#define EFA_VERSION FI_VERSION(1, 18)

struct rdma_library rdma_library;
static char load_failure[RDMA_REASON_MAX];

/* Our defaults for libfabric, which takes its settings only from the environment. The user's variables come first,
 * and so win. */
static char settings[][40] = {
    /* Keep two libraries that libfabric loads from installing their signal handlers. */
    "IPATH_NO_BACKTRACE=1",
    "HFI_NO_BACKTRACE=1",
    /* Disable the cache of memory registrations. A cached key stays valid after it was closed, and the cache's monitor
     * would patch mmap(). */
    "FI_MR_CACHE_MAX_COUNT=0",
    "FI_MR_CACHE_MONITOR=disabled",
    /* Keep the message buffers small: they are locked in memory, and we use only RDMA reads and writes. */
    "FI_OFI_RXM_BUFFER_SIZE=256",
    "FI_OFI_RXM_MSG_RX_SIZE=16",
    "FI_OFI_RXM_MSG_TX_SIZE=32",
    /* Keep the completion queue small, because devices limit its size. */
    "FI_UNIVERSE_SIZE=256",
};

/* Enables the shared receive queue. Without it, libfabric crashes if it closes a connection on which its own flow
 * control message has just arrived. libfabric reads this variable for each endpoint, so it stays in the environment
 * after the load. */
#define SHARED_QUEUE "FI_OFI_RXM_USE_SRX"
static char lasting[][40] = {SHARED_QUEUE "=1"};

/* Our copies of the environment's array. They are never freed, whereas setenv() may free an array while another
 * thread reads it. */
static char **with_lasting, **extended;

static void extend_environment(char more[][40], size_t count, char ***ret)
{
    size_t n = 0;
    while (environ && environ[n])
        n++;
    char **all = calloc(n + count + 1, sizeof(char *));
    if (!all)
        return;
    for (size_t i = 0; i < n + count; i++)
        all[i] = i < n ? environ[i] : more[i - n];
    environ = *ret = all;
}

static void open_library(void)
{
    struct rdma_library *l = &rdma_library;
    struct fi_info *providers = NULL;
    void *so = dlopen("libfabric.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!so || !(l->getinfo = dlsym(so, "fi_getinfo")) || !(l->dupinfo = dlsym(so, "fi_dupinfo")) ||
        !(l->freeinfo = dlsym(so, "fi_freeinfo")) || !(l->fabric = dlsym(so, "fi_fabric")) ||
        !(l->error_text = dlsym(so, "fi_strerror")) || !(l->version = dlsym(so, "fi_version")))
        snprintf(load_failure, sizeof(load_failure), "cannot load libfabric: %s", dlerror());
    /* This call makes libfabric read its settings. */
    else if (l->getinfo(VERSION, NULL, NULL, FI_PROV_ATTR_ONLY, NULL, &providers) == 0)
        l->freeinfo(providers);
}

/* Loads libfabric, and restores the signal handlers. The library must not take over signals: mapped reads need our
 * SIGBUS, and a JVM needs its SIGSEGV. */
static void load(void)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGSEGV, SIGBUS, SIGILL, SIGABRT};
    struct sigaction before[array_size(signals)], after;
    if (!getenv(SHARED_QUEUE))
        extend_environment(lasting, array_size(lasting), &with_lasting);
    char **own = environ;
    for (size_t i = 0; i < array_size(signals); i++)
        sigaction(signals[i], NULL, &before[i]);
    extend_environment(settings, array_size(settings), &extended);
    open_library();
    if (environ == extended)
        environ = own;
    for (size_t i = 0; i < array_size(signals); i++) {
        Dl_info in;
        /* Restore a handler only if libfabric or its dependencies installed the new one. Another thread of the program
         * may have set its own during the load. */
        if (sigaction(signals[i], NULL, &after) == 0 && dladdr((void *)after.sa_handler, &in) &&
            (strstr(in.dli_fname, "infinipath") || strstr(in.dli_fname, "libpsm") || strstr(in.dli_fname, "libfabric")))
            sigaction(signals[i], &before[i], NULL);
    }
}

bool rdma_library_claim(void)
{
    static _Atomic pid_t owner;
    pid_t found = 0;
    return atomic_compare_exchange_strong(&owner, &found, getpid()) || found == getpid();
}

int rdma_library_find(enum rdma_provider provider, const char *ip, struct fi_info **ret, char reason[RDMA_REASON_MAX])
{
    static const char *const names[] = {[RDMA_VERBS] = "verbs;ofi_rxm", [RDMA_EFA] = "efa", [RDMA_TCP] = "tcp;ofi_rxm"};
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    struct fi_info *hints = *load_failure ? NULL : rdma_library.dupinfo(NULL);
    if (!hints) {
        snprintf(reason, RDMA_REASON_MAX, "%s", *load_failure ? load_failure : "out of memory");
        return -ENODEV;
    }
    hints->caps = FI_RMA | FI_MSG;
    hints->mode = FI_CONTEXT | FI_CONTEXT2;
    hints->ep_attr->type = FI_EP_RDM;
    hints->domain_attr->threading = FI_THREAD_DOMAIN;
    hints->domain_attr->mr_mode = FI_MR_LOCAL | FI_MR_VIRT_ADDR | FI_MR_ALLOCATED | FI_MR_PROV_KEY;
    hints->fabric_attr->prov_name = strdup(names[provider]);
    const uint32_t version = provider == RDMA_EFA && rdma_library.version() >= EFA_VERSION ? EFA_VERSION : VERSION;
    int r = provider == RDMA_EFA ? -FI_ENODATA : rdma_library.getinfo(version, ip, NULL, FI_SOURCE, hints, ret);
    if (r < 0 && provider != RDMA_TCP)
        r = rdma_library.getinfo(version, NULL, NULL, 0, hints, ret);
    rdma_library.freeinfo(hints);
    if (r < 0)
        snprintf(reason, RDMA_REASON_MAX, "libfabric finds no device for '%s'", names[provider]);
    return r < 0 ? -ENODEV : 0;
}
