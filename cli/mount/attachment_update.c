/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the parameters of an attachment. The master tests them against the store first. Cached data is kept. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "attachment/attachment_writeback.h"
#include "attachment/store_name.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/mount/mount.h"
#include "cli/mount/temporary_keys.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"
#include "wire/attachment_mode.h"
#include "wire/meta_flags.h"

#define SET_MS 10000

const char *attachment_ack_name(uint8_t ack)
{
    static const char *const names[] = {[ATTACHMENT_ACK_CLUSTER] = "cluster",
                                        [ATTACHMENT_ACK_QUORUM] = "quorum",
                                        [ATTACHMENT_ACK_LOCAL] = "local",
                                        [ATTACHMENT_ACK_APPLIED] = "applied"};
    return ack < array_size(names) ? names[ack] : "?";
}

int attachment_ack_parse(const char *name, uint8_t *ret)
{
    for (int ack = ATTACHMENT_ACK_CLUSTER; ack <= ATTACHMENT_ACK_APPLIED; ack++)
        if (strcmp(attachment_ack_name((uint8_t)ack), name) == 0) {
            *ret = (uint8_t)ack;
            return 0;
        }
    return -EINVAL;
}

int attachment_set_ack(struct cli *cli, struct curvine *cv, const char *path, uint8_t ack)
{
    struct buf body cleanup(buf_fini) = {}, none cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(cli, r, NULL, "list what is attached");
    rec_for_each (attachment, m, &list.attachments) {
        if (!text_equal(m.path, text_of(path)))
            continue;
        struct msg_attachment_set set = {.head = cli_head(), .attachment = m.attachment, .ack_mode = ack};
        r = client_query(cv, MSG_attachment_set, msg_attachment_set_desc(), &set, cli_timeout_ms(cli, SET_MS), &none);
        if (r < 0)
            return cli_fail(cli, r, attachment_hint_for(r), "set the ack mode of :%s", path);
        if (cli->form == OUT_TABLE)
            print_text(stdout, "changes below :%s are answered by mode %s%s\n", path, attachment_ack_name(ack),
                       ack == m.ack_mode ? " already" : "");
        return CLI_OK;
    }
    cli_say(cli, "cv mount: nothing is attached at ':%s'\n  try: cv mount, which lists what is\n", path);
    return CLI_FAILED;
}

const char *attachment_hint_for(int r)
{
    switch (-r) {
    case EBUSY:
        return "an attached path cannot contain another one: cv mount lists them, cv umount :/PATH detaches one";
    case EEXIST: return "the path exists: choose another, or see what is there: cv fs stat :/PATH";
    case ENOTEMPTY: return "attach at an empty or new directory: its names would be hidden behind the bucket's";
    case ENOENT: return "make the directory above it first: cv fs mkdir -p :/PATH";
    case EACCES:
    case EPERM: return "only root and the owner of the directory above may attach here and change settings";
    default: return NULL;
    }
}

struct text attachment_stored_value(const struct rec_attachment *m, const char *name)
{
    rec_for_each (attachment_param, p, &m->params)
        if (text_equal(p.name, text_of(name)))
            return p.value;
    return TEXT("");
}

int attachment_check_writeback_params(struct cli *cli, const struct attachment_params *p, uint32_t flags)
{
    for (uint32_t i = 0; i < p->n && !(flags & ATTACHMENT_WRITEBACK); i++)
        if (strcmp(p->name[i], "attributes") != 0 && /* every attachment can read attributes */
            attachment_writeback_set(&(struct attachment_writeback){}, text_of(p->name[i]), text_of(p->value[i]),
                                     NULL) > 0)
            return cli_usage(cli, "%s needs an attachment that writes back: --rw or --mode fs", p->name[i]);
    return CLI_OK;
}

/* The parameters that together form the identity at the store. New credentials replace all of them. */
static const char *const of_keys[] = {"access_key", "secret_key",        "session_token",    "credentials",
                                      "profile",    "metadata_endpoint", "credentials_json", "account_key",
                                      "sas_token",  "connection_string", "client_secret",    "delegation_token"};

static bool is_of_keys(struct text name, const struct attachment_params *p)
{
    if (text_equal(name, TEXT("tenant_id")) || text_equal(name, TEXT("client_id")) ||
        text_equal(name, TEXT("authority_host")))
        return !attachment_params_value(p, "client_secret"); /* a new secret alone is for the same principal */
    for (size_t i = 0; i < array_size(of_keys); i++)
        if (text_equal(name, text_of(of_keys[i])))
            return true;
    return false;
}

