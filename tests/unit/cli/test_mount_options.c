/* SPDX-License-Identifier: Apache-2.0 */
/* Options of fstab lines: what becomes of each. */
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "cli/mount/mount_options.h"
#include "fuse/cvfs_options.h"

static char why[256];

TEST(what_fstab_lines_have_everywhere_is_taken)
{
    static const char *const lists[] = {
        "defaults",
        "defaults,_netdev,nofail,x-systemd.after=cv-master.service,x-systemd.automount",
        "rw,auto,noauto,nouser,comment=backup,X-mount.mkdir,x-gvfs-show",
        "ro,relatime,lazytime,allow_other,default_permissions",
        ",,async,",
    };
    for (size_t i = 0; i < array_size(lists); i++) {
        struct cli cli = {};
        struct mount_options o cleanup(mount_options_fini) = {};
        ck_assert_int_eq(mount_options_parse(&o, &cli, lists[i], why, sizeof(why)), 0);
    }
}

TEST(what_the_kernel_is_to_know_stays_in_order_and_user_means_what_mount_8_says)
{
    struct cli cli = {};
    struct mount_options o cleanup(mount_options_fini) = {};
    ck_assert_int_eq(mount_options_parse(&o, &cli, "user,exec,_netdev,sync,ro", why, sizeof(why)), 0);
    ck_assert_str_eq(o.kernel, "noexec,nosuid,nodev,exec,sync,ro");
}

TEST(our_own_options_name_the_cluster_and_the_deadline)
{
    struct cli cli = {};
    struct mount_options o cleanup(mount_options_fini) = {};
    ck_assert_int_eq(
        mount_options_parse(&o, &cli, "masters=a:1;b:2,config=/x,timeout=2m,over,attr_timeout=1.5", why, sizeof(why)),
        0);
    ck_assert_str_eq(cli.masters, "a:1,b:2");
    ck_assert_str_eq(cli.config_path, "/x");
    ck_assert_uint_eq(cli.timeout_ms, 120000);
    ck_assert(o.over);
    ck_assert_uint_eq(o.n_sets, 1);
    ck_assert_str_eq(o.sets[0], "fuse.attr_timeout_ms=1500ms");
}

TEST(what_cannot_be_true_is_refused_with_the_reason)
{
    static const char *const bad[][2] = {
        {"noexce", "did you mean 'noexec'?"}, {"uid=1000", "cv fs chown"},         {"timeout=soon", "'timeout=soon'"},
        {"masters=", "invalid value"},        {"attr_timeout=x", "invalid value"}, {"fsname=/dev/sda1", "unknown"},
    };
    for (size_t i = 0; i < array_size(bad); i++) {
        struct cli cli = {};
        struct mount_options o cleanup(mount_options_fini) = {};
        ck_assert_int_eq(mount_options_parse(&o, &cli, bad[i][0], why, sizeof(why)), -EINVAL);
        ck_assert_msg(strstr(why, bad[i][1]) != NULL, "%s: %s", bad[i][0], why);
    }
}

/* cv passes them on; cv-fuse holds them against a table of its own. */
TEST(cv_fuse_takes_every_option_that_cv_hands_on)
{
    struct cli cli = {};
    struct mount_options o cleanup(mount_options_fini) = {};
    ck_assert_int_eq(mount_options_parse(&o, &cli,
                                         "ro,rw,exec,noexec,suid,nosuid,dev,nodev,sync,async,dirsync,atime,noatime,"
                                         "diratime,nodiratime,relatime,norelatime,strictatime,nostrictatime,users",
                                         why, sizeof(why)),
                     0);
    struct cvfs_options options = {};
    ck_assert_int_eq(option_set(option_find(&cvfs_section, TEXT("mount_options")), &options, o.kernel), 0);
    ck_assert_int_eq(cvfs_section.check(&options, why, sizeof(why)), 0);
    option_clear(option_find(&cvfs_section, TEXT("mount_options")), &options);
    ck_assert(cvfs_option_of_kernel("noexec"));
    ck_assert(!cvfs_option_of_kernel("relatime"));
    ck_assert(!cvfs_option_of_kernel("allow_other"));
}
