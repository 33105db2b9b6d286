/* SPDX-License-Identifier: Apache-2.0 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/hole.h"
#include "tests/unit/unit.h"

#define MIB (1u << 20)

TEST(a_cut_is_found_and_written_zeros_are_not)
{
    static char data[MIB];
    static const uint32_t cuts[] = {0, 300000, MIB / 2 + 1, MIB - 5000};
    char path[256];
    snprintf(path, sizeof(path), "%s/file", unit_tempdir());
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_eq(pwrite(fd, data, MIB, 0), MIB);
    ck_assert(!hole_is_found(fd, 0, MIB) && !hole_is_found(fd, 5, 10));
    ck_assert(hole_is_found(fd, 1, MIB));
    memset(data, 1, sizeof(data));
    for (size_t i = 0; i < sizeof(cuts) / sizeof(*cuts); i++) {
        ck_assert_int_eq(pwrite(fd, data, MIB, 0), MIB);
        ck_assert_int_eq(ftruncate(fd, cuts[i]), 0);
        ck_assert_int_eq(pwrite(fd, data, MIB, MIB), MIB);
        ck_assert(hole_is_found(fd, 1, MIB + 70000) && hole_is_found(fd, 0, cuts[i] + 100));
        ck_assert(!hole_is_found(fd, 0, cuts[i]) && !hole_is_found(fd, MIB, MIB));
    }
    close(fd);
}
