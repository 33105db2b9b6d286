/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "cli/host/mounts.h"

TEST(only_the_helpers_own_words_say_that_a_mount_is_busy)
{
    ck_error(mounts_helper_error("fusermount3: failed to unmount /mnt/data: Device or resource busy"), -EBUSY);
    ck_error(mounts_helper_error("umount: /mnt/data: target is busy."), -EBUSY);
    ck_error(mounts_helper_error("fusermount3: failed to unmount /mnt/busybox: Invalid argument"), -EIO);
    ck_error(mounts_helper_error("fusermount3: entry for /mnt/busy not found in /etc/mtab"), -EIO);
    ck_error(mounts_helper_error(""), -EIO);
}
