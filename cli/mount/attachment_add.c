/* SPDX-License-Identifier: Apache-2.0 */
/* Attaches a store to a path of the namespace for cv mount, and explains refusals (mount.h). */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "attachment/store_name.h"
#include "attachment/tier.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/mount/mount.h"
#include "cli/mount/store_keys.h"
#include "cli/mount/temporary_keys.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/paths.h"
#include "cli/trash/trash.h"
#include "client/rpc/client_query.h"
#include "wire/attachment_mode.h"
#include "wire/meta_flags.h"

#define IS_ROOT 1

/* Returns whether the path already has an attachment. Then *ret is the exit status, and nothing is left to do. */
static bool is_attached(struct cli *cli, struct curvine *cv, struct attachment *a, int *ret)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    int r = cli_attachment_list(cv, &body, &list);
    if (r < 0) {
        *ret = cli_fail(cli, r, NULL, "list what is attached");
        return true;
    }
    rec_for_each (attachment, m, &list.attachments)
        if (text_equal(m.path, text_of(a->path))) {
            *ret = attachment_reuse(cli, cv, a, &m);
            return true;
        }
    return false;
}

/* Prints the attachment that overlaps the new one. Returns false if none is known. */
static bool print_overlap(struct cli *cli, struct curvine *cv, const struct attachment *a)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    struct text path = text_of(a->path);
    if (cli_attachment_list(cv, &body, &list) < 0)
        return false;
    rec_for_each (attachment, m, &list.attachments) {
        if (!path_is_within(path, m.path) && !path_is_within(m.path, path))
            continue;
        m.uri = m.uri.n ? m.uri : TEXT("scratch space");
        cli_say(cli,
                "cv mount: cannot attach %s at :%s: " TEXT_FMT " is attached at :" TEXT_FMT
                ", and an attached path cannot contain another one\n  try: another path, or cv umount :%s first\n",
                *a->uri ? a->uri : "scratch space", a->path, TEXT_ARG(m.uri), TEXT_ARG(m.path), SHELL_TEXT(m.path));
        return true;
    }
    return false;
}

/* Gives advice when a local directory cannot be attached. systemd sandboxes the services, so they may lack access that
 * the user has. */
static void advise_on_directory(struct cli *cli, const char *uri, int r)
{
    char dir[4096];
    if (strncmp(uri, "file://", strlen("file://")) != 0 || cli_is_local(cli, dir, sizeof(dir)))
        return;
    const char *path = uri + strlen("file://");
    if (r == -EROFS)
        cli_say(cli, "  try: on each host, systemctl edit cv-master cv-worker: ReadWritePaths=%s; then restart them\n",
                path);
    else if (r == -ENOENT && access(path, F_OK) == 0)
        cli_say(
            cli,
            "  try: a directory that all masters and workers have; the services have their own /tmp and /var/tmp\n");
}

/* Sends the request to attach. *ret borrows from body, and also has the reason of a refusal. */
static int query_leader(struct cli *cli, struct curvine *cv, const struct attachment *a, struct buf *body,
                        struct msg_attachment_add_response *ret)
{
    struct buf params cleanup(buf_fini) = {};
    struct msg_attachment_add m = {
        .head = cli_head(),
        .path = text_of(a->path),
        .uri = text_of(a->uri),
        .mode = a->mode,
        .flags = a->flags,
        .ack_mode = a->ack_mode,
        .takes_host_settings = !a->only_given,
    };
    struct curvine_text name = {};
    int r = curvine_resolve_parent(cv, a->path, &m.parent, &name);
    *ret = (struct msg_attachment_add_response){};
    body->n = 0;
    if (r == -EBUSY)
        return IS_ROOT;
    m.name = (struct text){name.p, name.n};
    uint32_t n = 0;
    for (uint32_t i = 0; r == 0 && i < a->params.n; i++) {
        const struct rec_attachment_param p = {text_of(a->params.name[i]), text_of(a->params.value[i])};
        if (!p.value.n)
            continue; /* an empty value means the default */
        r = rec_attachment_param_append(&params, &p);
        n++;
    }
    m.params = wire_list_of(&params, n);
    if (r == 0)
        r = client_query(cv, MSG_attachment_add, msg_attachment_add_desc(), &m,
                         cli_timeout_ms(cli, ATTACHMENT_REQUEST_MS), body);
    if (params.n)
        explicit_bzero(params.p, params.n);
    r = r ?: msg_attachment_add_response_decode(body->p, body->n, ret);
    return r ?: -(int)ret->error;
}

/* Sets the defaults for scratch space with --evict: one replica, and changes are acknowledged before they are
 * replicated (ATTACHMENT_ACK_APPLIED). Its files may be deleted at any time, so they need no protection. */
static int choose_for_eviction(struct cli *cli, struct attachment *a)
{
    const char *limit = attachment_params_value(&a->params, ATTACHMENT_EVICT);
    if (!limit || !*limit)
        return CLI_OK;
    if (a->mode != ATTACHMENT_SCRATCH)
        return cli_usage(cli,
                         "--evict deletes files, and needs --mode scratch; to limit a bucket's cache: --cache-share");
    a->ack_mode = a->ack_given ? a->ack_mode : ATTACHMENT_ACK_APPLIED;
    const int r = attachment_params_offer(&a->params, "replicas", "1", "--evict");
    return r < 0 ? cli_fail(cli, r, NULL, "attach :%s", a->path) : CLI_OK;
}

/* Handles a store that another, writable attachment writes to. Its objects keep symlinks and modes in their metadata.
 * The leader's sample of the objects may miss those, and cannot show the ones that are still to come. */
