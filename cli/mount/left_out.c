/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the names in a store that the namespace cannot represent (left_out.h). */
#include "cli/mount/left_out.h"

#include <stdio.h>
#include <string.h>

#include "base/printable.h"
#include "cli/rpc/connect.h"

#define PATH_SIZE 8700 /* an attachment's path, a '/', and a directory's path below it */

/* Builds the namespace path of the directory in which the attachment has omitted names. */
static void path_of(const struct rec_attachment *m, const struct rec_left_out *l, char *out)
{
    const char *slash = l->directory.n && m->path.n > 1 ? "/" : "";
    snprintf(out, PATH_SIZE, TEXT_FMT "%s" TEXT_FMT, TEXT_ARG(m->path), slash, TEXT_ARG(l->directory));
}

static bool is_below(const char *path, const char *top)
{
    size_t n = strlen(top);
    n -= n > 0 && top[n - 1] == '/';
    return strncmp(path, top, n) == 0 && (path[n] == '/' || path[n] == '\0');
}

uint64_t left_out_count(const struct rec_attachment *m, const char *path)
{
    char directory[PATH_SIZE];
    uint64_t count = 0;
    rec_for_each (left_out, l, &m->left_out) {
        path_of(m, &l, directory);
        count += is_below(directory, path) ? l.count : 0;
    }
    return count;
}

void left_out_say(struct cli *cli, const struct wire_list *attachments, const char *path)
{
    char directory[PATH_SIZE];
    rec_for_each (attachment, m, attachments) {
        uint64_t count = left_out_count(&m, path);
        rec_for_each (left_out, l, &m.left_out) {
            path_of(&m, &l, directory);
            if (!count || !is_below(directory, path))
                continue;
            cli_say(cli,
                    "%s%llu %s of " TEXT_FMT " left out, such as ':%s%s" TEXT_FMT
                    "': links, devices and too long names "
                    "cannot be shown\n"
                    "  try: cv refresh --dry-run :%s, which names them\n",
                    m.left_out_more ? "at least " : "", (unsigned long long)count, count == 1 ? "name" : "names",
                    TEXT_ARG(m.uri), directory, directory[1] ? "/" : "", TEXT_ARG(l.name), SHELL(path));
            count = 0;
        }
    }
}
