/* SPDX-License-Identifier: Apache-2.0 */
/* The last step of cv sync flush: waits for the store to lose the objects of removed files. While a removed file is
 * open, its object stays under a staging key at the top of the attachment's prefix. If that prefix holds a table, a
 * program that reads the bucket directly would count the removed rows. So for a table, a flush succeeds only when those
 * keys have gone. Elsewhere it only reports them. */
#include <dirent.h>
#include <errno.h>
#include <unistd.h>

#include "attachment/special_name.h"
#include "base/clock.h"
#include "cli/progress/interrupt.h"
#include "cli/sync/sync.h"

#define POLL_US     200000
#define CLOSING_NS  (3 * NS_PER_S)
#define DELETING_NS (90 * NS_PER_S)
#define NAMES_MAX   100 /* enough names to show whether a directory is a table */

struct copies {
    /* The paths that the first poll found; later ones are ignored, since others may keep removing files. */
    struct buf *first;
    unsigned checks, count, open;
    char example[2 * PATH_MAX];
};

static int count_copy(void *copies, const struct sync_object *o)
{
    struct copies *c = copies;
    if (!o->entry.removed || !strstr(o->path, "/" WRITEBACK_STAGING))
        return 0;
    const size_t n = strlen(o->path) + 1;
    if (c->checks > 1 && !memmem(c->first->p, c->first->n, o->path, n))
        return 0;
    if (!c->open)
        snprintf(c->example, sizeof(c->example), TEXT_FMT, TEXT_ARG(o->entry.key));
    c->count++;
    c->open += o->entry.reason == REASON_READER && o->entry.state == WRITEBACK_OPEN;
    return c->checks > 1 ? 0 : buf_append(c->first, o->path, n);
}

/* Finds the staging copies of removed files, first among those kept for readers, and then among the pending changes. A
 * copy leaves the first list when its deletion enters the second, so this order misses none. */
static int find_copies(struct sync_view *v, const struct rec_writeback_attachment *m, struct copies *c)
{
    *c = (struct copies){c->first, c->checks + 1};
    return sync_view_each_of(v, m, true, count_copy, c) ?: sync_view_each_of(v, m, false, count_copy, c);
}

static int count_part(const struct curvine_dirent *e, void *count)
{
    unsigned *parts = count;
    const struct text name = {e->name.p, (uint32_t)e->name.n};
    if (name.p[0] == '.' || name.p[0] == '_')
        return 0;
    const bool is_part = e->type == DT_DIR ? !!memchr(name.p, '=', name.n) : special_name_is(SPECIAL_TABLE, name);
    *parts = is_part ? *parts + 1 : 0;
    return is_part && *parts < NAMES_MAX ? 0 : -ECANCELED;
}

static bool is_table(struct sync_view *v, const char *path)
{
    unsigned parts = 0;
    (void)curvine_list_path(v->cv, NULL, path, NULL, count_part, &parts);
    return parts;
}

static int await_copies(struct sync_view *v, const struct rec_writeback_attachment *m)
{
    char path[PATH_MAX];
    struct buf first cleanup(buf_fini) = {};
    struct copies c = {&first};
    snprintf(path, sizeof(path), TEXT_FMT, TEXT_ARG(m->path));
    int r = find_copies(v, m, &c);
    const bool waits = r == 0 && c.count && is_table(v, path);
    const uint64_t began_ns = clock_ns(), limit_ns = v->cli->timeout_ms * NS_PER_MS ?: DELETING_NS;
    while (r == 0 && waits && c.count && clock_ns() < began_ns + (c.open ? CLOSING_NS : limit_ns)) {
        usleep(POLL_US);
        r = interrupted() ? -ECANCELED : find_copies(v, m, &c);
    }
    if (r < 0)
        return cli_fail(v->cli, r, NULL, "look for the removed files of :%s", path);
    if (c.open)
        cli_say(v->cli, "removed files that stay in the store of :%s while they are open: %u, such as %s\n", path,
                c.open, c.example);
    if (!waits || !c.count)
        return CLI_OK;
    cli_say(
        v->cli,
        "cv sync flush: all is saved, but a direct reader of the table :%s would also get removed rows\n  try: %s\n",
        path, c.open ? "close the removed files (lsof +L1 on each host), and flush again" : "cv sync status");
    return CLI_FAILED;
}

int sync_await_removed(struct sync_view *v)
{
    int status = CLI_OK;
    rec_for_each (writeback_attachment, m, &v->attachments)
        if (status == CLI_OK && m.copied && sync_view_is_whole(v, &m))
            status = await_copies(v, &m);
    return status;
}
