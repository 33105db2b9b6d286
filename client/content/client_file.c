/* SPDX-License-Identifier: Apache-2.0 */
/* Creates open files: from the responses to OPEN and CREATE, from cached objects, and from the records of a previous
 * daemon. RELEASE frees them. */
#include "client/content/client_content.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/client_open_file.h"
#include "wire/catalog.h"

/* ---- files ------------------------------------------------------------------------------------------------------ */

/* Applies the layout in an open's response. With O_TRUNC, our earlier writes are dropped. Otherwise it is treated
 * like a response to MSG layout. */
static int take_layout(struct client_inode *in, struct curvine_request *q, const struct rec_layout *l, uint64_t sent_ns)
{
    bool first = list_empty(&in->open_files) && !in->layout.version;
    if (q->flags & O_TRUNC && !q->created && !first)
        client_truncated(in, &q->attr, NULL);
    bool older = q->index && q->index < in->layout.index;
    /* Our cached layout is newer than the response's, or has our uncommitted writes, so ignore the response's. */
    if (!first && (older || client_inode_dirty(in) || !list_empty(&in->pending.writes))) {
        client_layout_expire(in);
        return 0;
    }
    int r = client_layout_apply(in, l, true);
    if (r == 0)
        client_attr_apply(in, &q->attr, q->lease_ms, sent_ns);
    in->layout.index = max(in->layout.index, q->index);
    return r;
}

void client_file_describe(struct curvine_file *f, struct curvine *cv, const struct client_object *o)
{
    f->cv = cv;
    f->flags = (int)o->flags;
    f->attachment = o->layout.attachment;
    f->append_only = o->attr.flags & CURVINE_APPEND_ONLY;
    f->saves.flags = o->attr.flags;
    f->register_ns = o->registers ? o->opened_ns + CATALOG_REGISTER_MS * NS_PER_MS : 0;
    f->ahead_job.run = client_ahead_job;
}

/* Adds an open file to its inode. The file takes over a reference of the inode. */
static void add_to_inode(struct client_inode *in, struct curvine_file *f, struct curvine_request *q,
                         const struct rec_layout *layout, bool overtaken)
{
    if (overtaken)
        client_layout_expire(in);
    client_writer_open(in, f, q, layout, overtaken);
    f->inode = in;
    if (!in->coherent_version)
        in->coherent_version = q->attr.version;
    f->handle = q->handle;
    client_state_open(f, layout);
    f->saves.truncated = q->created || q->flags & O_TRUNC;
    f->finalization.wanted = layout->attachment && (f->flags & O_ACCMODE) != O_RDONLY;
    if (f->saves.truncated || call_of(q)->repeats_open)
        client_finalize_change(f, false);
    list_push_back(&in->open_files, &f->link);
    if (!in->uid || (f->flags & O_ACCMODE) != O_RDONLY) {
        in->uid = call_of(q)->uid;
        in->gid = call_of(q)->gid;
    }
}

static bool is_overtaken(struct client_inode *in, const struct rec_layout *layout, uint64_t sent_ns)
{
    const bool overtaken = *client_noticed_ns(in->cv, in->inode) >= sent_ns;
    client_overwrites_update(in, layout, overtaken ? 0 : sent_ns);
    return overtaken;
}

static struct curvine_file *file_new(struct curvine *cv, struct curvine_request *q, const struct client_object *o,
                                     int *ret_error)
{
    struct client_inode *in = client_inode_get(cv, o->attr.inode);
    struct curvine_file *f = in ? calloc(1, sizeof(*f)) : NULL;
    const bool overtaken = f && is_overtaken(in, &o->layout, o->opened_ns);
    *ret_error = f ? take_layout(in, q, &o->layout, o->opened_ns) : -ENOMEM;
    if (!f || *ret_error < 0) {
        free(f);
        if (in)
            client_inode_unref(in);
        return NULL;
    }
    client_file_describe(f, cv, o);
    add_to_inode(in, f, q, &o->layout, overtaken);
    if ((o->flags & O_ACCMODE) == O_RDONLY)
        client_report_opened(cv, o->layout.attachment, o->attr.size);
    return f;
}

int client_file_new(struct curvine *cv, struct curvine_request *q, const struct rec_layout *layout, uint64_t sent_ns)
{
    const struct client_object o = {q->attr, *layout, q->flags, .opened_ns = sent_ns};
    int r = 0;
    q->file = S_ISREG(q->attr.mode) ? file_new(cv, q, &o, &r) : NULL;
    return r;
}

/* Fills in an OPEN request as if the leader had responded. */
static void fill_open_result(const struct curvine *cv, const struct client_object *o, struct curvine_request *ret)
{
    *ret = (struct curvine_request){.op = CURVINE_OPEN, .flags = o->flags, .lease_ms = cv->lease_ms, .attr = o->attr};
    call_of(ret)->uid = o->uid;
    call_of(ret)->gid = o->gid;
}

struct curvine_file *client_file_of_object(struct curvine *cv, const struct client_object *o, struct buf *unsent_open)
{
    struct curvine_request q;
    int r;
    fill_open_result(cv, o, &q);
    struct curvine_file *f = file_new(cv, &q, o, &r);
    if (f) {
        f->unsent_open = *unsent_open;
        *unsent_open = (struct buf){};
    }
    return f;
}

/* Attaches a file that was opened without the leader to its inode. A ticket's layout is applied only if no other
 * file is open, since that file's layout may be newer. */
