/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes key files (auth_file.h). */
#include "auth/auth_file.h"

#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>

#include "base/syntax/armor.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/file.h"

void auth_file_wipe(struct auth_file *f)
{
    explicit_bzero(f, sizeof(*f));
}

const char *access_mode_name(enum access_mode mode)
{
    return mode >= ACCESS_TLS ? "tls" : mode == ACCESS_CLOSED ? "closed" : "open";
}

enum access_mode access_mode_of(struct text name)
{
    for (enum access_mode mode = ACCESS_OPEN; mode <= ACCESS_TLS; mode++)
        if (text_equal(name, text_of(access_mode_name(mode))))
            return mode;
    return ACCESS_UNSET;
}

/* Removes the first line from *rest, and returns it without surrounding blanks. */
static struct text next_line(struct text *rest)
{
    const char *end = memchr(rest->p, '\n', rest->n);
    struct text line = {rest->p, end ? (uint32_t)(end + 1 - rest->p) : rest->n};
    *rest = (struct text){rest->p + line.n, rest->n - line.n};
    while (line.n && isspace((unsigned char)line.p[line.n - 1]))
        line.n--;
    while (line.n && isspace((unsigned char)*line.p))
        line.p++, line.n--;
    return line;
}

int auth_file_parse(struct text text, struct auth_file *ret)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    if (text.n > AUTH_FILE_MAX)
        return -CV_KEY_BAD;
    while (text.n) {
        const struct text line = next_line(&text);
        if (!line.n || *line.p == '#')
            continue;
        if (access_mode_of(line))
            f.mode = access_mode_of(line);
        else if (f.count == AUTH_FILE_KEYS || auth_key_parse(line, &f.keys[f.count++]) < 0)
            return -CV_KEY_BAD;
    }
    if (!f.count)
        return -CV_KEY_BAD;
    *ret = f;
    return 0;
}

int auth_file_read(const char *path, struct auth_file *ret)
{
    char text[AUTH_FILE_MAX + 1];
    int fd cleanup(closep) = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, text, sizeof(text));
    if (n < 0)
        return -errno;
    int r = n > AUTH_FILE_MAX ? -CV_KEY_BAD
                              : auth_file_parse((struct text){text, (uint32_t)armor_tidy(text, (size_t)n)}, ret);
    explicit_bzero(text, (size_t)n);
    return r;
}

int auth_file_write_text(const char *path, struct text text, gid_t group, bool replaces)
{
    bool for_group = group != (gid_t)-1;
    const struct file_content content = {.p = text.p,
                                         .n = text.n,
                                         .mode = for_group ? 0640 : 0600,
                                         .ignore_umask = for_group,
                                         .group = for_group ? &group : NULL,
                                         .shared_dir = true,
                                         .exclusive = !replaces};
    return file_replace(AT_FDCWD, path, &content);
}

int auth_file_write(const char *path, const struct auth_file *f, gid_t group, bool replaces)
{
    struct buf text cleanup(auth_buf_wipe) = {};
    char key[AUTH_KEY_TEXT];
    int r = buf_reserve(&text, AUTH_FILE_MAX);
    if (r == 0 && auth_id_is_cluster(text_of(f->keys[0].id)))
        r = buf_printf(
            &text, "# The key of a Curvine cluster, for the hosts of its daemons. Keep a copy with your backups.\n");
    for (uint32_t i = 0; r == 0 && i < f->count; i++)
        r = buf_printf(&text, "%s\n", auth_key_format(&f->keys[i], key));
    explicit_bzero(key, sizeof(key));
    if (r == 0 && f->mode)
        r = buf_printf(&text, "%s\n", access_mode_name(f->mode));
    return r ? r : auth_file_write_text(path, (struct text){(const char *)text.p, (uint32_t)text.n}, group, replaces);
}
