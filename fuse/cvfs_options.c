/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines and checks the section "fuse" of the configuration, and divides the mount's memory. Of a memory_bytes of 128
 * MiB, 48 go to read-ahead and buffered writes (12 at most), 40 to the kernel's requests, 24 to writes in flight, and
 * 16 to mapped pages. If only client.memory_bytes is set, it replaces the 48.
 */
#include "fuse/cvfs_options.h"

#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/os/host.h"
#include "conf/config.h"

#define MEMORY_MIN (UINT64_C(32) << 20)
#define MEMORY_MAX (UINT64_C(64) << 30)

#define OPTIONS_DEF    "fuse/cvfs_options.def"
#define OPTIONS_STRUCT struct cvfs_options
static const struct option_def rows[] = {
#include "conf/option_rows.h"
};

/* The options that fuse.mount_options may have. kernel: every libfuse3 and its fusermount3 know the option, and pass
 * it to the kernel. The others are about access times, which we maintain ourselves. */
static const struct {
    const char *name;
    bool kernel;
} mount_options[] = {
    {"ro", true},        {"rw", true},          {"exec", true},         {"noexec", true},         {"suid", true},
    {"nosuid", true},    {"dev", true},         {"nodev", true},        {"sync", true},           {"async", true},
    {"dirsync", true},   {"noatime", true},     {"atime", false},       {"nodiratime", false},    {"diratime", false},
    {"relatime", false}, {"norelatime", false}, {"strictatime", false}, {"nostrictatime", false},
};

static int find(const char *name)
{
    for (size_t i = 0; i < array_size(mount_options); i++)
        if (strcmp(mount_options[i].name, name) == 0)
            return (int)i;
    return -1;
}

bool cvfs_option_of_kernel(const char *name)
{
    int i = find(name);
    return i >= 0 && mount_options[i].kernel;
}

bool cvfs_option_sync(const struct cvfs_options *o)
{
    bool sync = false;
    for (uint32_t i = 0; i < o->mount_options.n; i++) {
        const char *name = o->mount_options.items[i];
        sync = strcmp(name, "sync") == 0 || (sync && strcmp(name, "async") != 0); /* the last option counts */
    }
    return sync;
}

bool cvfs_option_delegations(const struct cvfs_options *o)
{
    for (uint32_t i = 0; i < o->mount_options.n; i++)
        if (strcmp(o->mount_options.items[i], "dirsync") == 0)
            return false;
    return o->names == NAMES_ASYNC && !o->read_only && !cvfs_option_sync(o) && o->entry_timeout_ms &&
           o->attr_timeout_ms;
}

static int check(const void *options, char *why, size_t why_size)
{
    const struct cvfs_options *o = options;
    if (o->memory_bytes && o->memory_bytes < MEMORY_MIN) {
        snprintf(why, why_size, "memory_bytes: give at least 32MiB, or 0 for no limit");
        return -CV_CONFIG_BAD;
    }
    for (uint32_t i = 0; i < o->mount_options.n; i++)
        if (find(o->mount_options.items[i]) < 0) {
            snprintf(why, why_size, "mount_options: '%s' is no option for the kernel", o->mount_options.items[i]);
            return -CV_CONFIG_BAD;
        }
    return 0;
}

const struct option_section cvfs_section = {
    OPTION_SECTION("fuse", "cv-fuse: one mount", struct cvfs_options, rows),
    .check = check,
};

static struct {
    bool memory, requests;
} by_host;

void cvfs_options_follow_host(const struct config *config)
{
    by_host.memory = !config_is_set(config, &cvfs_section, "memory_bytes");
    by_host.requests = !config_is_set(config, &cvfs_section, "requests_max");
}

uint32_t cvfs_requests_max(const struct cvfs_options *o)
{
    return by_host.requests ? host_defaults()->fuse_requests : o->requests_max;
}

struct cvfs_budget cvfs_budget(const struct cvfs_options *o)
{
    uint64_t part = (by_host.memory ? host_defaults()->client_memory_bytes : o->memory_bytes ?: MEMORY_MAX) / 32;
    return (struct cvfs_budget){
        .request_bytes = 10 * part, .library_bytes = 12 * part, .write_bytes = 3 * part, .mapped_bytes = 4 * part};
}
