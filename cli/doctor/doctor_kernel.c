/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks the kernel's version, io_uring, FUSE and the clock. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/timex.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/os/kernel.h"
#include "base/disk/page_cache.h"
#include "cli/doctor/doctor.h"
#include "cli/release.h"
#include "io/loop.h"
#include "wire/check.h"

#define FUSE_DEVICE makedev(10, 229) /* Documentation/admin-guide/devices.txt */
/* While nothing synchronizes the clock, the kernel's estimate of its error grows to this many µs (kernel/time/ntp.c).
 * We test that instead of STA_UNSYNC, which some programs set only to keep the kernel from writing the hardware
 * clock. */
#define UNSYNCHRONISED_US 16000000

/* Lists the optional kernel features that are missing. Missing features are not warnings, because most hosts lack
 * some and Curvine works there. */
static void say_what_lacks(struct doctor *d)
{
    static const struct {
        unsigned major, minor;
        const char *cost;
    } features[] = {
        {5, 14, "a mount refuses FALLOC_FL_ZERO_RANGE"},
        {5, 16, "each close of a file costs a request to the mount"},
        {6, 1, "a mount refuses O_TMPFILE"},
        {6, 6, "a descriptor with O_APPEND has no shared mappings, and O_DIRECT writes to one file go one at a time"},
        {6, 9, "fuse.passthrough has no effect, so first reads pass through the mount's daemon"},
    };
    for (size_t i = 0; i < array_size(features); i++)
        if (!kernel_is_at_least(features[i].major, features[i].minor))
            doctor_say(d, DOCTOR_OK, NULL, "before Linux %u.%u, %s", features[i].major, features[i].minor,
                       features[i].cost);
    if (!page_cache_is_quick())
        doctor_say(d, DOCTOR_OK, NULL,
                   "no cachestat (Linux 6.5): looking into the page cache takes more processor time");
}

void doctor_check_kernel(struct doctor *d)
{
    struct utsname u;
    uname(&u);
    if (!kernel_is_at_least(5, 4))
        doctor_say(d, DOCTOR_WRONG, "install Linux 5.4 or later", "Linux %s is too old to mount", u.release);
    struct loop *loop = NULL;
    const struct loop_options options = {.backend = LOOP_URING};
    int r = loop_new(&options, &loop);
    loop_free(loop);
    if (r == -ENOMEM)
        doctor_say(d, DOCTOR_WARNING, "ulimit -l 262144; for services LimitMEMLOCK=256M",
                   "io_uring gets no memory, so daemons use epoll, which is slower");
    else if (r < 0)
        doctor_say(d, DOCTOR_WARNING, "sysctl kernel.io_uring_disabled=0; in a container, allow io_uring_setup",
                   "io_uring is not available (%s), so daemons use epoll, which is slower", strerror(-r));
    if (!d->wrong)
        doctor_say(d, DOCTOR_OK, NULL, "Linux %s with io_uring", u.release);
    say_what_lacks(d);
}

static void check_device(struct doctor *d)
{
    struct stat st;
    int fd cleanup(closep) = -1;
    if (stat("/dev/fuse", &st) < 0)
        doctor_say(d, DOCTOR_WRONG, "modprobe fuse; in a container, give it --device /dev/fuse",
                   "there is no /dev/fuse");
    else if (!S_ISCHR(st.st_mode) || st.st_rdev != FUSE_DEVICE)
        doctor_say(d, DOCTOR_WRONG, "rm /dev/fuse; mknod -m 666 /dev/fuse c 10 229",
                   "/dev/fuse is not the device of FUSE");
    else if ((fd = open("/dev/fuse", O_RDWR | O_CLOEXEC)) < 0)
        doctor_say(d, DOCTOR_WRONG,
                   errno == EACCES  ? "chmod 666 /dev/fuse"
                   : errno == EPERM ? "allow this container the device c 10:229"
                                    : "modprobe fuse",
                   "/dev/fuse cannot be opened: %s", strerror(errno));
}

