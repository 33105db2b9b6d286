/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the options of one mount: the section "fuse" of curvine.yaml. fuse/cvfs_options.def has the rows. */
#pragma once

#include "conf/options.h"

enum cvfs_names { NAMES_ASYNC, NAMES_SYNC };

#define OPTIONS_DEF "fuse/cvfs_options.def"
struct cvfs_options {
#include "conf/option_fields.h"
};
extern const struct option_section cvfs_section;

struct config;
/* From now on memory_bytes and requests_max depend on the host, unless this configuration sets them. Call before other
 * threads read them. */
void cvfs_options_follow_host(const struct config *config);
uint32_t cvfs_requests_max(const struct cvfs_options *o);

/* How fuse.memory_bytes is shared out. Each part is a hard limit, so that none waits for memory of another. */
struct cvfs_budget {
    uint64_t request_bytes; /* memory for the data of the kernel's requests */
    uint64_t library_bytes; /* read-ahead from other hosts, and buffered writes */
    /* This amount counts twice: for copies in flight to a worker, and for the memory shared with it. */
    uint64_t write_bytes;
    uint64_t mapped_bytes; /* mapped pages of the worker's files */
};
struct cvfs_budget cvfs_budget(const struct cvfs_options *o);

/* Returns whether the mount option "sync" is set: each write is on disk before its response. For the page cache the
 * kernel ensures that. */
bool cvfs_option_sync(const struct cvfs_options *o);

/* May the mount use delegations? Not if any option requires the master's confirmation of each change. */
bool cvfs_option_delegations(const struct cvfs_options *o);

/* Returns whether libfuse passes this entry of mount_options to the kernel. */
bool cvfs_option_of_kernel(const char *name);
