/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the properties that a FileStatus lacks: extended attributes, and whether a file emulates a symlink. Each name
 * costs a GETXATTRS. */
#include "base/error.h"
#include "base/syntax/xattr_list.h"
#include "ufs/hdfs/hdfs_job.h"

#define FETCHERS 16

static int add_bytes(struct buf *out, const char *hex)
{
    int r = 0;
    for (hex += strncmp(hex, "0x", 2) == 0 ? 2 : strlen(hex); r == 0 && hex[0] && hex[1]; hex += 2)
        r = buf_append(out, &(char){(char)strtoul((char[]){hex[0], hex[1], 0}, NULL, 16)}, 1);
    return r;
}

int hdfs_describe(const json_t *response, struct ufs_entry *e, struct buf *texts)
{
    const json_t *list = json_object_get(response, "XAttrs");
    struct buf value cleanup(buf_fini) = {};
    for (size_t i = 0; i < json_array_size(list); i++) {
        const struct text name = text_of(hdfs_text(json_array_get(list, i), "name"));
        value.n = 0;
        int r = add_bytes(&value, hdfs_text(json_array_get(list, i), "value"));
        const struct text bytes = {value.n ? (const char *)value.p : "", (uint32_t)value.n};
        bool is_target = text_equal(name, TEXT(UFS_SYMLINK_XATTR)) && e->type == UFS_FILE && bytes.n &&
                         bytes.n == e->identity.size && !memchr(bytes.p, 0, bytes.n);
        if (r == 0 && is_target) {
            buf_fini(texts);
            *texts = value;
            value = (struct buf){};
            e->type = UFS_SYMLINK;
            e->target = bytes;
            return 0;
        }
        if (r == 0 && ufs_is_user_xattr(name))
            r = xattr_list_add(texts, name, bytes);
        if (r == -ENOMEM)
            return r;
    }
    e->xattrs = (struct text){(const char *)texts->p, (uint32_t)texts->n};
    return 0;
}

/* ---- all names of a directory ---- */

struct survey {
    struct hdfs_job *listing;
    size_t next;
    unsigned running;
    int result;
    struct fetcher {
        struct ufs_op op;
        struct survey *survey;
        size_t index;
    } requesters[FETCHERS];
};

static void request_next(struct fetcher *a);

/* Handles the xattrs of one entry. As in a bucket, an entry that we may not read is listed without them. */
static void on_response(struct hdfs_job *j, int r)
{
    const struct fetcher *a = container_of(j->web.op, struct fetcher, op);
    struct ufs_entry *listed = &a->survey->listing->level->entries[a->index], e = *listed;
    struct buf texts cleanup(buf_fini) = {};
    bool refused = r < 0 && j->web.http.result == 0 && j->web.http.status / 100 == 4;
    if (r == 0)
        r = hdfs_describe(j->json, &e, &texts);
    if (r == 0 && texts.n)
        r = ufs_level_amend(listed, &e);
    web_job_end(&j->web, refused || r == -ENOENT || r == -EACCES ? 0 : r);
}

static void on_query_done(struct ufs_op *op)
{
    struct fetcher *a = container_of(op, struct fetcher, op);
    struct survey *s = a->survey;
    if (op->result < 0 && s->result == 0) {
        s->result = op->result;
        memcpy(s->listing->web.op->message, op->message, sizeof(op->message));
    }
    web_job_progress(&s->listing->web);
    request_next(a);
}

static void request_next(struct fetcher *a)
{
    struct survey *s = a->survey;
    struct hdfs_job *listing = s->listing;
    struct ufs *u = ufs_newest(listing->web.op->ufs);
    if (s->result == 0 && (listing->web.cancelled || u->closing))
        s->result = -ECANCELED;
    if (s->result == 0 && s->next < listing->level->count) {
        a->index = s->next++;
        a->op.deadline_ns = listing->web.op->deadline_ns;
        a->op.watch = listing->web.op->watch;
        ufs_begin(u, &a->op, on_query_done);
        struct hdfs_job *j = hdfs_job_new(&a->op, listing->level->entries[a->index].key, sizeof(*j));
        hdfs_argument(j, "encoding", "hex");
        hdfs_call(j, "GETXATTRS", j->key, on_response);
    } else if (--s->running == 0) {
        int r = s->result;
        free(s);
        web_job_end(&listing->web, r);
    }
}

void hdfs_describe_level(struct hdfs_job *listing)
{
    struct survey *s = calloc(1, sizeof(*s));
    if (!s)
        return web_job_end(&listing->web, -ENOMEM);
    s->listing = listing;
    s->running = FETCHERS;
    /* The last request_next() may free s, so the loop's condition must not read it. */
    for (unsigned i = 0; i < FETCHERS; i++) {
        s->requesters[i].survey = s;
        request_next(&s->requesters[i]);
    }
}
