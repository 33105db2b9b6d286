/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queries a bucket for the headers and tags of one object, or for one page of keys, when a gateway asks the master for
 * them:
 *
 *      set the tags --> HEAD --> get the tags
 *      (object_tag)              (if it has some)
 *
 *      LIST --> HEAD the markers of the page's directories
 *               (unless the caller is root)
 */
#include "master/writeback/master_describe.h"

#include "attachment/attachment_writeback.h"
#include "attachment/object_record.h"
#include "base/clock.h"
#include "master/writeback/master_staged.h"
#include "ufs/ufs_write.h"
#include "wire/writeback_flags.h"

#define TICK_NS         (500 * NS_PER_MS)
#define PAGE_KEYS       1000u
#define DIRECTORIES_MAX (8 * PAGE_KEYS)
#define HEADS_MAX       32u /* HEAD requests that run at a time */

struct marker_head {
    struct ufs_op op;
    struct master_describe *of;
    struct meta_page_directory *directory;
};

struct master_describe {
    struct master_ufs *ufs;
    struct meta_request *request;
    struct master_describe_requester requester;
    struct loop_job job;
    struct loop_timer tick;
    uint64_t began_ns;
    struct ufs_op op;
    struct ufs_identity identity;
    char version[UFS_VERSION_SIZE];
    struct buf lines, record;             /* `lines` has the headers that go to or come from the store */
    struct msg_object_list_response page; /* the page's objects point into `record` */
    struct buf directories;               /* an array of struct meta_page_directory */
    struct buf marked;                    /* uint32_t indexes of the directories that wait for a HEAD */
    struct marker_head *heads;
    uint32_t heads_running;
    int heads_result;
    struct master_staged staged;
};

static struct text text_in(const struct buf *b)
{
    return (struct text){(const char *)b->p, (uint32_t)b->n};
}

/* Ends the query, and posts its result to the requester. -ENOENT becomes another error, because the daemon would take
 * it for "no such name" and run the request again. */
static void finish(struct master_describe *d, int r)
{
    if (r == 0)
        d->request->described.record = text_in(&d->record);
    *d->requester.result = r == -ENOENT ? -CV_STALE_IDENTITY : r == -ECANCELED ? -CV_UFS_FAILED : r;
    loop_timer_stop(master_ufs_loop(d->ufs), &d->tick);
    loop_post(d->requester.loop, d->requester.back);
}

/* Prepares the next request and returns the store. After an error it finishes the query, and returns NULL. */
static struct ufs *next_step(struct master_describe *d, int r)
{
    struct ufs *u = NULL;
    d->op = (struct ufs_op){.deadline_ns = d->requester.deadline_ns, .describes = true, .seek = UFS_SEEK_OBJECT};
    if (r == 0 && (r = master_ufs_of(d->ufs, d->request->unlisted.attachment, &u)) == 0)
        return u;
    finish(d, r);
    return NULL;
}

static void tags_read(struct ufs_op *op)
{
    struct master_describe *d = container_of(op, struct master_describe, op);
    struct buf tagged cleanup(buf_fini) = {}, plain cleanup(buf_fini) = d->record;
    /* Treat a denial as no tags, since tags need a separate permission. */
    int r = op->result == -EACCES ? 0 : op->result;
    d->record = (struct buf){};
    r = r ? r : object_record_of_description(text_in(&d->lines), TEXT(""), &tagged);
    finish(d, r ? r : object_record_with_tags(text_in(&plain), text_in(&tagged), &d->record));
}

/* Handles the response to the object's HEAD. Tags are fetched if the response counts some. They are also fetched if the
 * caller wants them, since some stores do not count tags there. */
static void on_stat(struct ufs_op *op)
{
    struct master_describe *d = container_of(op, struct master_describe, op);
    struct meta_request *q = d->request;
    const struct text lines = op->entry.description, count = TEXT("x-amz-tagging-count");
    d->identity = op->entry.identity;
    q->described = (struct meta_described){.etag = text_of(d->identity.etag),
                                           .mtime_ns = d->identity.mtime_ns,
                                           .storage_class = object_class_number(op->entry.storage_class)};
    int r = op->result ?: object_record_of_description(lines, q->described.etag, &d->record);
    const bool wants_tags = q->type == MSG_object_tag || q->message.object_describe.tags;
    if (r < 0 || !(wants_tags || (lines.n && memmem(lines.p, lines.n, count.p, count.n))))
        return finish(d, r);
    struct ufs *u = next_step(d, 0);
    d->lines.n = 0;
    if (u)
        ufs_write(u, op, &(struct ufs_write){UFS_WRITE_DESCRIBE, q->unlisted.key, .ret_description = &d->lines},
                  tags_read);
}

static void stat_object(struct ufs_op *op)
{
    struct master_describe *d = container_of(op, struct master_describe, op);
    struct ufs *u = next_step(d, op->result);
    if (!u)
        return;
    snprintf(d->version, sizeof(d->version), TEXT_FMT, TEXT_ARG(d->request->unlisted.version));
    op->version = d->version;
    ufs_stat(u, op, d->request->unlisted.key, on_stat);
}

