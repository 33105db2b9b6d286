/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks that the disks accept a write, how long a sync takes, and that a worker's disk can punch holes. It
 * writes to an unnamed temporary file. */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "cli/doctor/doctor_host.h"

#define SYNCS   3
#define SLOW_MS 100 /* a slower sync gets a warning, since every change waits for a sync of the journal */

static const char page[4096] = {1};

/* Times a sync. The fastest sync counts, because the daemons use the disk too. */
static int time_sync(int fd, uint64_t *ret_ns)
{
    *ret_ns = UINT64_MAX;
    for (unsigned i = 0; i < SYNCS; i++) {
        uint64_t began_ns = clock_ns();
        if (write(fd, page, sizeof(page)) < 0 || fdatasync(fd) < 0)
            return -errno;
        *ret_ns = min(*ret_ns, clock_ns() - began_ns);
    }
    return 0;
}

static void check(struct doctor *d, const struct doctor_dir *dir)
{
    uint64_t ns = 0;
    if (dir->mount.ours || dir->error < 0) /* the check "directories" reports these cases */
        return;
    int fd cleanup(closep) = open(dir->path, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    int r = fd < 0 ? -errno : time_sync(fd, &ns);
    bool slow = ns > SLOW_MS * NS_PER_MS;
    d->seen++;
    if (r == -EACCES)
        doctor_say(d, DOCTOR_WARNING, "sudo cv doctor", "%s: not checked: you may not write there", dir->path);
    else if (r == -EOPNOTSUPP)
        doctor_say(d, DOCTOR_OK, NULL, "%s: not measured: %s has no files without a name", dir->path, dir->mount.type);
    else if (r < 0)
        doctor_say(d, DOCTOR_WRONG, "see df and dmesg", "%s takes no write: %s", dir->path, strerror(-r));
    else if (strcmp(dir->section, "worker") == 0 &&
             fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, sizeof(page)) < 0)
        doctor_say(d, DOCTOR_WRONG, "use ext4, XFS or tmpfs", "%s: %s cannot punch holes, so a worker cannot evict",
                   dir->path, dir->mount.type);
    else
        doctor_say(d, slow ? DOCTOR_WARNING : DOCTOR_OK,
                   slow ? "see iostat -x and smartctl; or move it to an SSD" : NULL, "%s: a sync takes %.1f ms",
                   dir->path, (double)ns / NS_PER_MS);
}

void doctor_check_disks(struct doctor *d)
{
    const struct config *config = doctor_config(d);
    if (config)
        doctor_host_dirs(d, config, check);
    if (config && !d->seen)
        doctor_say(d, DOCTOR_OK, NULL, "there is no data directory to try");
}
