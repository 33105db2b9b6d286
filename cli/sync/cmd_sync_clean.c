/* SPDX-License-Identifier: Apache-2.0 */
/* cv sync clean finds the objects under staging keys that belong to no file, lists them, and deletes them after a
 * confirmation. */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/error.h"
#include "cli/sync/sync.h"
#include "client/rpc/client_query.h"

/* The staging objects of one attachment that no file owns, as a list of rec_listed_object. A directory of segments
 * (ufs/ufs_segments.h) is listed after the objects in it. */
struct orphan_keys {
    struct rec_writeback_attachment attachment;
    struct buf keys;
    uint32_t count;
};

struct clean {
    struct sync_view view;
    struct orphan_keys *all;
    uint32_t count;
    uint64_t found, deleted;
};

static void clean_fini(struct clean *c)
{
    for (uint32_t n = 0; n < c->count; n++)
        buf_fini(&c->all[n].keys);
    free(c->all);
    sync_view_fini(&c->view);
}

static bool is_directory(const struct rec_listed_object *o)
{
    return o->key.n && o->key.p[o->key.n - 1] == '/';
}

/* Sends one writeback_strays request. m may borrow from the earlier response in `body`. */
static int send_command(struct clean *c, const struct msg_writeback_strays *m, struct buf *body,
                        struct msg_writeback_strays_response *ret)
{
    struct buf earlier = *body;
    *body = (struct buf){};
    const uint32_t timeout_ms = cli_timeout_ms(c->view.cli, CLI_STORE_MS);
    int r = client_query(c->view.cv, MSG_writeback_strays, msg_writeback_strays_desc(), m, timeout_ms, body);
    buf_fini(&earlier);
    return r ?: msg_writeback_strays_response_decode(body->p, body->n, ret);
}

static int find(struct clean *c, struct orphan_keys *s, struct text directory)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_writeback_strays_response page = {};
    do {
        const struct msg_writeback_strays m = {cli_head(), s->attachment.attachment, ORPHAN_KEYS_LIST, directory,
                                               page.next};
        int r = send_command(c, &m, &body, &page);
        if (r < 0)
            return r;
        rec_for_each (listed_object, o, &page.orphan_keys) {
            r = is_directory(&o) && !directory.n ? find(c, s, o.key) : 0;
            if (r < 0 || (r = rec_listed_object_append(&s->keys, &o)) < 0)
                return r;
            s->count++;
            c->found++;
        }
    } while (page.next.n);
    return 0;
}

static int print(const struct clean *c)
{
    static const struct out_column columns[] = {
        {"uri", OUT_TEXT}, {"key", OUT_TEXT}, {"bytes", OUT_SIZE}, {"modified", OUT_TIME}};
    struct out *o = cli_flow(c->view.cli, columns, array_size(columns));
    for (const struct orphan_keys *s = c->all; s < c->all + c->count; s++) {
        const struct wire_list keys = wire_list_of(&s->keys, s->count);
        rec_for_each (listed_object, k, &keys) {
            out_text_of(o, s->attachment.uri);
            out_text_of(o, k.key);
            out_number(o, k.size);
            out_number(o, k.mtime_ns);
        }
    }
    return cli_print(c->view.cli, o);
}

/* Deletes either the listed objects or the listed directories. The keys of one request are deleted in parallel, so a
 * directory must not be in the same request as its objects. */
static int delete_keys(struct clean *c, const struct orphan_keys *s, bool directories)
{
    struct buf batch cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    const struct wire_list keys = wire_list_of(&s->keys, s->count);
    uint32_t left = s->count, count = 0;
    rec_for_each (listed_object, o, &keys) {
        struct msg_writeback_strays_response a;
        if (is_directory(&o) == directories && rec_listed_object_append(&batch, &o) == 0)
            count++;
        if ((--left && count < ORPHAN_KEYS_PER_DELETE) || !count)
            continue;
        const struct msg_writeback_strays m = {cli_head(), s->attachment.attachment, ORPHAN_KEYS_DELETE,
                                               .keys = wire_list_of(&batch, count)};
        int r = send_command(c, &m, &body, &a);
        if (r < 0)
            return r;
        c->deleted += a.orphan_keys.count;
        batch.n = count = 0;
    }
    return 0;
}

static bool user_agrees(const struct clean *c)
{
    fflush(stdout);
    fprintf(stderr, "Another cluster that writes there may need these keys. After cv restore, they may be the only "
                    "copies of files.\n");
    if (!isatty(STDIN_FILENO))
        return false;
    fprintf(stderr, "Delete them (%" PRIu64 ")? [y/N] ", c->found);
    return cli_reads_yes();
}

static int delete_all(struct clean *c)
{
    int r = 0;
    for (const struct orphan_keys *s = c->all; r == 0 && s < c->all + c->count; s++)
        r = delete_keys(c, s, false) ?: delete_keys(c, s, true);
    if (r < 0)
        return cli_fail(c->view.cli, r, "cv doctor buckets", "delete the stray keys");
    cli_say(c->view.cli, "deleted %" PRIu64 " of %" PRIu64 "%s\n", c->deleted, c->found,
            c->deleted < c->found ? "; the others have changed meanwhile" : "");
    return CLI_OK;
}

int cmd_sync_clean(struct cli *cli, int argc, char **argv)
{
    struct clean c cleanup(clean_fini) = {};
    int status = argc > 1 ? cli_usage(cli, "takes one path at most") : sync_view_open(&c.view, cli, argv[0]);
    if (status != CLI_OK)
        return status;
    if (!(c.all = calloc(c.view.attachments.count + 1, sizeof(*c.all))))
        return cli_fail(cli, -ENOMEM, NULL, "list the staging keys");
    rec_for_each (writeback_attachment, m, &c.view.attachments) {
        if (strlen(c.view.path) > m.path.n)
            return cli_usage(cli, "works on a whole attachment: name :" TEXT_FMT, TEXT_ARG(m.path));
        c.all[c.count].attachment = m;
        int r = find(&c, &c.all[c.count++], TEXT(""));
        if (r < 0)
            return cli_fail(cli, r, NULL, "list the staging keys of :" TEXT_FMT, TEXT_ARG(m.path));
    }
    if ((status = print(&c)) != CLI_OK || !c.found)
        return status;
    if (cli_flag(cli, "yes") || user_agrees(&c))
        return delete_all(&c);
    cli_say(cli, "nothing was deleted; to delete them without a question, add --yes\n");
    return CLI_OK;
}