/* Lists the given parameters, and empty values for the parameters that they replace. */
static int changes_of(const struct rec_attachment *m, const struct attachment_params *p, struct buf *texts,
                      struct wire_list *ret)
{
    uint32_t n = 0;
    int r = 0;
    for (; r == 0 && n < p->n; n++)
        r = rec_attachment_param_append(texts,
                                        &(struct rec_attachment_param){text_of(p->name[n]), text_of(p->value[n])});
    bool anew = attachment_params_have_keys(p);
    rec_for_each (attachment_param, old, &m->params) {
        char name[64];
        snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(old.name));
        if (r < 0 || !anew || !is_of_keys(old.name, p) || attachment_params_value(p, name))
            continue;
        r = rec_attachment_param_append(texts, &(struct rec_attachment_param){old.name, TEXT("")});
        n++;
    }
    *ret = wire_list_of(texts, n);
    return r;
}

const char *attachment_moved_by(const struct rec_attachment *m, const struct attachment_params *p, bool also_given)
{
    struct store_name now, found;
    const char *from = NULL;
    if (!store_name_of(m->uri, &m->params, &now) || !store_name_parse(m->uri, &found))
        return NULL;
    for (uint32_t i = 0; i < p->n; i++) {
        const struct store_name before = found;
        store_name_set(p->found[i] || also_given ? &found : &now, text_of(p->name[i]), text_of(p->value[i]));
        if (found.endpoint.p != before.endpoint.p || found.account.p != before.account.p ||
            found.domain.p != before.domain.p || (!from && found.region.p != before.region.p))
            from = p->from[i];
    }
    found.any_service = true;
    return store_compare(&now, &found) == STORE_SAME ? NULL : from;
}

static int refuse_access(struct cli *cli, const struct rec_attachment *m, uint32_t flags, int r)
{
    const char *why = r == -ETXTBSY    ? "a file there is open\n  try: let the programs close it, and repeat this\n"
                      : r == -CV_DIRTY ? "changes wait for the store\n  try: cv sync flush, and repeat this\n"
                      : r == -EOPNOTSUPP
                          ? "version 0.1 has attached it\n  try: detach it, and attach it again\n"
                          : "quotas do not count read-only attachments, and one covers it\n"
                            "  try: cv quota list shows them; remove it first, and set it again afterwards\n";
    print_text(stderr, "cv %s: :" TEXT_FMT " cannot become %s (%s): ", cli->command->name, TEXT_ARG(m->path),
               attachment_mode_name(ATTACHMENT_CACHE, flags), failure_name(r));
    fputs(cli_typed(cli, why), stderr); /* raw: our own text needs no escaping */
    return CLI_FAILED;
}

static void print_update(const struct rec_attachment *m, const struct attachment_params *p, uint32_t flags, bool same)
{
    if (flags & ATTACHMENT_WRITEBACK) {
        print_text(stdout, ":" TEXT_FMT " %s %s, with attributes=%s; %s\n", TEXT_ARG(m->path),
                   flags & ATTACHMENT_CHECK ? "could be" : "is", attachment_mode_name(ATTACHMENT_CACHE, flags),
                   attachment_params_value(p, "attributes"),
                   flags & ATTACHMENT_CHECK ? "nothing was changed" : "what is cached stays");
        return;
    }
    if (p->n == 0 || same) {
        print_text(stdout, ":" TEXT_FMT " is attached already%s\n", TEXT_ARG(m->path),
                   p->n ? ", with these parameters" : "");
        return;
    }
    print_text(stdout, ":" TEXT_FMT " %s", TEXT_ARG(m->path), flags & ATTACHMENT_CHECK ? "could have" : "has");
    for (uint32_t i = 0; i < p->n; i++)
        print_text(stdout, "%s %s", i ? "," : " a new", p->name[i]);
    printf("%s\n", flags & ATTACHMENT_CHECK ? "; nothing was changed" : "; what is cached stays");
}

