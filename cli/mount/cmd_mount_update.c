/* SPDX-License-Identifier: Apache-2.0 */
/* cv mount update :/PATH changes the keys and parameters of an attachment while it is in use. */
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/printable.h"
#include "cli/mount/mount.h"
#include "cli/mount/store_keys.h"
#include "cli/mount/temporary_keys.h"
#include "cli/rpc/connect.h"
#include "wire/attachment_mode.h"
#include "wire/meta_flags.h"

struct wish {
    char argument[PATH_MAX + 1]; /* the path, with its colon */
    const char *path;
    bool check, ack_given;
    uint8_t ack;
    uint32_t access; /* the flags of attachment_update that make the attachment read-only or writable; 0: no change */
};

static int read_wish(struct cli *cli, int argc, char **argv, struct wish *w)
{
    for_each_flag (f, cli, "ack-mode")
        if (attachment_ack_parse(f->value, &w->ack) < 0)
            return cli_expected(cli, f, "quorum, local, applied or cluster");
    for_each_flag (f, cli, "rw read-only") {
        if (w->access)
            return cli_usage(cli, "give --rw or --read-only, once");
        w->access = ATTACHMENT_WRITEBACK | (flag_is(f, "rw") ? ATTACHMENT_WRITABLE : 0);
    }
    if (argc != 1 || (argv[0][0] == ':' && argv[0][1] != '/') ||
        strstr(argv[0], "://") == argv[0] + strcspn(argv[0], ":/"))
        return cli_usage(cli, "takes what is attached, as cv mount lists it: cv mount update :/data");
    if (w->check && w->ack_given)
        return cli_usage(cli, "--check is for parameters");
    w->argument[0] = ':';
    w->path = w->argument + 1;
    return cli_any_path(cli, argv[0], w->argument + 1, sizeof(w->argument) - 1);
}

/* Collects the new parameters. If none is given, finds the current user's keys, as when attaching. */
static int fill_params(struct cli *cli, const struct wish *w, struct text uri, struct attachment_params *p)
{
    char scheme[16] = "", why[512], whole[4097];
    snprintf(whole, sizeof(whole), TEXT_FMT, TEXT_ARG(uri));
    bool given = cli_flag(cli, "param param-file");
    if (!uri.n && attachment_params_of_flags(p, cli, NULL, "param", why, sizeof(why)) < 0)
        return cli_usage(cli, "':%s': %s", w->path, why);
    if (!uri.n)
        return cli_flag(cli, "param-file") ? cli_usage(cli, "':%s' is scratch space: it takes no --param-file", w->path)
                                           : CLI_OK;
    int r = attachment_uri_check(whole, scheme, sizeof(scheme), why, sizeof(why));
    r = r ?: attachment_params_of_flags(p, cli, scheme, "param param-file", why, sizeof(why));
    bool finds = given ? attachment_params_value(p, "profile") && !attachment_params_value(p, "credentials")
                       : !w->ack_given && !w->access;
    if (r == 0 && finds)
        r = store_keys_find(p, scheme, whole, why, sizeof(why));
    if (r < 0)
        return cli_usage(cli, "%s", why);
    temporary_keys_follow(cli, p);
    if (p->n == 0 && !w->ack_given && !w->access)
        return cli_usage(cli, "nothing to change: give --param NAME=VALUE, or new keys in the environment");
    return CLI_OK;
}

/* Sets the parameter `attributes` explicitly to its current value, before --rw or --read-only changes its default. The
 * imported names were listed under that value, so it must not change. */
static int keep_attributes(struct cli *cli, const struct rec_attachment *m, struct attachment_params *p)
{
    bool has_metadata = m->flags & ATTACHMENT_WRITEBACK;
    if (m->mode != ATTACHMENT_CACHE)
        return cli_usage(cli, "only the modes read-only and rw can change, and this has mode %s",
                         attachment_mode_name(m->mode, m->flags));
    if (attachment_params_value(p, "attributes"))
        return cli_usage(cli, "change the parameter attributes with a command of its own");
    rec_for_each (attachment_param, old, &m->params)
        if (text_equal(old.name, TEXT("attributes")))
            has_metadata = text_equal(old.value, TEXT("metadata"));
    char why[512], scheme[16] = "", uri[4097];
    snprintf(uri, sizeof(uri), TEXT_FMT, TEXT_ARG(m->uri));
    int r = attachment_uri_check(uri, scheme, sizeof(scheme), why, sizeof(why))
                ?: attachment_params_add(p, scheme, has_metadata ? "attributes=metadata" : "attributes=none", "--rw",
                                         why, sizeof(why));
    return r < 0 ? cli_usage(cli, "%s", why) : CLI_OK;
}

/* Prints for scripts whether the attachment has changed. */
static int print_result(struct cli *cli, const struct wish *w, bool changed)
{
    static const struct out_column columns[] = {{"path", OUT_TEXT}, {"changed", OUT_BOOL}};
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, w->argument);
    out_number(o, changed);
    return cli_print(cli, o);
}

static struct text without_final_slashes(struct text t)
{
    while (t.n > 1 && t.p[t.n - 1] == '/')
        t.n--;
    return t;
}

static int update(struct cli *cli, const struct wish *w, struct attachment_params *p)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    const struct text path = without_final_slashes(text_of(w->path));
    const char *uri = cli_value(cli, "uri");
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(cli, r, NULL, "list what is attached");
    rec_for_each (attachment, m, &list.attachments) {
        if (!text_equal(m.path, path))
            continue;
        if (uri && !text_equal(without_final_slashes(m.uri), without_final_slashes(text_of(uri))))
            return cli_usage(cli, "':%s' has another URI, which cannot change: cv mount lists it", w->path);
        bool changed = false;
        status = fill_params(cli, w, m.uri, p);
        const bool changes_access =
            w->access && (m.mode != ATTACHMENT_CACHE || (w->access ^ m.flags) & ATTACHMENT_WRITABLE);
        if (status == CLI_OK && changes_access)
            status = keep_attributes(cli, &m, p);
        else if (status == CLI_OK && w->access && cli->form == OUT_TABLE)
            print_text(stdout, ":%s is %s already\n", w->path, attachment_mode_name(ATTACHMENT_CACHE, w->access));
        if (status == CLI_OK && p->n)
            status = attachment_update(cli, cv, &m, p,
                                       (w->check ? ATTACHMENT_CHECK : 0) | (changes_access ? w->access : 0), &changed);
        if (status == CLI_OK && w->ack_given)
            status = attachment_set_ack(cli, cv, w->path, w->ack);
        changed |= w->ack_given && w->ack != m.ack_mode;
        return status == CLI_OK && cli->form != OUT_TABLE ? print_result(cli, w, changed) : status;
    }
    cli_say(cli, "cv mount update: nothing is attached at ':%s'\n  try: cv mount, which lists what is\n", w->path);
    return CLI_FAILED;
}

int cmd_mount_update(struct cli *cli, int argc, char **argv)
{
    struct wish w = {.check = cli_flag(cli, "check"), .ack_given = cli_flag(cli, "ack-mode")};
    struct attachment_params params = {};
    int status = read_wish(cli, argc, argv, &w) ?: update(cli, &w, &params);
    attachment_params_fini(&params);
    return status;
}
