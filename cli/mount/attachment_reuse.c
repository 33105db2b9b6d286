/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles a command that attaches at a path which already has an attachment, by comparing the two. The command fails if
 * the user would get another store, less than was requested, or invalid keys. If the attachment can do more or differs
 * otherwise, the command says so and continues, because many hosts mount what one has attached.
 */
#include <errno.h>

#include "attachment/tier.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/mount/mount.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"
#include "wire/attachment_mode.h"
#include "wire/freeze.h"
#include "wire/meta_flags.h"

bool attachment_same_uri(struct text a, struct text b)
{
    while (a.n && a.p[a.n - 1] == '/')
        a.n--;
    while (b.n && b.p[b.n - 1] == '/')
        b.n--;
    return text_equal(a, b);
}

bool attachment_needs_other_path(struct curvine *cv, const char *uri, const char *path, const char *other)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    if (cli_attachment_list(cv, &body, &list) < 0) /* attachment_add() reports this failure */
        return false;
    rec_for_each (attachment, m, &list.attachments)
        if (text_equal(m.path, text_of(attachment_same_uri(m.uri, text_of(uri)) ? other : path)))
            return true;
    return false;
}

static int check_store(struct cli *cli, const struct attachment *a, const struct rec_attachment *m)
{
    if (!attachment_same_uri(m->uri, text_of(a->uri))) {
        const struct text there = m->uri.n ? m->uri : TEXT("scratch space");
        cli_say(cli, "cv %s: ':%s' is " TEXT_FMT " already, not %s (EBUSY)\n  try: cv mount %s :/OTHER%s\n",
                cli->command->name, a->path, TEXT_ARG(there), *a->uri ? a->uri : "scratch space",
                *a->uri ? SHELL(a->uri) : "--mode scratch", a->may_be_there ? ", and cv mount :/OTHER DIR" : "");
        return CLI_FAILED;
    }
    /* Unless the user has named the path, refuse parameters that would point the attachment at another endpoint.
     * attachment_update() does the other checks. */
    const char *from = a->may_be_there ? attachment_moved_by(m, &a->params, true) : NULL;
    if (!from)
        return CLI_OK;
    cli_say(cli,
            "cv mount: %s names another service or account than :%s has; nothing was mounted\n"
            "  try: for that service: cv mount %s :/OTHER, and cv mount :/OTHER DIR\n"
            "       for the attached one: cv mount :%s DIR\n",
            from, a->path, SHELL(a->uri), SHELL(a->path));
    return CLI_FAILED;
}

static int check_mode(struct cli *cli, const struct attachment *a, const struct rec_attachment *m)
{
    if (m->freeze.state && a->flags & ATTACHMENT_WRITEBACK)
        return cli_usage(cli, "':%s' is frozen, so it is read-only: attach the bucket at another path, or cv thaw :%s",
                         a->path, SHELL(a->path));
    if (a->mode_given && a->mode != m->mode)
        return cli_usage(cli, "':%s' is attached in mode %s: to change that, detach it first", a->path,
                         attachment_mode_name(m->mode, m->flags));
    if (a->flags & ~m->flags & ATTACHMENT_WRITABLE)
        return cli_usage(cli, "':%s' is attached read-only: cv mount update --rw :%s", a->path, SHELL(a->path));
    return CLI_OK;
}

/* Has the leader test the attachment's stored credentials. If the caller may not request that test, the leader's last
 * error for the store is used instead. A store that is down does not fail the command, because cached data can still be
 * read. */
static int check_keys(struct cli *cli, struct curvine *cv, const struct attachment *a, const struct rec_attachment *m)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_attachment_update q = {.head = cli_head(), .attachment = m->attachment, .flags = ATTACHMENT_CHECK};
    struct msg_attachment_update_response response = {};
    if (client_query(cv, MSG_attachment_update, msg_attachment_update_desc(), &q,
                     cli_timeout_ms(cli, ATTACHMENT_REQUEST_MS), &body) < 0 ||
        msg_attachment_update_response_decode(body.p, body.n, &response) < 0)
        response =
            (struct msg_attachment_update_response){.reason = m->failed, .error = m->failed.n ? CV_UFS_FAILED : 0};
    if (response.error == EACCES) {
        cli_say(cli,
                "cv %s: the store refuses the keys that ':%s' has: " TEXT_FMT " (EACCES)\n"
                "  try: cv mount update :%s, which gives it the keys of this shell; then repeat this command\n",
                cli->command->name, a->path, TEXT_ARG(response.reason), SHELL(a->path));
        return CLI_FAILED;
    }
    if (response.error && response.error != ENOENT) /* ENOENT only means that the store has become empty */
        cli_say(cli, "the store of ':%s' fails, so only what is cached can be read: " TEXT_FMT "\n", a->path,
                TEXT_ARG(response.reason));
    return CLI_OK;
}

