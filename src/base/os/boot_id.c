/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the kernel's id of the current boot (boot_id.h). */
#include "base/os/boot_id.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/cleanup.h"

int boot_id_read(struct uuid *ret)
{
    char text[UUID_STRING] = "";
    int fd cleanup(closep) = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, text, sizeof(text) - 1) < 0)
        return -errno;
    return uuid_parse(text, ret);
}

char *boot_id_text(char out[UUID_STRING])
{
    struct uuid u;
    if (boot_id_read(&u) == 0)
        return uuid_format(u, out);
    out[0] = '\0';
    return out;
}