/* ---- the permissions of a page's directories ---- */

static int key_below(struct text directory, struct text rest, struct buf *out)
{
    return min(buf_printf(out, TEXT_FMT "%s" TEXT_FMT, TEXT_ARG(directory), directory.n ? "/" : "", TEXT_ARG(rest)), 0);
}

/* Adds the directories above `key` that are not above the previous key. A directory gets a HEAD if the page has its own
 * object, or if the page begins inside it and so may have missed that object. */
static int add_directories(struct master_describe *d, struct text before, struct text key, bool is_start)
{
    uint32_t *count = &d->request->described.directory_count;
    struct meta_page_directory one = {.path.p = key.p};
    bool is_new = false;
    int r = 0;
    for (uint32_t at = 0; r == 0 && at < key.n; at++) {
        is_new |= at >= before.n || before.p[at] != key.p[at];
        if (key.p[at] != '/')
            continue;
        one.name_at = one.path.n;
        one.path.n = at + 1;
        one.depth++;
        if (!is_new)
            continue;
        if (is_start || one.path.n == key.n)
            r = buf_append(&d->marked, count, sizeof(*count));
        r = r ?: ++*count > DIRECTORIES_MAX ? -EOPNOTSUPP : buf_append(&d->directories, &one, sizeof(one));
    }
    return r;
}

static void on_marker_stat(struct ufs_op *op);

static void request_next_marker(struct marker_head *h)
{
    struct master_describe *d = h->of;
    const struct meta_unlisted *top = &d->request->unlisted;
    struct buf key cleanup(buf_fini) = {};
    struct ufs *u = NULL;
    uint32_t index;
    if (!d->marked.n || d->heads_result < 0)
        return;
    d->marked.n -= sizeof(index);
    memcpy(&index, d->marked.p + d->marked.n, sizeof(index));
    h->directory = (struct meta_page_directory *)d->directories.p + index;
    d->heads_result = key_below(top->key, h->directory->path, &key) ?: master_ufs_of(d->ufs, top->attachment, &u);
    if (d->heads_result < 0)
        return;
    h->op = (struct ufs_op){.deadline_ns = d->requester.deadline_ns, .seek = UFS_SEEK_OBJECT};
    d->heads_running++;
    ufs_stat(u, &h->op, text_in(&key), on_marker_stat);
}

static void on_marker_stat(struct ufs_op *op)
{
    struct marker_head *h = container_of(op, struct marker_head, op);
    struct master_describe *d = h->of;
    if (op->result == 0) {
        h->directory->mode = op->entry.metadata.mode;
        h->directory->uid = op->entry.metadata.uid;
        h->directory->gid = op->entry.metadata.gid;
    } else if (op->result != -ENOENT) {
        d->heads_result = op->result;
    }
    request_next_marker(h);
    if (--d->heads_running == 0)
        finish(d, d->heads_result);
}

static void request_markers(struct master_describe *d)
{
    const struct msg_object_list *msg = &d->request->message.object_list;
    struct text before = text_compare(msg->after, msg->prefix) > 0 ? msg->after : msg->prefix;
    int r = add_directories(d, TEXT(""), before, true);
    rec_for_each (listed_object, o, &d->page.objects) {
        r = r ?: add_directories(d, before, o.key, false);
        before = o.key;
    }
    d->request->described.directories = (const struct meta_page_directory *)d->directories.p;
    if (r < 0 || !(d->heads = calloc(HEADS_MAX, sizeof(*d->heads))))
        return finish(d, r ?: -ENOMEM);
    for (uint32_t n = 0; n < HEADS_MAX; n++) {
        d->heads[n].of = d;
        request_next_marker(&d->heads[n]);
    }
    if (!d->heads_running)
        finish(d, d->heads_result);
}

/* ---- a page of keys ---- */

static int take_object(struct ufs_op *op, const struct ufs_entry *e)
{
    struct master_describe *d = container_of(op, struct master_describe, op);
    const struct text directory = d->request->unlisted.key, staging = TEXT(WRITEBACK_STAGING);
    const uint32_t above = directory.n ? directory.n + 1 : 0;
    if (e->key.n <= above || (e->key.n > staging.n && memcmp(e->key.p, staging.p, staging.n) == 0) ||
        attachment_key_is_staging(e->key))
        return 0;
    const struct rec_listed_object o = {.key = {e->key.p + above, e->key.n - above},
                                        .etag = text_of(e->identity.etag),
                                        .size = e->identity.size,
                                        .mtime_ns = e->identity.mtime_ns,
                                        .storage_class = object_class_number(e->storage_class)};
    d->page.objects.count++;
    return rec_listed_object_append(&d->record, &o);
}