static int follow_writer(struct cli *cli, struct curvine *cv, struct attachment *a)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    struct store_name ours, theirs;
    if (a->flags & ATTACHMENT_WRITEBACK || attachment_params_value(&a->params, "attributes") ||
        !store_name_parse(text_of(a->uri), &ours) || text_equal(ours.family, TEXT("file")) ||
        cli_attachment_list(cv, &body, &list) < 0)
        return CLI_OK;
    for (uint32_t i = 0; i < a->params.n; i++)
        store_name_set(&ours, text_of(a->params.name[i]), text_of(a->params.value[i]));
    rec_for_each (attachment, m, &list.attachments) {
        if (!(m.flags & ATTACHMENT_WRITEBACK) || text_equal(attachment_stored_value(&m, "attributes"), TEXT("none")) ||
            !store_name_of(m.uri, &m.params, &theirs) || store_compare(&ours, &theirs) == STORE_OTHER ||
            !(store_name_is_within(&ours, &theirs) || store_name_is_within(&theirs, &ours)))
            continue;
        cli_say(cli, "':" TEXT_FMT "' writes symlinks and modes to these objects, so attributes=metadata shows them\n",
                TEXT_ARG(m.path));
        const int r = attachment_params_offer(&a->params, "attributes", "metadata", "another attachment");
        return r < 0 ? cli_fail(cli, r, NULL, "attach :%s", a->path) : CLI_OK;
    }
    return CLI_OK;
}

/* Creates the directories above the attachment. A path below another attachment is refused first, because the new
 * directories would be created in that attachment's bucket. */
static int make_parents(struct cli *cli, struct curvine *cv, const struct attachment *a)
{
    if (!cli_flag(cli, "parents") || a->flags & ATTACHMENT_CHECK || strrchr(a->path, '/') == a->path)
        return CLI_OK;
    if (print_overlap(cli, cv, a))
        return CLI_FAILED;
    char *parent cleanup(freep) = strndup(a->path, (size_t)(strrchr(a->path, '/') - a->path));
    const int r = parent ? curvine_mkdirs(cv, parent, 0755) : -ENOMEM;
    return r < 0 ? cli_fail(cli, r, NULL, "make the directories above :%s", a->path) : CLI_OK;
}

/* Stats the attachment's top directory once, which makes the master fetch its time from the bucket. So neither a reader
 * nor a listing of :/ has to wait for that later. */
static void request_date(struct curvine *cv, uint64_t inode)
{
    (void)curvine_run(cv, &(struct curvine_request){.op = CURVINE_GETATTR, .inode = inode, .timeout_ms = 2000});
}

int attachment_add(struct cli *cli, struct curvine *cv, struct attachment *a)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_add_response response;
    int status, r;
    temporary_keys_follow(cli, &a->params);
    if (is_attached(cli, cv, a, &status))
        return status;
    if ((status = attachment_check_writeback_params(cli, &a->params, a->flags) ?: choose_for_eviction(cli, a) ?: follow_writer(cli, cv, a) ?: make_parents(cli, cv, a)) !=
        CLI_OK)
        return status;
    while ((r = query_leader(cli, cv, a, &body, &response)) < 0 &&
           store_keys_find_way(&a->params, a->uri, r, response.reason))
        cli_say(cli, TEXT_FMT "\nretrying with this shell's settings\n", TEXT_ARG(response.reason));
    if (r == -EBUSY && is_attached(cli, cv, a, &status)) /* another host was faster */
        return status;
    if (r == IS_ROOT)
        return cli_usage(cli, "':/' itself cannot be an attachment: choose a directory of it, such as :/data");
    if (cli->form == OUT_TABLE)
        attachment_params_print_sources(&a->params);
    if (r < 0 && response.reason.n) { /* the message names the failed call and the fix */
        print_text(stderr, "cv mount: cannot attach %s: " TEXT_FMT " (%s)\n  %s\n", a->uri, TEXT_ARG(response.reason),
                   failure_name(r), attachment_refusal_outcome(response.reason));
        attachment_refusal_advise(&a->params, response.reason);
        advise_on_directory(cli, a->uri, r);
        return CLI_FAILED;
    }
    if (r == -EBUSY && print_overlap(cli, cv, a))
        return CLI_FAILED;
    if (r < 0)
        return cli_fail(cli, r, attachment_hint_for(r), "attach %s at :%s", a->uri, a->path);
    temporary_keys_warn(cli, &a->params, text_of(a->path));
    if (*a->uri && !(a->flags & ATTACHMENT_CHECK))
        request_date(cv, response.attr.inode);
    if (response.reason.n) /* after a success, the reason is a remark for the user */
        cli_say(cli, TEXT_FMT "\n", TEXT_ARG(response.reason));
    if (cli->form == OUT_TABLE && (a->flags & ATTACHMENT_CHECK))
        print_text(stdout, "%s can be attached at :%s; nothing was changed\n", a->uri, a->path);
    else if (cli->form == OUT_TABLE)
        print_text(stdout, "attached %s at :%s (%s%s)\n", *a->uri ? a->uri : "scratch space", a->path,
                   attachment_mode_name(a->mode, a->flags),
                   a->mode == ATTACHMENT_CACHE && !(a->flags & ATTACHMENT_WRITABLE) ? ""
                   : *(attachment_params_value(&a->params, ATTACHMENT_EVICT) ?: "")
                       ? ": it deletes the least recently used files"
                   : a->mode == ATTACHMENT_FS    ? ": changes, removals too, reach it in the background"
                   : a->mode == ATTACHMENT_CACHE ? ": close uploads the file"
                                                 : "");
    if (a->mode == ATTACHMENT_FS)
        trash_print_limit_at(cli, cv, a->path);
    return CLI_OK;
}
