/* SPDX-License-Identifier: Apache-2.0 */
/* What RocksDB's errors mean, whatever the paths in them are called. RocksDB: not for the thread sanitizer. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "journal/store/journal_db.h"
#include "rocks/rocks_error.h"

/* As RocksDB 7.8 writes them, in directories whose names are the words of other errors. */
TEST(a_path_decides_nothing_about_an_error)
{
    static const struct {
        const char *text;
        int code;
    } cases[] = {
        {"IO error: While appending to file: /mnt/blockstorage/000012.log: Input/output error", -EIO},
        {"IO error: while open a file for lock: /mnt/lock/LOCK: Permission denied", -EACCES},
        {"IO error: While appending to file: /a/000012.log: File too large", -EFBIG},
        {"IO error: While appending to file: /a/000012.log: Disk quota exceeded", -EDQUOT},
        {"IO error: While pread offset 0 len 9: /a/000005.sst: Cannot allocate memory", -ENOMEM},
        {"Corruption: Can't list files in /a: IO error: While opendir: /a: Too many open files\n", -EMFILE},
        {"IO error: While fsync: /mnt/No space left/does not exist/000012.log: Input/output error", -EIO},
        {"IO error: While lock file: /mnt/a/LOCK: Resource temporarily unavailable", -CV_LOCKED},
        {"IO error: lock hold by current process, acquire time 1 acquiring thread 2: /a/LOCK: No locks available",
         -CV_LOCKED},
        {"IO error: No space left on device: While appending to file: /lock/1.log: No space left on device", -ENOSPC},
        {"IO error: No such file or directory: While open: /lock/000005.sst: No such file or directory",
         -CV_BAD_CHECKSUM},
        {"Corruption: block checksum mismatch: stored = 1, computed = 2 in /lock/000005.sst offset 0",
         -CV_BAD_CHECKSUM},
        {"Invalid argument: /lock/CURRENT: does not exist (create_if_missing is false)", -CV_NOT_FORMATTED},
        {"Invalid argument: /does not exist/CURRENT: bad", -EINVAL},
        {"IO error: While open a file for random read: /a/000005.sst: Too many open files", -EMFILE},
        {"IO error: While open a file for random read: /a/000005.sst: Too many open files in system", -EMFILE},
        {"Result incomplete: ", -EAGAIN},
        {"Not implemented: /lock", -ENOTSUP},
    };
    for (size_t i = 0; i < array_size(cases); i++)
        ck_assert_msg(rocks_error(cases[i].text) == cases[i].code, "%s: %s", cases[i].text,
                      cv_error_name(rocks_error(cases[i].text)));
}

/* The texts above, from the RocksDB that is installed. */
TEST(this_rocksdb_speaks_as_expected)
{
    char dir[300], lock[320];
    struct journal_db d, again;
    snprintf(dir, sizeof(dir), "%s/blockstorage", unit_tempdir());
    ck_error(journal_db_open(dir, JOURNAL_DB_WRITE, 0, NULL, &d), -CV_NOT_FORMATTED);
    ck_ok(journal_db_open(dir, JOURNAL_DB_CREATE, 0, NULL, &d));
    ck_error(journal_db_open(dir, JOURNAL_DB_WRITE, 0, NULL, &again), -CV_LOCKED);
    journal_db_close(&d);
    /* A lock that cannot be opened is nobody's. */
    snprintf(lock, sizeof(lock), "%s/LOCK", dir);
    ck_assert_int_eq(unlink(lock), 0);
    ck_assert_int_eq(mkdir(lock, 0755), 0);
    ck_error(journal_db_open(dir, JOURNAL_DB_WRITE, 0, NULL, &d), -EIO);
}