static void listed(struct ufs_op *op)
{
    struct master_describe *d = container_of(op, struct master_describe, op);
    d->page = (struct msg_object_list_response){wire_list_of(&d->record, d->page.objects.count), op->more};
    d->request->described.page = &d->page;
    const bool may_lack_keys = op->unordered || (op->more && !(ufs_abilities(op->ufs) & UFS_LISTS_SORTED));
    int r = op->result ?: may_lack_keys ? -EOPNOTSUPP : 0;
    r < 0 || d->request->caller.uid == 0 ? finish(d, r) : request_markers(d);
}

/* Lists a page of keys from the store. It returns -EOPNOTSUPP if an ordinary import needs no HEAD requests. The import
 * then does the recursive listing itself, and caches the names. */
static void list(struct master_describe *d)
{
    const struct meta_request *q = d->request;
    struct buf prefix cleanup(buf_fini) = {}, after cleanup(buf_fini) = {};
    int r = key_below(q->unlisted.key, q->message.object_list.prefix, &prefix);
    struct ufs *u = next_step(d, r ?: key_below(q->unlisted.key, q->message.object_list.after, &after));
    if (!u)
        return;
    if (!master_ufs_restores(d->ufs, q->unlisted.attachment) || ufs_abilities(u) & UFS_LISTS_METADATA)
        return finish(d, -EOPNOTSUPP);
    /* Refuse an unsorted store, since clients continue after the last key. */
    if (q->message.object_list.after.n && !(ufs_abilities(u) & UFS_LISTS_SORTED))
        return finish(d, -EOPNOTSUPP);
    d->op.one_page = true;
    ufs_list(u, &d->op, text_in(&prefix), text_in(&after), PAGE_KEYS, true, take_object, listed);
}

/* ---- staging keys ---- */

static void staged_done(struct master_staged *s)
{
    struct master_describe *d = container_of(s, struct master_describe, staged);
    d->request->described.staged = &s->page;
    finish(d, s->result);
}

static void request_staged(struct master_describe *d)
{
    const struct msg_writeback_strays *msg = &d->request->message.writeback_strays;
    d->staged = (struct master_staged){d->ufs, msg->attachment, staged_done, d->requester.deadline_ns};
    if (msg->command == ORPHAN_KEYS_DELETE)
        master_staged_delete(&d->staged, &d->request->response.writeback_strays.orphan_keys);
    else
        master_staged_list(&d->staged, msg->directory, msg->after);
}

/* ---- lifetime ---- */

/* Cancels the query if its requester has gone, or if it is optional and the store is down. The gateway then serves
 * cached bytes without their headers, and lists the names that the master has. */
static void on_tick(struct loop_timer *timer)
{
    struct master_describe *d = container_of(timer, struct master_describe, tick);
    const struct meta_request *q = d->request;
    const bool is_optional =
        q->type == MSG_object_list || (q->type == MSG_object_describe && !q->message.object_describe.tags);
    loop_timer_start(master_ufs_loop(d->ufs), timer, clock_ns() + TICK_NS);
    if (!*d->requester.cancelled && !(is_optional && master_ufs_is_down(d->ufs, q->unlisted.attachment)))
        return master_ufs_awaited(d->ufs, q->unlisted.attachment, d->began_ns);
    ufs_cancel(&d->op);
    for (uint32_t n = 0; d->heads && n < HEADS_MAX; n++)
        ufs_cancel(&d->heads[n].op);
}

static void begin(struct loop_job *job)
{
    struct master_describe *d = container_of(job, struct master_describe, job);
    const struct meta_request *q = d->request;
    loop_timer_init(&d->tick, on_tick);
    if (q->type == MSG_writeback_strays)
        return request_staged(d);
    d->began_ns = clock_ns();
    loop_timer_start(master_ufs_loop(d->ufs), &d->tick, d->began_ns + TICK_NS);
    if (q->type == MSG_object_list)
        return list(d);
    if (q->type != MSG_object_tag)
        return stat_object(&d->op);
    struct ufs *u = next_step(
        d, min(buf_printf(&d->lines, "x-amz-tagging: " TEXT_FMT "\n", TEXT_ARG(q->message.object_tag.tags)), 0));
    if (u)
        ufs_write(u, &d->op,
                  &(struct ufs_write){UFS_WRITE_TAGS, q->unlisted.key, .attributes.description = text_in(&d->lines)},
                  stat_object);
}

int master_describe_start(struct master_ufs *ufs, struct meta_request *q, struct master_describe_requester requester,
                          struct master_describe **ret)
{
    struct master_describe *d = malloc(sizeof(*d));
    if (!d)
        return -ENOMEM;
    *d = (struct master_describe){.ufs = ufs, .request = q, .requester = requester, .job.run = begin};
    *ret = d;
    loop_post(master_ufs_loop(ufs), &d->job);
    return 0;
}

struct master_describe *master_describe_free(struct master_describe *d)
{
    if (d) {
        buf_fini(&d->lines);
        buf_fini(&d->record);
        buf_fini(&d->directories);
        buf_fini(&d->marked);
        free(d->heads);
        master_staged_fini(&d->staged);
    }
    free(d);
    return NULL;
}
