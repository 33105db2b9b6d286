/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the NAME=VALUE lines of a --param-file (param_file.h). */
#include "cli/mount/param_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"

#define FILE_MAX (1u << 20)

/* ---- characters ------------------------------------------------------------------------------------------------- */

static int put_character(struct buf *to, uint32_t c)
{
    uint8_t b[4];
    size_t n = 0;
    if (c < 0x80) {
        b[n++] = (uint8_t)c;
    } else if (c < 0x800) {
        b[n++] = (uint8_t)(0xc0 | c >> 6);
        b[n++] = (uint8_t)(0x80 | (c & 0x3f));
    } else if (c < 0x10000) {
        b[n++] = (uint8_t)(0xe0 | c >> 12);
        b[n++] = (uint8_t)(0x80 | (c >> 6 & 0x3f));
        b[n++] = (uint8_t)(0x80 | (c & 0x3f));
    } else {
        b[n++] = (uint8_t)(0xf0 | c >> 18);
        b[n++] = (uint8_t)(0x80 | (c >> 12 & 0x3f));
        b[n++] = (uint8_t)(0x80 | (c >> 6 & 0x3f));
        b[n++] = (uint8_t)(0x80 | (c & 0x3f));
    }
    return buf_append(to, b, n);
}

static int from_utf16(const struct buf *from, size_t start, bool big, struct buf *to)
{
    uint32_t high = 0;
    int r = from->n % 2 ? -EILSEQ : 0;
    for (size_t i = start; r == 0 && i + 1 < from->n; i += 2) {
        uint32_t c = big ? (uint32_t)from->p[i] << 8 | from->p[i + 1] : from->p[i] | (uint32_t)from->p[i + 1] << 8;
        bool is_high = c >> 10 == 0x36, is_low = c >> 10 == 0x37;
        if (is_low != (high != 0) || c == 0)
            r = -EILSEQ;
        else if (is_high)
            high = c;
        else
            r = put_character(to, is_low ? 0x10000 + ((high & 0x3ff) << 10) + (c & 0x3ff) : c);
        high = is_high ? high : 0;
    }
    return high ? -EILSEQ : r;
}

/* Converts the text to UTF-8, detecting its encoding from the first bytes. UTF-16 is recognized even without a byte
 * order mark, since the file begins with an ASCII letter. */
static int to_utf8(struct buf *b)
{
    static const uint8_t utf8[] = {0xef, 0xbb, 0xbf};
    const uint8_t *p = b->p;
    struct buf out = {};
    if (b->n >= 3 && memcmp(p, utf8, 3) == 0) {
        memmove(b->p, p + 3, b->n - 3);
        b->n -= 3;
        return 0;
    }
    bool little = b->n >= 2 && ((p[0] == 0xff && p[1] == 0xfe) || (p[0] && !p[1])),
         big = b->n >= 2 && ((p[0] == 0xfe && p[1] == 0xff) || (!p[0] && p[1]));
    if (!little && !big)
        return 0;
    int r = from_utf16(b, p[0] >= 0xfe ? 2 : 0, big, &out);
    explicit_bzero(b->p, b->n);
    buf_fini(b);
    *b = out;
    return r;
}

int param_file_read(const char *file, struct buf *ret, char *why, size_t size)
{
    struct stat st;
    int fd cleanup(closep) = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        int r = -errno;
        snprintf(why, size, "cannot read '%s': %s", file, strerror(-r));
        return r;
    }
    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & 077)) {
        snprintf(why, size, "others can read '%s', which may hold secrets: chmod 600 it first", file);
        return -EINVAL;
    }
    int r = file_read_fd(fd, FILE_MAX, ret);
    r = r < 0 ? r : to_utf8(ret);
    if (r == 0 && ret->n && memchr(ret->p, 0, ret->n))
        r = -EILSEQ;
    r = r < 0 ? r : buf_append(ret, "", 1);
    if (r < 0)
        snprintf(why, size, "cannot read '%s': %s", file,
                 r == -EILSEQ ? "it is no text: expected lines of NAME=VALUE in UTF-8 or UTF-16" : strerror(-r));
    return r;
}

/* ---- lines ------------------------------------------------------------------------------------------------------ */

static char *skip_blanks(char *p)
{
    return p + strspn(p, " \t");
}

static void trim_blanks(char *start)
{
    size_t n = strlen(start);
    while (n && (start[n - 1] == ' ' || start[n - 1] == '\t'))
        n--;
    start[n] = '\0';
}

/* Strips a value of its quotes and its trailing comment. On an error, returns NULL and sets why. */
static char *bare_value(char *p, const char **why)
{
    if (strncmp(p, "\xe2\x80", 2) == 0 && p[2] && strchr("\x98\x99\x9c\x9d\x9e", p[2])) {
        *why = "a value begins with a typographic quote: write a plain one, or none";
        return NULL;
    }
    if (*p != '"' && *p != '\'') {
        for (char *c = p; (c = strchr(c, '#')); c++)
            if (c == p || c[-1] == ' ' || c[-1] == '\t') {
                *c = '\0';
                break;
            }
        trim_blanks(p);
        return p;
    }
    char *end = strchr(p + 1, *p), *rest = end ? skip_blanks(end + 1) : NULL;
    if (!end || (*rest && *rest != '#')) {
        *why = end ? "there is something behind the closing quote" : "a quote is not closed";
        return NULL;
    }
    *end = '\0';
    return p + 1;
}

bool param_file_line(char **text, const char **ret, const char **why)
{
    char *line = *text;
    if (!*line)
        return false;
    size_t n = strcspn(line, "\r\n");
    *text = line + n + (line[n] == '\r' && line[n + 1] == '\n' ? 2 : line[n] != '\0');
    line[n] = '\0';
    line = skip_blanks(line);
    *ret = "";
    if (!*line || *line == '#')
        return true;
    static const char *const commands[] = {"export ", "export\t", "declare -x ", "set ", "$env:"};
    for (size_t i = 0; i < array_size(commands); i++)
        if (strncasecmp(line, commands[i], strlen(commands[i])) == 0)
            line = skip_blanks(line + strlen(commands[i]));
    char *equals = strchr(line, '='), *value;
    *ret = line;
    if (!equals)
        return true; /* the caller reports the expected form */
    value = bare_value(skip_blanks(equals + 1), why);
    *equals = '\0';
    trim_blanks(line);
    n = strlen(line);
    line[n] = '=';
    if (value)
        memmove(line + n + 1, value, strlen(value) + 1);
    *ret = value ? line : NULL;
    return true;
}
