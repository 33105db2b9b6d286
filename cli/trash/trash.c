/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the options and paths of the cv trash commands, and opens their session (trash.h). */
#include "cli/trash/trash.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "cli/rpc/paths.h"
#include "wire/meta_flags.h"

#define NO_TRASH "only attachments in the modes fs and scratch, and with --rw, have a trash; cv mount lists them"

int trash_read_flags(struct trash *t)
{
    const uint64_t now = clock_wall_ns();
    t->dry_run = cli_flag(t->cli, "dry-run");
    t->to = cli_value(t->cli, "to");
    t->last_ns = UINT64_MAX;
    for_each_flag (f, t->cli, "since older-than id") {
        if (flag_is(f, "id")) {
            char *end;
            t->first_ns = t->last_ns = strtoull(f->value, &end, 16);
            if (!t->first_ns || *end)
                return cli_usage(t->cli, "--id: expected an ID that cv trash list shows");
        } else {
            *(flag_is(f, "since") ? &t->first_ns : &t->last_ns) = now - min(f->number, now / NS_PER_MS) * NS_PER_MS;
        }
    }
    return CLI_OK;
}

/* Appends names, resolving ".", ".." and empty names. Returns false if the path is too long. */
static bool append_names(char out[PATH_MAX], const char *names)
{
    for (size_t n; *names; names += n + (names[n] == '/')) {
        n = strcspn(names, "/");
        size_t at = strlen(out);
        char *last = strrchr(out, '/');
        if (n > 2 || strncmp(names, "..", n) != 0) {
            if (snprintf(out + at, PATH_MAX - at, "/%.*s", (int)n, names) >= (int)(PATH_MAX - at))
                return false;
        } else if (n == 2 && last) {
            *last = '\0';
        }
    }
    return true;
}

int trash_path(struct cli *cli, const char *argument, char out[PATH_MAX])
{
    char there[PATH_MAX], found[PATH_MAX];
    struct stat st;
    size_t n = strlen(argument);
    if (!n || n >= PATH_MAX)
        return cli_usage(cli, "expected a path of 1 to %d bytes", PATH_MAX - 1);
    memcpy(there, argument, n + 1);
    while (argument[0] != ':' && n && (stat(there, &st) < 0 || !S_ISDIR(st.st_mode))) {
        do
            there[--n] = '\0';
        while (n && there[n - 1] != '/');
    }
    int status = cli_start_of_path(cli, n ? there : ".", argument, found, sizeof(found));
    out[0] = '\0';
    if (status == CLI_OK && !(append_names(out, found) && append_names(out, argument + n)))
        return cli_fail(cli, -ENAMETOOLONG, NULL, "%s", argument);
    return status;
}

bool trash_concerns(const struct trash *t, const struct rec_attachment *m)
{
    return (m->mode != ATTACHMENT_CACHE || m->flags & ATTACHMENT_WRITEBACK) &&
           (path_is_within(text_of(t->path), m->path) || path_is_within(m->path, text_of(t->path)));
}

int trash_attachment(struct trash *t, struct rec_attachment *ret)
{
    rec_for_each (attachment, m, &t->attachments.attachments)
        if (path_is_within(text_of(t->path), m.path)) {
            *ret = m;
            return CLI_OK;
        }
    return cli_usage(t->cli, "expected a path within one attachment; cv trash keep lists them");
}

static void take_identity(struct trash *t)
{
    int found = getgroups(TRASH_GROUPS_MAX, t->groups);
    uint32_t count = found < 0 ? 0 : (uint32_t)found;
    for (uint32_t i = 0; i < count; i++)
        put_le32(t->packed_groups + i * sizeof(uint32_t), t->groups[i]);
    t->head = cli_head();
    t->head.groups = (struct text){(const char *)t->packed_groups, count * (uint32_t)sizeof(uint32_t)};
    t->caller = (struct curvine_caller){t->head.uid, t->head.gid, t->head.pid, count, t->groups};
}

int trash_open(struct trash *t, const char *argument)
{
    int status = trash_path(t->cli, argument, t->path);
    if (status == CLI_OK)
        status = cli_connect(t->cli, &t->cv);
    if (status != CLI_OK)
        return status;
    take_identity(t);
    int r = cli_attachment_list(t->cv, &t->attachments_body, &t->attachments);
    if (r < 0)
        return cli_fail(t->cli, r, NULL, "list the attachments");
    rec_for_each (attachment, m, &t->attachments.attachments)
        if (trash_concerns(t, &m))
            return CLI_OK;
    return t->path[0] ? cli_fail(t->cli, -EOPNOTSUPP, NO_TRASH, "find the trash of :%s", t->path) : CLI_OK;
}

void trash_fini(struct trash *t)
{
    curvine_close(t->cv);
    buf_fini(&t->attachments_body);
}
