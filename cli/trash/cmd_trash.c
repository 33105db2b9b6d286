/* SPDX-License-Identifier: Apache-2.0 */
/* cv trash list, purge and keep show the removed files in the trash, delete them for good, and set how long they
 * stay. */
#include <errno.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/trash/trash.h"
#include "cli/units.h"
#include "client/rpc/client_query.h"
#include "wire/meta_flags.h"
#include "wire/writeback_flags.h"

static int list(struct trash *t)
{
    struct out *o = trash_table(t);
    rec_for_each (attachment, m, &t->attachments.attachments) {
        struct trash_entries l cleanup(trash_entries_fini) = {};
        int r = trash_concerns(t, &m) ? trash_entries_load(t, &m, &l) : 0;
        if (r < 0) {
            cli_abandon(o);
            return cli_fail(t->cli, r, r == -CV_OUTSIDE_SUBTREE ? "name a path in it: cv trash list :/PATH" : NULL,
                            "list the trash of :" TEXT_FMT, TEXT_ARG(m.path));
        }
        for (size_t i = 0; i < l.count && out_error(o) == 0; i++)
            if (trash_is_meant(t, &l.all[i]))
                trash_row(o, &l.all[i]);
    }
    return cli_print(t->cli, o);
}

int cmd_trash_list(struct cli *cli, int argc, char **argv)
{
    struct trash t cleanup(trash_fini) = {.cli = cli};
    int status = trash_read_flags(&t);
    if (status != CLI_OK)
        return status;
    if (argc > 1)
        return cli_usage(cli, "expected at most one path");
    status = trash_open(&t, argc ? argv[0] : ":/");
    return status == CLI_OK ? list(&t) : status;
}

/* ---- purge ---- */

/* Purges one page of the entries from *at on, and advances *at past them. */
static int purge_page(struct trash *t, uint32_t attachment, const struct trash_entries *l, size_t *at,
                      struct progress *p)
{
    char packed[TRASH_PAGE * sizeof(uint64_t)];
    struct buf body cleanup(buf_fini) = {};
    struct msg_trash_purge m = {t->head, attachment, {packed, 0}};
    struct msg_trash_purge_response a = {UINT64_MAX};
    for (size_t i = *at; i < l->count && m.removed.n < sizeof(packed); i++)
        if (trash_is_meant(t, &l->all[i])) {
            put_le64(packed + m.removed.n, l->all[i].removed_ns);
            m.removed.n += sizeof(uint64_t);
        }
    int r = m.removed.n ? client_query(t->cv, MSG_trash_purge, msg_trash_purge_desc(), &m, 0, &body) : 0;
    if (r == 0 && m.removed.n)
        r = msg_trash_purge_response_decode(body.p, body.n, &a);
    for (; r == 0 && *at < l->count && l->all[*at].removed_ns < a.next_ns; ++*at)
        if (p && trash_is_meant(t, &l->all[*at]))
            progress_add(p, !S_ISDIR(l->all[*at].mode), l->all[*at].size);
    return r;
}

static int purge_attachment(struct trash *t, const struct rec_attachment *m, struct progress *p)
{
    struct trash_entries l cleanup(trash_entries_fini) = {};
    int r = trash_entries_load(t, m, &l);
    for (size_t i = 0; r == 0 && i < l.count; i++)
        if (p && trash_is_meant(t, &l.all[i]))
            progress_expect(p, !S_ISDIR(l.all[i].mode), l.all[i].size);
    for (size_t at = 0; r == 0 && at < l.count && !interrupted();)
        r = purge_page(t, m->attachment, &l, &at, p);
    return r;
}

void trash_print_limit(struct cli *cli, const struct rec_attachment *m)
{
    char path[PATH_MAX + 1];
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(m->path));
    if (m->flags & ATTACHMENT_TRASH_IN_CACHE && cli->form == OUT_TABLE)
        cli_say(cli,
                "the trash of %s lives only in the cache: removing a file that the store has is final\n"
                "  to keep such files too, under keys that direct readers of the prefix may take for data: cv trash "
                "keep %s 24h\n",
                path, SHELL(path));
}

void trash_print_limit_at(struct cli *cli, struct curvine *cv, const char *path)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    if (cli_attachment_list(cv, &body, &list) < 0)
        return;
    rec_for_each (attachment, m, &list.attachments)
        if (text_equal(m.path, text_of(path)))
            trash_print_limit(cli, &m);
}

