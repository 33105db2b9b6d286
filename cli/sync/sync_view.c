/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the leader for the changes that are still to be written back (sync.h). */
#include <errno.h>
#include <inttypes.h>

#include "base/error.h"
#include "cli/rpc/paths.h"
#include "cli/sync/sync.h"
#include "client/rpc/client_query.h"
#include "wire/writeback_conflict.h"

#define CAUSES_MAX 16u /* the longest chain of dependencies that is followed */

void sync_view_fini(struct sync_view *v)
{
    curvine_close(v->cv);
    buf_fini(&v->list);
}

int sync_view_renew(struct sync_view *v)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_writeback_status_response a = {};
    uint32_t count = 0;
    int r = client_query(v->cv, MSG_writeback_status, msg_writeback_status_desc(),
                         &(struct msg_writeback_status){cli_head(), v->calls_in}, 0, &body);
    if (r == 0)
        r = msg_writeback_status_response_decode(body.p, body.n, &a);
    v->list.n = 0;
    rec_for_each (writeback_attachment, m, &a.attachments)
        if (r == 0 && (path_is_within(m.path, text_of(v->path)) || path_is_within(text_of(v->path), m.path))) {
            r = rec_writeback_attachment_append(&v->list, &m);
            count++;
        }
    v->attachments = wire_list_of(&v->list, count);
    v->now_ns = a.now_ns;
    return r;
}

/* Removes ".", "..", and doubled or final slashes. */
static void tidy(char *path, char *out)
{
    char *end = out;
    for (char *rest, *name = strtok_r(path, "/", &rest); name; name = strtok_r(NULL, "/", &rest)) {
        if (strcmp(name, "..") == 0)
            end = end > out ? memrchr(out, '/', (size_t)(end - out)) : out;
        else if (strcmp(name, ".") != 0)
            end = stpcpy(stpcpy(end, "/"), name);
    }
    *end = '\0';
}

int sync_view_open(struct sync_view *v, struct cli *cli, const char *argument)
{
    char path[PATH_MAX] = "";
    v->cli = cli;
    int status = argument ? cli_any_path(cli, argument, path, sizeof(path)) : CLI_OK;
    if (status == CLI_OK)
        status = cli_connect(cli, &v->cv);
    if (status != CLI_OK)
        return status;
    tidy(path, v->path);
    int r = sync_view_renew(v);
    if (r < 0)
        return cli_fail(cli, r, NULL, "ask what is unsaved");
    if (v->attachments.count || !v->path[0])
        return CLI_OK;
    cli_say(
        cli,
        "cv %s: '%s' is in no attachment that writes back\n  try: cv mount, which lists attachments and their modes\n",
        cli->command->name, argument);
    return CLI_FAILED;
}

static const char *path_of(const struct rec_writeback_attachment *m, struct text key, uint64_t inode,
                           char out[2 * PATH_MAX])
{
    if (key.n)
        snprintf(out, 2ul * PATH_MAX, ":" TEXT_FMT "/" TEXT_FMT, TEXT_ARG(m->path), TEXT_ARG(key));
    else
        snprintf(out, 2ul * PATH_MAX, ":" TEXT_FMT " (inode %" PRIu64 " of another user)", TEXT_ARG(m->path), inode);
    return out;
}

static int each_of_page(const char *top, const struct rec_writeback_attachment *m, const struct wire_list *entries,
                        int (*each)(void *, const struct sync_object *), void *arg)
{
    char path[2 * PATH_MAX], awaited[2 * PATH_MAX], reason[512];
    rec_for_each (writeback_entry, e, entries) {
        const struct sync_object o = {m, e, path_of(m, e.key, e.inode, path), reason,
                                      e.awaited ? path_of(m, e.awaited_key, e.awaited, awaited) : NULL};
        struct text why = e.message.n ? e.message : text_of(cv_error_text(-(int)e.error));
        snprintf(reason, sizeof(reason), TEXT_FMT, TEXT_ARG(why));
        bool meant = !e.key.n || path_is_within(text_of(path + 1), text_of(top)) ||
                     (e.reason == REASON_RENAME && path_is_within(text_of(top), text_of(path + 1)));
        int r = meant ? each(arg, &o) : 0;
        if (r != 0)
            return r;
    }
    return 0;
}

