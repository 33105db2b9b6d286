/* SPDX-License-Identifier: Apache-2.0 */
/* Loads libfabric with dlopen() when RDMA is first needed. Only a few functions are looked up, because the other calls
 * go through the function tables of libfabric's objects. */
#pragma once

#include "base/cleanup.h" /* included first, or libfabric defines its own container_of */
#include "rpc/rdma.h"

#include <rdma/fabric.h>

struct rdma_library {
    typeof(fi_version) *version;
    typeof(fi_getinfo) *getinfo;
    typeof(fi_dupinfo) *dupinfo;
    typeof(fi_freeinfo) *freeinfo;
    typeof(fi_fabric) *fabric;
    typeof(fi_strerror) *error_text;
};
extern struct rdma_library rdma_library; /* valid after rdma_library_find() has succeeded */

/* Records that this process uses libfabric. Call it before any other use. Returns false if a parent used the library
 * before it forked, because the devices and locks are then the parent's. */
bool rdma_library_claim(void);

/* Finds the device that has this IP address, or else the provider's first. Any thread, BLOCKING. Errors: -ENODEV, with
 * a reason. */
int rdma_library_find(enum rdma_provider provider, const char *ip, struct fi_info **ret, char reason[RDMA_REASON_MAX]);
