/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands of cv trash share: options, paths and the session. */
#include "cli/trash/trash.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "wire/meta_flags.h"

#define NO_TRASH "only attachments in the modes fs and scratch have a trash; cv mount lists them"

static int take_time(struct trash *t, int option)
{
    uint64_t ms, now = clock_wall_ns();
    if (option == 'i') {
        char *end;
        t->first_ns = t->last_ns = strtoull(optarg, &end, 16);
        return t->first_ns && !*end ? CLI_OK : cli_usage(t->cli, "--id: expected an ID that cv trash list shows");
    }
    if (parse_duration_ms(optarg, &ms) < 0)
        return cli_usage(t->cli, "'%s': expected a duration such as 30m or 2d", optarg);
    *(option == 'S' ? &t->first_ns : &t->last_ns) = now - min(ms, now / NS_PER_MS) * NS_PER_MS;
    return CLI_OK;
}

bool trash_options(struct trash *t, int argc, char **argv, const char *letters, int *ret_status)
{
    static const struct option all[] = {
        {"since", required_argument, NULL, 'S'}, {"older-than", required_argument, NULL, 'O'},
        {"id", required_argument, NULL, 'i'},    {"to", required_argument, NULL, 'T'},
        {"dry-run", no_argument, NULL, 'n'},
    };
    struct option options[array_size(all) + 1] = {0};
    for (size_t i = 0, n = 0; i < array_size(all); i++)
        if (strchr(letters, all[i].val))
            options[n++] = all[i];
    t->last_ns = UINT64_MAX;
    for (int c; (c = cli_option(t->cli, argc, argv, strchr(letters, 'n') ? "n" : "", options)) != -1;) {
        if (c == 'n') {
            t->dry_run = true;
        } else if (c == 'T') {
            t->to = optarg;
        } else {
            *ret_status = c == '?' ? cli_option_status() : take_time(t, c);
            if (c == '?' || *ret_status != CLI_OK)
                return false;
        }
    }
    return true;
}

/* Without ".", ".." and empty names. False: too long. */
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
    int status = cli_any_path(cli, n ? there : ".", found, sizeof(found));
    out[0] = '\0';
    if (status == CLI_OK && !(append_names(out, found) && append_names(out, argument + n)))
        return cli_fail(cli, -ENAMETOOLONG, NULL, "%s", argument);
    return status;
}

bool trash_is_within(struct text path, struct text directory)
{
    return path.n >= directory.n && memcmp(path.p, directory.p, directory.n) == 0 &&
           (path.n == directory.n || path.p[directory.n] == '/');
}

bool trash_concerns(const struct trash *t, const struct rec_attachment *m)
{
    return m->mode != ATTACHMENT_CACHE &&
           (trash_is_within(text_of(t->path), m->path) || trash_is_within(m->path, text_of(t->path)));
}

int trash_attachment(struct trash *t, struct rec_attachment *ret)
{
    rec_for_each (attachment, m, &t->attachments.attachments)
        if (trash_is_within(text_of(t->path), m.path)) {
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