int trash_empty(struct cli *cli, const char *argument)
{
    struct trash t cleanup(trash_fini) = {.cli = cli, .last_ns = UINT64_MAX};
    struct rec_attachment attachment;
    int status = trash_open(&t, argument);
    if (status == CLI_OK)
        status = trash_attachment(&t, &attachment);
    int r = status == CLI_OK ? purge_attachment(&t, &attachment, NULL) : 0;
    return r < 0 ? cli_fail_path(cli, r, "purge the trash of", t.path) : status;
}

int cmd_trash_purge(struct cli *cli, int argc, char **argv)
{
    struct trash t cleanup(trash_fini) = {.cli = cli};
    struct progress p;
    int status = trash_read_flags(&t);
    if (status != CLI_OK)
        return status;
    if (argc != 1)
        return cli_usage(cli, "expected one path; :/ means everything");
    status = trash_open(&t, argv[0]);
    if (status != CLI_OK || t.dry_run)
        return status == CLI_OK ? list(&t) : status;
    progress_start(&p, cli, "purge", NULL);
    rec_for_each (attachment, m, &t.attachments.attachments) {
        int r = trash_concerns(&t, &m) && !interrupted() ? purge_attachment(&t, &m, &p) : 0;
        if (r < 0)
            progress_fail(&p, r, argv[0], NULL);
    }
    progress_counted(&p);
    return progress_end(&p);
}

/* ---- keep ---- */

static int query_keep(struct trash *t, const struct rec_attachment *attachment, uint64_t *ret_ms)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_trash_list m = {t->head, attachment->attachment, UINT64_MAX};
    struct msg_trash_list_response a;
    int r = client_query(t->cv, MSG_trash_list, msg_trash_list_desc(), &m, 0, &body);
    if (r == 0)
        r = msg_trash_list_response_decode(body.p, body.n, &a);
    if (r != 0)
        return cli_fail(t->cli, r, NULL, "ask for the trash of :" TEXT_FMT, TEXT_ARG(attachment->path));
    *ret_ms = a.keep_ms;
    return CLI_OK;
}

static int set_keep(struct trash *t, uint64_t keep_ms)
{
    struct buf body cleanup(buf_fini) = {};
    struct rec_attachment attachment;
    int status = trash_attachment(t, &attachment);
    if (status != CLI_OK)
        return status;
    if (attachment.mode == ATTACHMENT_CACHE)
        return cli_fail(t->cli, -EOPNOTSUPP, "only the modes fs and scratch keep removed files; cv mount lists them",
                        "change the trash of :%s", t->path);
    if (!text_equal(attachment.path, text_of(t->path)))
        return cli_usage(t->cli, "this counts for a whole attachment: name :" TEXT_FMT, TEXT_ARG(attachment.path));
    const struct msg_trash_keep m = {t->head, attachment.attachment, keep_ms};
    int r = client_query(t->cv, MSG_trash_keep, msg_trash_keep_desc(), &m, 0, &body);
    if (r == 0 && keep_ms && attachment.flags & ATTACHMENT_TRASH_IN_CACHE)
        cli_say(t->cli, "the store now keeps removed files as " WRITEBACK_STAGING
                        "*: programs that read its whole prefix may take those for data\n");
    return r < 0 ? cli_fail(t->cli, r, r == -EPERM ? "run it as root" : NULL, "change the trash of :%s", t->path)
                 : CLI_OK;
}

static int show_keep(struct trash *t)
{
    static const struct out_column columns[] = {{"mount", OUT_TEXT, .heading = "attachment"}, {"keep", OUT_DURATION}};
    struct out *o cleanup(out_free_p) = out_table(columns, array_size(columns));
    rec_for_each (attachment, attachment, &t->attachments.attachments) {
        uint64_t keep_ms = 0;
        if (!trash_concerns(t, &attachment) || attachment.mode == ATTACHMENT_CACHE)
            continue;
        const int status = query_keep(t, &attachment, &keep_ms);
        if (status != CLI_OK)
            return status;
        out_text_of(o, attachment.path);
        out_number(o, keep_ms);
    }
    return cli_print(t->cli, take(o));
}

int cmd_trash_keep(struct cli *cli, int argc, char **argv)
{
    struct trash t cleanup(trash_fini) = {.cli = cli};
    uint64_t keep_ms = 0;
    int status = trash_read_flags(&t);
    if (status != CLI_OK)
        return status;
    int given = argc;
    if (given > 2 || (given == 2 && (parse_typed_ms(argv[1], &keep_ms) < 0 || keep_ms > TRASH_KEEP_MAX_MS)))
        return cli_usage(cli, "expected an attachment and a duration with its unit, from 0 to 3650d, such as 24h");
    status = trash_open(&t, given ? argv[0] : ":/");
    if (status == CLI_OK && given == 2)
        status = set_keep(&t, keep_ms);
    return status == CLI_OK ? show_keep(&t) : status;
}