/* Prints how the existing attachment differs from what the command has requested. */
static void print_surplus(struct cli *cli, const struct attachment *a, const struct rec_attachment *m)
{
    static const char *const deleting[] = {"ttl", ATTACHMENT_EVICT};
    const struct text endpoint = attachment_stored_value(m, "endpoint");
    if (a->flags & ~m->flags & ATTACHMENT_WRITEBACK)
        cli_say(cli,
                "':%s' was attached by version 0.1, and still never writes to its bucket\n  try: attach the "
                "bucket at another path, and copy your changes there\n",
                a->path);
    if (m->flags & ~a->flags & ATTACHMENT_WRITEBACK && !a->is_for_freeze)
        cli_say(cli, "':%s' is writable (mode %s): changes and removals reach its store\n  to prevent that: %s\n",
                a->path, attachment_mode_name(m->mode, m->flags),
                m->mode == ATTACHMENT_FS ? "mount it with -o ro"
                                         : "mount it with -o ro, or cv mount update --read-only");
    if (m->freeze.state && !a->is_for_freeze)
        cli_say(cli,
                "':%s' is %s: it shows no newer objects\n  to see them: attach the bucket at another path, or cv thaw "
                ":%s\n",
                a->path, freeze_state_name(m->freeze.state), SHELL(a->path));
    if (endpoint.n && !attachment_params_value(&a->params, "endpoint"))
        cli_say(cli, "':%s' keeps its endpoint, " TEXT_FMT "\n", a->path, TEXT_ARG(endpoint));
    for (size_t i = 0; m->mode == ATTACHMENT_SCRATCH && i < array_size(deleting); i++)
        if (attachment_stored_value(m, deleting[i]).n && !attachment_params_value(&a->params, deleting[i]))
            cli_say(cli, "':%s' keeps its --%s " TEXT_FMT ", which deletes files\n", a->path, deleting[i],
                    TEXT_ARG(attachment_stored_value(m, deleting[i])));
}

/* Compares the requested attachment with the existing one. Parameters that the user has given always apply. Those that
 * cv has found in the environment apply only if the user has also named the path. So a host that merely mounts what
 * others have attached does not change their credentials. */
int attachment_reuse(struct cli *cli, struct curvine *cv, struct attachment *a, const struct rec_attachment *m)
{
    struct attachment_params p = {};
    bool ignored = false;
    memcpy(p.twice, a->params.twice, sizeof(p.twice));
    for (uint32_t i = 0; i < a->params.n; i++) {
        if (a->params.found[i] && a->may_be_there)
            ignored = true;
        else
            attachment_params_borrow(&p, &a->params, i);
    }
    int status = check_store(cli, a, m) ?: check_mode(cli, a, m);
    if (status == CLI_OK && m->uri.n && p.n == 0) /* with parameters, attachment_update() tests the keys */
        status = check_keys(cli, cv, a, m);
    status = status ?: attachment_update(cli, cv, m, &p, a->flags & ATTACHMENT_CHECK, NULL);
    if (ignored && !attachment_params_have_keys(&p) && (status == CLI_OK ? cli->form == OUT_TABLE : p.n > 0))
        print_text(stderr, "it keeps its keys; to give it those of this shell: cv mount update :%s\n", SHELL(a->path));
    if (status != CLI_OK)
        return status;
    print_surplus(cli, a, m);
    a->mode = m->mode;
    return a->ack_given && !(a->flags & ATTACHMENT_CHECK) ? attachment_set_ack(cli, cv, a->path, a->ack_mode) : CLI_OK;
}
