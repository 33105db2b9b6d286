/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs cat, head and tail write the content of files to standard output. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/rpc/connect.h"

#define PIECE     (1u << 20)
#define FOLLOW_MS 500 /* the pause between two polls of tail -f */

static inline void file_closep(struct curvine_file **file)
{
    if (*file)
        curvine_file_close(*file);
}

/* Writes bytes to stdout. Errors: -EPIPE if the reader has gone. */
static int write_out(const uint8_t *p, size_t n)
{
    while (n) {
        ssize_t put = write(STDOUT_FILENO, p, n);
        if (put < 0 && errno != EINTR)
            return -errno;
        p += max(put, (ssize_t)0);
        n -= (size_t)max(put, (ssize_t)0);
    }
    return 0;
}

static int done(struct cli *cli, int r, const char *path)
{
    return r < 0 && r != -EPIPE ? cli_fail_path(cli, r, "read", path) : CLI_OK;
}

/* Writes the range [from, to) of a file, as far as it exists. */
static int copy_out(struct curvine_file *file, uint64_t from, uint64_t to)
{
    uint8_t *buffer cleanup(freep) = malloc(PIECE);
    if (!buffer)
        return -ENOMEM;
    while (from < to) {
        int64_t n = curvine_pread(file, buffer, min((uint64_t)PIECE, to - from), from);
        if (n <= 0)
            return (int)n;
        int r = write_out(buffer, (size_t)n);
        if (r < 0)
            return r;
        from += (uint64_t)n;
    }
    return 0;
}

int cmd_fs_cat(struct cli *cli, int argc, char **argv)
{
    if (argc == 0)
        return cli_usage(cli, "which file?");
    struct curvine *cv cleanup(curvine_closep) = NULL;
    const char *path;
    int status = CLI_OK;
    for (int i = 0; status == CLI_OK && i < argc; i++)
        status = cli_path(cli, argv[i], &path);
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    for (int i = 0; status == CLI_OK && i < argc; i++) {
        struct curvine_file *file cleanup(file_closep) = NULL;
        int r = curvine_file_open(cv, argv[i] + 1, O_RDONLY | CURVINE_ONE_STATE, 0, &file);
        if (r == 0)
            r = copy_out(file, 0, UINT64_MAX);
        if (r == -EPIPE)
            return CLI_OK;
        if (file && (r == -EACCES || r == -CV_UFS_FAILED)) /* the open succeeded, so the store has refused */
            return cli_fail(cli, r, "cv top events shows the store's message", "read %s", argv[i]);
        status = done(cli, r, argv[i] + 1);
    }
    return status;
}

/* ---- head, tail ------------------------------------------------------------------------------------------------- */

struct extract {
    uint64_t lines, bytes;
    bool by_bytes, tail, follow;
    bool from; /* tail: start at that line or byte, as in "+5" */
};

/* Parses "5", or for tail also "+5". */
static int parse_count(struct extract *e, const char *value, uint64_t *ret)
{
    e->from = e->tail && *value == '+';
    return parse_size(value + e->from, ret);
}

static int parse_extract(struct cli *cli, int argc, struct extract *e)
{
    for_each_flag (f, cli, "lines bytes") {
        const bool bytes = flag_is(f, "bytes");
        if (!f->value)
            e->lines = f->number;
        else if (parse_count(e, f->value, bytes ? &e->bytes : &e->lines) < 0)
            return cli_expected(cli, f, bytes ? "e.g. 100 or 4KiB" : "a number");
    }
    if (argc == 0)
        return cli_usage(cli, "which file?");
    return e->follow && argc > 1 ? cli_usage(cli, "-f follows one file") : CLI_OK;
}

/* Finds the end of the first `lines` lines. */
static int find_head(struct curvine_file *file, uint64_t lines, uint64_t *ret)
{
    uint8_t *buffer cleanup(freep) = malloc(PIECE);
    if (!buffer)
        return -ENOMEM;
    for (uint64_t at = 0;;) {
        size_t size = at ? PIECE : 16384; /* the first read is small, since ten lines are usually near the start */
        int64_t n = lines ? curvine_pread(file, buffer, size, at) : 0;
        if (n <= 0) {
            *ret = at;
            return (int)n;
        }
        const uint8_t *p = buffer, *end = buffer + n;
        while (lines && (p = memchr(p, '\n', (size_t)(end - p)))) {
            p++;
            lines--;
        }
        if (!lines) {
            *ret = at + (uint64_t)(p - buffer);
            return 0;
        }
        at += (uint64_t)n;
    }
}