/* Finds the helper fusermount3. libfuse searches its installation directory, and then PATH. */
static bool find_helper(struct stat *ret)
{
    const char *path = getenv("PATH");
    char file[4096];
    if (stat("/usr/bin/fusermount3", ret) == 0)
        return true;
    for (size_t n; path && *path; path += n + (path[n] == ':')) {
        n = strcspn(path, ":");
        snprintf(file, sizeof(file), "%.*s/fusermount3", (int)n, path);
        if (n && stat(file, ret) == 0)
            return true;
    }
    return false;
}

static bool others_allowed(void)
{
    char line[256];
    bool found = false;
    FILE *f = fopen("/etc/fuse.conf", "re");
    while (f && !found && fgets(line, sizeof(line), f)) {
        char word[32] = "";
        line[strcspn(line, "#")] = '\0';
        found = sscanf(line, "%31s", word) == 1 && strcmp(word, "user_allow_other") == 0;
    }
    if (f)
        fclose(f);
    return found;
}

void doctor_check_fuse(struct doctor *d)
{
    const struct config *config;
    char allow_other[OPTION_WRITTEN_MAX] = "";
    struct stat st;
    if (release_find(d->cli, NULL))
        return doctor_say(d, DOCTOR_OK, NULL, "not checked in a pod: the node's mount has a privileged one");
    check_device(d);
    if (!find_helper(&st))
        doctor_say(d, DOCTOR_WARNING, "apt install fuse3, or dnf install fuse3", "no fusermount3: only root can mount");
    else if (!S_ISREG(st.st_mode) || st.st_uid != 0 || !(st.st_mode & S_ISUID))
        doctor_say(d, DOCTOR_WARNING, "chown root /usr/bin/fusermount3; chmod 4755 /usr/bin/fusermount3",
                   "fusermount3 is not set-uid root: only root can mount");
    bool allowed = others_allowed();
    if (cli_config(d->cli, &config) == 0)
        (void)config_text(config, "fuse", "allow_other", allow_other, sizeof(allow_other));
    if (!allowed && strcmp(allow_other, "true") == 0)
        doctor_say(d, DOCTOR_WARNING, "write the line user_allow_other into /etc/fuse.conf",
                   "fuse.allow_other is set, but only root may let other users into a mount");
    if (!d->wrong)
        doctor_say(d, DOCTOR_OK, NULL, "users can mount%s", allowed ? ", and let other users in" : "");
}

static void compare_clocks(struct doctor *d)
{
    struct cluster_survey l cleanup(cluster_survey_end) = {};
    uint64_t before_ns = clock_wall_ns();
    if (!doctor_survey(d, &l) || !l.view.leader || !l.view.leader->response.wall_ns)
        return;
    uint64_t leaders = l.view.leader->response.wall_ns, after_ns = clock_wall_ns();
    uint64_t apart_ns = leaders < before_ns ? before_ns - leaders : leaders - min(leaders, after_ns);
    if (apart_ns > CLOCK_SKEW_MAX_MS * NS_PER_MS)
        doctor_say(d, DOCTOR_WARNING, "on both hosts: timedatectl set-ntp true", "this host is %.0f s %s the leader",
                   (double)apart_ns / NS_PER_S, leaders < before_ns ? "ahead of" : "behind");
    for (uint32_t i = 0; i < l.problem_count; i++)
        if (l.problems[i].code == HEALTH_CLOCK_SKEW)
            doctor_say(d, DOCTOR_WARNING, l.problems[i].action, "the clock of %s differs", l.problems[i].subject);
}

void doctor_check_clock(struct doctor *d)
{
    struct timex t = {.modes = 0}; /* only read the clock's state */
    if (adjtimex(&t) < 0)
        doctor_say(d, DOCTOR_WARNING, "timedatectl", "the kernel does not say whether the clock is right: %s",
                   strerror(errno));
    else if (t.maxerror >= UNSYNCHRONISED_US)
        doctor_say(d, DOCTOR_WARNING, "timedatectl set-ntp true, or install chrony",
                   "nobody synchronises it: times of files differ between hosts");
    else
        doctor_say(d, DOCTOR_OK, NULL, "synchronised, at most %ld ms off", t.maxerror / 1000 + 1);
    compare_clocks(d);
}
