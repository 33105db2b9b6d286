/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks the daemons' limits on open files and locked memory. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "cli/doctor/doctor_host.h"

/* How many open files a daemon must be allowed. A local cluster needs few. An installed service needs one for each
 * client and each data file in use. */
#define FILES_LOCAL   1024
#define FILES_SERVICE 65536
/* How much locked memory a daemon must be allowed. The rings of io_uring take about 100 KiB a thread, and the limit
 * covers all processes of a user together. */
#define LOCKED_BYTES (8ull << 20)

static bool is_local(struct doctor *d)
{
    char dir[4096];
    return cli_is_local(d->cli, dir, sizeof(dir));
}

static void check_limits(struct doctor *d, const char *who, uint64_t files, uint64_t locked)
{
    bool local = is_local(d);
    uint64_t least = local ? FILES_LOCAL : FILES_SERVICE;
    if (files < least)
        doctor_say(d, DOCTOR_WARNING,
                   local ? "ulimit -n 65536; cv local down; cv local up"
                         : "LimitNOFILE=1048576 in the unit, then restart it",
                   "%s may open %" PRIu64 " files, and needs %" PRIu64, who, files, least);
    if (locked < LOCKED_BYTES)
        doctor_say(d, DOCTOR_WARNING,
                   local ? "ulimit -l 262144; cv local down; cv local up"
                         : "LimitMEMLOCK=256M in the unit, then restart it",
                   "%s may lock %" PRIu64 " KiB of memory, and io_uring needs %llu KiB", who, locked / 1024,
                   LOCKED_BYTES / 1024);
}

/* Returns the soft limit: the first number after its name in /proc/PID/limits. */
static uint64_t read_limit(const char *text, const char *name)
{
    const char *at = strstr(text, name);
    uint64_t value;
    /* The text "unlimited" gives UINT64_MAX. */
    return at && sscanf(at + strlen(name), "%" SCNu64, &value) == 1 ? value : UINT64_MAX;
}

static void check(struct doctor *d, const struct doctor_dir *dir)
{
    char path[64];
    struct buf limits cleanup(buf_fini) = {};
    if (!dir->first || !dir->pid)
        return;
    snprintf(path, sizeof(path), "/proc/%d/limits", (int)dir->pid);
    if (file_read_whole(path, 1 << 20, &limits) < 0)
        return;
    const char *text = (const char *)limits.p;
    d->seen++;
    check_limits(d, dir->program, read_limit(text, "Max open files"), read_limit(text, "Max locked memory"));
}

void doctor_check_limits(struct doctor *d)
{
    const struct config *config = doctor_config(d);
    if (!config)
        return;
    doctor_host_dirs(d, config, check);
    /* No daemon was inspected, so check cv's own limits, which a daemon that cv starts would inherit. A daemon
     * raises its limit of open files as cv has done. */
    if (!d->seen && is_local(d)) {
        struct rlimit files, locked;
        getrlimit(RLIMIT_NOFILE, &files);
        getrlimit(RLIMIT_MEMLOCK, &locked);
        check_limits(d, "what this shell starts", files.rlim_cur, locked.rlim_cur);
    }
    if (!d->wrong)
        doctor_say(d, DOCTOR_OK, NULL,
                   d->seen ? "the daemons may open enough files and lock enough memory" : "no daemon runs here");
}
