/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the file with the latest known incarnation (rpc_incarnation.h). */
#include "rpc/rpc_incarnation.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"

#define NAME       "incarnation"
#define TEXT_BYTES (UUID_STRING + 32)
#define CRC_BYTES  9

/* Formats the file that records the cluster's latest incarnation, and returns its length. The first line is like
 * "0f8fad5b-d9cb-469f-a165-70867728950e 2", and the second is its CRC32C. Older programs write and read only the first
 * line. */
static int format(const struct rpc_incarnation *latest, char text[TEXT_BYTES])
{
    char id[UUID_STRING];
    int n = snprintf(text, TEXT_BYTES, "%s %u\n", uuid_format(latest->cluster, id), latest->incarnation);
    return n + snprintf(text + n, TEXT_BYTES - (size_t)n, "%08x\n", crc32c(0, text, (size_t)n));
}

static bool parse(const char text[TEXT_BYTES], ssize_t n, struct rpc_incarnation *latest)
{
    char id[UUID_STRING] = "", intact[TEXT_BYTES];
    memcpy(id, text, UUID_STRING - 1);
    if (uuid_parse(id, &latest->cluster) < 0)
        return false;
    latest->incarnation = (uint32_t)strtoul(text + UUID_STRING, NULL, 10);
    const int all = format(latest, intact);
    return (n == all || n == all - CRC_BYTES) && memcmp(text, intact, (size_t)n) == 0;
}

/* A damaged file is ignored, because a number that damage has raised would stop every master that learns of it. */
struct rpc_incarnation rpc_incarnation_read(const char *dir)
{
    struct rpc_incarnation none = {.incarnation = 0}, latest;
    char text[TEXT_BYTES] = "";
    int dir_fd cleanup(closep) = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int fd cleanup(closep) = dir_fd < 0 ? -1 : openat(dir_fd, NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return none;
    if (parse(text, read(fd, text, sizeof(text) - 1), &latest))
        return latest;
    log_warn(0, "ignoring '%s/" NAME "': it is damaged", dir);
    return none;
}

int rpc_incarnation_write(const char *dir, const struct rpc_incarnation *latest)
{
    char text[TEXT_BYTES];
    size_t n = (size_t)format(latest, text);
    return file_replace_in(dir, NAME, &(struct file_content){text, n, 0644});
}