/* Returns a changed parameter that takes effect only when the store's names are listed, or NULL if none changes. */
static const char *needs_listing(const struct rec_attachment *m, const struct attachment_params *p)
{
    static const char *const names[] = {"uid", "gid", "umask", "file_mode", "dir_mode", "attributes", "times"};
    for (size_t i = 0; i < array_size(names); i++) {
        const char *value = attachment_params_value(p, names[i]);
        if (value && !text_equal(text_of(value), attachment_stored_value(m, names[i])))
            return names[i];
    }
    return NULL;
}

static int send_update(struct cli *cli, struct curvine *cv, const struct rec_attachment *m,
                       const struct attachment_params *p, uint32_t flags, bool *ret_changed)
{
    if (attachment_check_writeback_params(cli, p, m->flags | (flags & ATTACHMENT_WRITABLE ? flags : 0)) != CLI_OK)
        return CLI_USAGE;
    if (attachment_params_begin_eviction(p, &m->params))
        return cli_usage(cli, "evict would delete files that were written to stay: give it when you attach");
    if (m->freeze.state && !(flags & ATTACHMENT_WRITEBACK) && needs_listing(m, p))
        return cli_fail(cli, -CV_FROZEN,
                        "freeze the bucket with that parameter at another path, or cv thaw this one first",
                        "change %s of ':" TEXT_FMT "': its files keep what they had when they were listed",
                        needs_listing(m, p), TEXT_ARG(m->path));
    struct buf texts cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    struct msg_attachment_update q = {.head = cli_head(), .attachment = m->attachment, .flags = flags};
    struct msg_attachment_update_response response = {};
    int r = changes_of(m, p, &texts, &q.params);
    if (cli->form == OUT_TABLE)
        attachment_params_print_sources(p);
    if (r == 0 && q.params.count)
        r = client_query(cv, MSG_attachment_update, msg_attachment_update_desc(), &q,
                         cli_timeout_ms(cli, ATTACHMENT_REQUEST_MS), &body);
    if (texts.p)
        explicit_bzero(texts.p, texts.n); /* wipe the secrets */
    if (r == 0 && q.params.count)
        r = msg_attachment_update_response_decode(body.p, body.n, &response);
    if (r == 0 && response.error)
        r = -(int)response.error;
    if (r < 0 && response.reason.n) {
        print_text(stderr, "cv %s: " TEXT_FMT ": " TEXT_FMT " (%s)\n  %s\n", cli->command->name, TEXT_ARG(m->uri),
                   TEXT_ARG(response.reason), failure_name(r), attachment_refusal_outcome(response.reason));
        attachment_refusal_advise(p, response.reason);
        return CLI_FAILED;
    }
    if (flags & ATTACHMENT_WRITEBACK && (r == -ETXTBSY || r == -CV_DIRTY || r == -EOPNOTSUPP || r == -EDQUOT))
        return refuse_access(cli, m, flags, r);
    if (r < 0)
        return cli_fail(cli, r, attachment_hint_for(r), "change the parameters of :" TEXT_FMT, TEXT_ARG(m->path));
    temporary_keys_warn(cli, p, m->path);
    if (response.reason.n) /* after a success, the reason is a remark for the user */
        cli_say(cli, TEXT_FMT "\n", TEXT_ARG(response.reason));
    if (cli->form == OUT_TABLE)
        print_update(m, p, flags, response.same);
    if (ret_changed)
        *ret_changed = q.params.count && !response.same;
    return CLI_OK;
}

int attachment_update(struct cli *cli, struct curvine *cv, const struct rec_attachment *m,
                      const struct attachment_params *p, uint32_t flags, bool *ret_changed)
{
    const char *from = attachment_moved_by(m, p, false);
    struct attachment_params sent = {};
    if (from) {
        cli_say(cli,
                "cv %s: %s names another service or account than :" TEXT_FMT " has; nothing was changed\n"
                "  try: without that setting; or, if the store has moved, give --param endpoint=URL\n",
                cli->command->name, from, TEXT_ARG(m->path));
        return CLI_FAILED;
    }
    memcpy(sent.twice, p->twice, sizeof(sent.twice));
    /* Do not send an endpoint that cv has only found in the environment. The daemons may need a different address for
     * the store. */
    for (uint32_t i = 0; i < p->n; i++)
        if (!p->found[i] || strcmp(p->name[i], "endpoint") != 0)
            attachment_params_borrow(&sent, p, i);
    return send_update(cli, cv, m, &sent, flags, ret_changed);
}