/* Finds the start of the last `lines` lines, reading backwards. A line feed at the very end belongs to the last
 * line. */
static int find_tail(struct curvine_file *file, uint64_t size, uint64_t lines, uint64_t *ret)
{
    uint8_t *buffer cleanup(freep) = malloc(PIECE);
    if (!buffer)
        return -ENOMEM;
    *ret = size;
    if (!lines)
        return 0;
    for (uint64_t end = size; end > 0;) {
        uint64_t from = end > PIECE ? end - PIECE : 0;
        for (uint64_t got = from; got < end;) {
            int64_t n = curvine_pread(file, buffer + (got - from), end - got, got);
            if (n <= 0)
                return n < 0 ? (int)n : -ESTALE; /* the file has shrunk */
            got += (uint64_t)n;
        }
        for (uint64_t i = end - from; i-- > 0;)
            if (buffer[i] == '\n' && from + i + 1 != size && --lines == 0) {
                *ret = from + i + 1;
                return 0;
            }
        end = from;
    }
    *ret = 0;
    return 0;
}

/* Writes the data that is appended to the file, until the reader has gone. */
static int follow(struct curvine *cv, const char *path, uint64_t at)
{
    struct curvine_attr attr;
    int r;
    while ((r = curvine_stat(cv, path, CURVINE_FOLLOW, &attr)) == 0) {
        if (attr.size < at)
            print_text(stderr, "%s is shorter than before: from its beginning\n", path);
        at = attr.size < at ? 0 : at;
        struct curvine_file *file cleanup(file_closep) = NULL;
        if (attr.size > at && (r = curvine_file_open(cv, path, O_RDONLY, 0, &file)) == 0)
            r = copy_out(file, at, attr.size);
        if (r < 0)
            return r;
        at = attr.size;
        struct pollfd reader = {.fd = STDOUT_FILENO};
        if (poll(&reader, 1, FOLLOW_MS) > 0 && reader.revents & POLLERR)
            return 0;
    }
    return r;
}

static int extract_one(struct curvine *cv, const struct extract *e, const char *path)
{
    struct curvine_file *file cleanup(file_closep) = NULL;
    int r = curvine_file_open(cv, path, O_RDONLY, 0, &file);
    if (r < 0)
        return r;
    uint64_t size = curvine_file_size(file), from = 0, to = size;
    if (e->from && e->by_bytes)
        from = min(size, max(e->bytes, (uint64_t)1) - 1);
    else if (e->from)
        r = find_head(file, max(e->lines, (uint64_t)1) - 1, &from);
    else if (e->by_bytes && e->tail)
        from = size - min(size, e->bytes);
    else if (e->by_bytes)
        to = min(size, e->bytes);
    else
        r = e->tail ? find_tail(file, size, e->lines, &from) : find_head(file, e->lines, &to);
    if (r == 0)
        r = copy_out(file, from, to);
    return r == 0 && e->follow ? follow(cv, path, to) : r;
}

static int extract(struct cli *cli, int argc, char **argv, bool tail)
{
    struct extract e = {
        .lines = 10, .tail = tail, .by_bytes = cli_flag(cli, "bytes"), .follow = cli_flag(cli, "follow")};
    struct curvine *cv cleanup(curvine_closep) = NULL;
    char **paths;
    int status = parse_extract(cli, argc, &e) ?: cli_connect_paths(cli, argv, &paths, &cv);
    if (status != CLI_OK)
        return status;
    bool several = paths[1];
    for (char **p = paths; *p; p++) {
        char heading[4400], name[sizeof(heading) - 16];
        printable_copy(text_of(*p), name, sizeof(name));
        int n = snprintf(heading, sizeof(heading), "%s==> %s <==\n", p > paths ? "\n" : "", name);
        int r = several ? write_out((const uint8_t *)heading, min((size_t)n, sizeof(heading) - 1)) : 0;
        r = r ? r : extract_one(cv, &e, *p + 1);
        if (r == -EPIPE)
            break;
        status = max(status, done(cli, r, *p + 1));
    }
    return status;
}

int cmd_fs_head(struct cli *cli, int argc, char **argv)
{
    return extract(cli, argc, argv, false);
}

int cmd_fs_tail(struct cli *cli, int argc, char **argv)
{
    return extract(cli, argc, argv, true);
}