void client_file_adopt(struct client_inode *in, struct curvine_file *f, const struct client_object *o)
{
    struct curvine_request q;
    fill_open_result(in->cv, o, &q);
    const bool overtaken = is_overtaken(in, &o->layout, o->opened_ns);
    if ((o->registers || list_empty(&in->open_files)) && take_layout(in, &q, &o->layout, o->opened_ns) < 0)
        client_layout_expire(in); /* the next read fetches the layout from the leader */
    client_inode_ref(in);
    add_to_inode(in, f, &q, &o->layout, overtaken);
}

struct curvine_file *client_file_restore(struct curvine *cv, const struct resume_file *row)
{
    struct curvine_file *f = calloc(1, sizeof(*f));
    struct client_inode *in = f ? client_inode_get(cv, row->inode) : NULL;
    if (!in) {
        free(f);
        return NULL;
    }
    bool writes = (row->flags & O_ACCMODE) != O_RDONLY;
    client_writer_restore(in, f, row);
    f->cv = cv;
    f->inode = in;
    f->handle = row->handle;
    f->register_ns = row->handle ? 0 : clock_ns();
    f->flags = (int)row->flags;
    f->append_only = row->attr_flags & CURVINE_APPEND_ONLY;
    f->saves = (struct client_saves){.flags = row->attr_flags, .written = writes};
    f->ahead_job.run = client_ahead_job;
    f->gather_error = row->gather_error;
    f->writes_lost = row->writes_lost || (writes && row->dirty);
    f->finalization = (struct client_finalization){
        .wanted = writes, .changes = writes, .last_write = writes, .finished = f->writes_lost};
    f->locked = f->lock_lost = row->lock_lost;
    in->had_locks |= f->locked;
    list_push_back(&in->open_files, &f->link);
    return f;
}

bool client_file_only_grew(const struct curvine_file *f)
{
    const struct client_object *o = client_object_of(f);
    return o ? o->layout.overwrites == 1 : f->state.reported == 1 && !f->state.here;
}

bool client_file_needs_store(const struct curvine_file *f)
{
    if (client_object_of(f))
        return f->light->object.layout.base_bytes;
    struct client_inode *in = f->inode;
    pthread_rwlock_rdlock(&in->lock);
    const struct client_block *b = client_block_find(in, 0);
    bool from_store = in->layout.base_bytes && !in->layout.inline_data && !client_extent_find(in, 0);
    bool at_hand = b && b->open && b->version == in->layout.base_version && b->readable & 1;
    pthread_rwlock_unlock(&in->lock);
    return from_store && !at_hand;
}

/* ---- responses ---- */

static void set_size(struct client_call *call, const void *body, uint32_t n)
{
    struct curvine_request *q = call->request;
    struct client_inode *in = client_inode_find(call->cv, q->attr.inode);
    struct msg_setattr_response a;
    if (in && msg_setattr_response_decode(body, n, &a) == 0) {
        client_truncated(in, &q->attr, &a.layout);
        in->layout.index = max(in->layout.index, q->index);
        if (in->layout.noticed_ns >= call->sent_ns) /* a later change may have overtaken this response */
            client_layout_expire(in);
    }
}

int client_on_response(struct client_call *call, const void *body, uint32_t n)
{
    struct curvine_request *q = call->request;
    struct curvine *cv = call->cv;
    int r = 0;
    if (q->op == CURVINE_OPEN) {
        struct msg_open_response a;
        r = msg_open_response_decode(body, n, &a);
        if (r == 0)
            r = client_file_new(cv, q, &a.layout, call->sent_ns);
    } else if (q->op == CURVINE_CREATE) {
        struct msg_create_response a;
        r = msg_create_response_decode(body, n, &a);
        if (r == 0)
            r = client_file_new(cv, q, &a.layout, call->sent_ns);
    } else if (q->op == CURVINE_SETATTR && q->valid & CURVINE_SET_SIZE)
        set_size(call, body, n);
    if (r < 0 || !cv->content->inodes.count)
        return r;
    if (q->op == CURVINE_SETATTR)
        client_times_on_setattr(cv, q);
    client_attr_patch(cv, &q->attr, q->index);
    for (uint32_t i = 0; i < q->entry_count; i++)
        client_attr_patch(cv, (struct curvine_attr *)(uintptr_t)&q->entries[i].attr, q->index);
    return 0;
}

/* ---- handles that nobody waits for ---- */

void client_on_late_response(const struct rpc_frame *f, void *user)
{
    struct msg_open_response opened;
    struct msg_create_response made;
    if (f->header.aux)
        return;
    if (f->header.type == MSG_open_response && msg_open_response_decode(f->body, f->header.body_len, &opened) == 0 &&
        opened.handle)
        client_handle_back(user, opened.attr.inode, opened.handle);
    else if (f->header.type == MSG_create_response &&
             msg_create_response_decode(f->body, f->header.body_len, &made) == 0)
        client_handle_back(user, made.attr.inode, made.handle);
}

/* ---- any thread ------------------------------------------------------------------------------------------------- */

void client_file_copies(struct curvine_file *file, struct client_original original)
{
    file->original = original;
}

uint64_t curvine_file_inode(const struct curvine_file *file)
{
    return file->light ? file->light->object.attr.inode : file->inode->inode;
}

uint64_t curvine_file_size(const struct curvine_file *file)
{
    if (file->is_light)
        return file->light->object.attr.size;
    /* With CURVINE_ONE_STATE the size never falls below that at the open, so a truncation gives an error and not
     * EOF. */
    return max(client_size(file->inode), file->state.checked ? file->state.size : 0);
}