static int list_page(struct sync_view *v, const struct msg_writeback_list *request, struct buf *body,
                     struct msg_writeback_list_response *ret)
{
    body->n = 0;
    return client_query(v->cv, MSG_writeback_list, msg_writeback_list_desc(), request, 0, body)
               ?: msg_writeback_list_response_decode(body->p, body->n, ret);
}

int sync_view_each_of(struct sync_view *v, const struct rec_writeback_attachment *m, bool kept,
                      int (*each)(void *arg, const struct sync_object *o), void *arg)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_writeback_list_response page = {.next = 1};
    int r = 0;
    while (r == 0 && page.next) {
        const struct msg_writeback_list request = {cli_head(), m->attachment, page.next, v->reasons, kept};
        r = list_page(v, &request, &body, &page) ?: each_of_page(v->path, m, &page.entries, each, arg);
    }
    return r;
}

int sync_view_each(struct sync_view *v, int (*each)(void *arg, const struct sync_object *o), void *arg)
{
    int r = 0;
    rec_for_each (writeback_attachment, m, &v->attachments)
        if (r == 0 && m.pending)
            r = sync_view_each_of(v, &m, false, each, arg);
    return r;
}

struct cause {
    uint64_t inode, next;
    int (*each)(void *arg, const struct sync_object *o);
    void *arg;
};

/* Handles one pending change of the inode that is awaited. An inode may have several, of which its write comes last. If
 * the change waits for another inode, the search continues there. */
static int follow(void *cause, const struct sync_object *o)
{
    struct cause *c = cause;
    if (o->entry.inode != c->inode)
        return 0;
    if (o->entry.awaited && o->entry.awaited != c->inode)
        c->next = o->entry.awaited;
    return o->entry.awaited || (o->entry.removed && o->entry.state == WRITEBACK_WAITING) ? 0 : c->each(c->arg, o);
}

int sync_view_cause(struct sync_view *v, const struct sync_object *o,
                    int (*each)(void *arg, const struct sync_object *o), void *arg)
{
    struct buf body cleanup(buf_fini) = {};
    struct cause c = {.next = o->entry.awaited, .each = each, .arg = arg};
    int r = c.next ? 0 : each(arg, o);
    for (unsigned n = 0; r == 0 && c.next && n < CAUSES_MAX; n++) {
        const struct msg_writeback_list request = {cli_head(), o->attachment->attachment, c.next, true};
        struct msg_writeback_list_response page;
        c.inode = c.next;
        c.next = 0;
        r = list_page(v, &request, &body, &page) ?: each_of_page("", o->attachment, &page.entries, follow, &c);
    }
    return r;
}

bool sync_view_is_whole(const struct sync_view *v, const struct rec_writeback_attachment *m)
{
    return path_is_within(m->path, text_of(v->path));
}

int sync_control(struct sync_view *v, uint32_t attachment, enum writeback_command command, uint64_t inode)
{
    struct buf none cleanup(buf_fini) = {};
    const struct msg_writeback_control m = {cli_head(), attachment, (uint8_t)command, inode};
    return client_query(v->cv, MSG_writeback_control, msg_writeback_control_desc(), &m, 0, &none);
}

const char *sync_hint(const struct rec_writeback_entry *e)
{
    if (writeback_source_is_gone(e->error, e->message))
        return "if the file is no longer readable, write it again or remove it; otherwise upload it over any object at "
               "its key: cv sync retry --overwrite PATH";
    switch (e->error) {
    case CV_SYNC_CONFLICT:
        return "rename or remove your file; only if theirs is no commit and may be lost: cv sync retry --overwrite "
               "PATH";
    case EPERM: return "the store protects the object: lift that as the error says, then cv sync retry";
    case CV_NO_PARTS:
        return "rename the file; or delete the old object in the store, then cv sync retry --overwrite PATH";
    case EACCES:
    case CV_AUTH_FAILED: return "give keys that may write: cv mount update PATH --param-file FILE, then cv sync retry";
    case CV_WRITE_FAILED:
        return "write the file again or remove it; upload it as it is: cv sync retry --overwrite PATH";
    case CV_ARCHIVED: return "restore the object in the store, then cv sync retry; or give the file its old name again";
    case ENOSPC: return "make room in the store, then cv sync retry";
    case EISDIR:
    case ENOTDIR: return "the store has a directory in place of a file, or the reverse: rename one of them";
    case EILSEQ:
    case EINVAL:
    case ENAMETOOLONG: return "rename the file";
    default: return "it is retried about once a minute; at once: cv sync retry";
    }
}
