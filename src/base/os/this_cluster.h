/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the id of this process's cluster, to prevent loops: a cluster must not attach itself as a store, under whatever
 * address or path. So each request to a store names the cluster, and a gateway refuses requests from its own cluster. A
 * mount reports its cluster through an ioctl. Any thread may call these functions. */
#pragma once

#include <sys/ioctl.h>

#include "base/uuid.h"

/* Names the cluster in a request to a store, and in a gateway's response. */
#define CLUSTER_HEADER      "x-curvine-cluster"
#define CLUSTER_LOOP_STATUS 508 /* HTTP's status Loop Detected */
#define CLUSTER_USER_AGENT  "curvine"
#define CLUSTER_IOCTL       _IOR(0xcf, 0x76, struct uuid)

void this_cluster_set(struct uuid id);
struct uuid this_cluster(void); /* returns the zero UUID until the id is set */

/* Returns whether this path leads into a mount of this cluster. The end of the path need not exist. */
bool this_cluster_has_path(const char *path);
