/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records removals and renames for the history, and finds their paths. The applier notes each removal in a ring, with
 * the inode of its directory. The history's thread finds the path later. If that directory has been removed or moved
 * meanwhile, a later note has its old place.
 *
 * A removed directory absorbs the notes of the names that the same caller has just removed in it, so an rm -r leaves
 * few notes. When the ring is half full, further names of one directory are only counted.
 *
 * A page of the history follows its removals in the log, so it never reports one that was undone.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "master/core/master_path.h"
#include "master/history/history_internal.h"
#include "meta/meta_path.h"

/* The recent notes that a removal may be merged with; several, since the removals of different clients alternate. */
#define NOTES_SEARCHED 8
#define SEARCH_REST    20             /* a search on the disk is followed by a pause this many times as long */
#define SEARCH_NS      (4 * NS_PER_S) /* the most pause time that searches may accumulate */

struct note_text {
    uint8_t n;
    char p[META_NAME_MAX];
};

struct removal_note {
    enum meta_removal_kind kind;
    uint32_t uid, pid;
    uint64_t session, holder, date_ns, led_since_ns;
    uint64_t parent, new_parent, directory;
    uint64_t count;
    char host[64], program[32];
    struct note_text name, new_name; /* an empty name stands for several names in the parent */
};

static struct removal_note *note_at(const struct history_notes *n, uint64_t at)
{
    return &n->ring[at % bound(history_notes)];
}

static uint16_t *children_of(struct history_notes *n, uint64_t directory)
{
    return &n->children[hash_u64(directory) % NOTE_BUCKETS];
}

static void count_child(struct history_notes *n, const struct removal_note *note, int by)
{
    *children_of(n, note->parent) += by;
    if (note->new_parent)
        *children_of(n, note->new_parent) += by;
}

/* ---- on the applier ---- */

static bool is_needed(struct history_notes *n, uint64_t directory)
{
    return directory && *children_of(n, directory);
}

/* Returns whether this recorded removal may be merged with another by this caller in this directory. */
static bool may_count(struct master_history *h, const struct removal_note *note, const struct meta_caller *caller,
                      uint64_t parent)
{
    return note->kind == META_REMOVED && note->parent == parent && note->session == caller->session &&
           note->uid == caller->uid && note->led_since_ns == h->core->led_since_ns &&
           !is_needed(&h->notes, note->directory);
}

static uint64_t take_over(struct master_history *h, const struct meta_caller *caller, uint64_t directory)
{
    struct history_notes *n = &h->notes;
    uint64_t count = 0;
    while (n->end > n->first && may_count(h, note_at(n, n->end - 1), caller, directory)) {
        count += note_at(n, --n->end)->count;
        count_child(n, note_at(n, n->end), -1);
    }
    return count;
}

static bool count_only(struct master_history *h, const struct meta_caller *caller, const struct meta_removal *r,
                       uint64_t count)
{
    struct history_notes *n = &h->notes;
    if (n->end - n->first < bound(history_notes) / 2 || r->kind != META_REMOVED || is_needed(n, r->directory))
        return false;
    for (uint64_t at = n->end; at > n->first && at + NOTES_SEARCHED > n->end; at--) {
        struct removal_note *note = note_at(n, at - 1);
        if (!may_count(h, note, caller, r->parent))
            continue;
        note->count += count;
        note->directory = note->name.n = 0;
        note->pid = note->pid == caller->pid ? note->pid : 0;
        if (caller->program.n && !text_equal(caller->program, text_of(note->program)))
            note->program[0] = '\0';
        return true;
    }
    return false;
}

static void copy_name(struct note_text *to, struct text name)
{
    to->n = (uint8_t)min(name.n, (uint32_t)sizeof(to->p));
    if (to->n)
        memcpy(to->p, name.p, to->n);
}

static void copy_text(char *to, size_t size, struct text text)
{
    const size_t n = min((size_t)text.n, size - 1);
    if (n)
        memcpy(to, text.p, n);
    to[n] = '\0';
}

static void on_removal(void *arg, const struct meta_request *q, const struct meta_removal *r)
{
    struct master_history *h = arg;
    struct history_notes *n = &h->notes;
    struct meta_session_row session = {};
    if (!h->options->history_ms)
        return;
    const uint64_t count = 1 + (r->kind == META_REMOVED && r->directory ? take_over(h, &q->caller, r->directory) : 0);
    if (count_only(h, &q->caller, r, count))
        return;
    if (n->end - n->first == bound(history_notes)) {
        n->lost += count;
        return;
    }
    struct removal_note *note = note_at(n, n->end++);
    meta_session_find(h->core->meta, q->caller.session, &session);
    note->kind = r->kind;
    note->uid = q->caller.uid;
    note->pid = q->caller.pid ?: session.pid;
    note->session = q->caller.session;
    note->holder = q->rights.holder;
    note->date_ns = r->date_ns;
    note->led_since_ns = h->core->led_since_ns;
    note->parent = r->parent;
    note->new_parent = r->new_parent;
    note->directory = r->directory;
    note->count = count;
    copy_text(note->host, sizeof(note->host), session.host);
    copy_text(note->program, sizeof(note->program),
              session.mount_point.n && note->pid != session.pid ? q->caller.program : session.program);
    copy_name(&note->name, r->name);
    copy_name(&note->new_name, r->new_name);
    count_child(n, note, 1);
    if (n->end - n->first == bound(history_notes) / 4 * 3)
        thread_wake(&h->thread);
}

int history_notes_init(struct master_history *h)
{
    h->notes.ring = calloc(bound(history_notes), sizeof(*h->notes.ring));
    if (!h->notes.ring)
        return -ENOMEM;
    meta_on_removal(h->core->meta, on_removal, h);
    return 0;
}

/* ---- paths ---- */

/* A path, which is built from its end. */
struct path {
    uint64_t inode;    /* the inode whose path this is; 0: none yet */
    uint64_t unknown;  /* the lowest inode whose name was not found; 0: none */
    uint32_t n, known; /* the path's length; the length of its part below `unknown` */
    char bytes[HISTORY_PATH_SIZE];
};

static bool prepend(struct path *p, struct text name)
{
    if (p->n + name.n >= sizeof(p->bytes))
        return false;
    p->n += name.n + 1;
    char *at = p->bytes + sizeof(p->bytes) - p->n;
    *at = '/';
    memcpy(at + 1, name.p, name.n);
    return true;
}

/* Finds an inode's name as it was before the pending removals and renames. Returns its parent, or 0. [R] */
static uint64_t find_name(struct master_history *h, uint64_t inode, struct text *ret)
{
    struct meta_inode i;
    for (uint64_t at = h->notes.first; at < h->notes.end; at++) {
        const struct removal_note *note = note_at(&h->notes, at);
        if (note->directory == inode && note->led_since_ns == h->led_since_ns) {
            *ret = (struct text){note->name.p, note->name.n};
            return note->parent;
        }
    }
    if (!meta_path_inode(h->core->meta, inode, &i))
        return 0;
    *ret = meta_path_name(h->core->meta, &i, &h->names_budget);
    return i.parent;
}

/* Builds as much of an inode's path as memory has. [R] */
static void find_in_memory(struct master_history *h, uint64_t inode, struct path *p)
{
    char unknown[32];
    if (p->inode == inode)
        return;
    p->inode = inode;
    p->unknown = p->n = 0;
    for (uint64_t parent; inode && inode != META_ROOT; inode = parent) {
        struct text name = {};
        parent = find_name(h, inode, &name);
        if (!name.n && !p->unknown) {
            p->unknown = inode;
            p->known = p->n;
        }
        if (!name.n)
            snprintf(unknown, sizeof(unknown), UNKNOWN_NAME "%" PRIu64 ">", inode);
        if (!prepend(p, name.n ? name : text_of(unknown)))
            break;
    }
}

static void find_on_disk(struct master_history *h, struct path *p)
{
    char above[MASTER_PATH_SIZE];
    const uint64_t began_ns = clock_ns(), inode = p->unknown;
    p->unknown = 0;
    if (!inode || h->search_rested_ns > began_ns + SEARCH_NS)
        return;
    if (master_path_find(h->core, &h->request, inode, &h->thread.stopping, above) == 0) {
        p->n = p->known;
        prepend(p, text_of(above + 1));
    }
    h->search_rested_ns = max(h->search_rested_ns, began_ns) + SEARCH_REST * (clock_ns() - began_ns);
}

/* Completes the path, and appends name unless that is empty. */
static struct text finish_path(struct master_history *h, struct path *p, struct text name, struct buf *out)
{
    find_on_disk(h, p);
    while (name.n && name.p[0] == '/')
        name = (struct text){name.p + 1, name.n - 1};
    out->n = 0;
    int r = buf_printf(out, "%.*s%s%.*s", (int)p->n, p->bytes + sizeof(p->bytes) - p->n, name.n || !p->n ? "/" : "",
                       (int)name.n, name.n ? name.p : "");
    return r < 0 ? TEXT("/") : (struct text){(const char *)out->p, (uint32_t)out->n};
}

/* ---- entries ---- */

static const char *op_of(const struct removal_note *note)
{
    if (note->kind == META_REMOVED)
        return note->name.n ? REMOVAL_REMOVE : REMOVAL_SEVERAL;
    return note->kind == META_RENAMED ? REMOVAL_RENAME : REMOVAL_REPLACE;
}

/* Finds the name of the access key that `holder` identifies. If that key was revoked at once and so has no record,
 * `out` gets only its id. [R] */
static void find_key(const struct meta *m, uint64_t holder, char *out, size_t size)
{
    struct rec_record record;
    struct rec_key key;
    out[0] = '\0';
    if (holder_is_key(holder) && meta_record_find(m, RECORD_KEY, text_of(auth_holder_text(holder, out)), &record) &&
        rec_key_decode(record.value.p, record.value.n, &key) == 0)
        copy_text(out, size, key.name);
}

/* The paths and buffers that are reused while notes become history entries. */
struct note_buffers {
    struct path from, to;
    struct buf path, new_path;
};

/* Turns the oldest recorded removal or rename into a history entry. Returns false if there is none. */
static bool take_one(struct master_history *h, struct note_buffers *t)
{
    struct history_notes *n = &h->notes;
    char key[128];
    master_core_read_lock(h->core);
    if (n->first == n->end) {
        master_core_unlock(h->core);
        return false;
    }
    const struct removal_note note = *note_at(n, n->first);
    /* Skip the removals of an earlier leadership, which may have been undone. */
    const bool counts = note.kind != META_IMPLIED && note.led_since_ns == h->led_since_ns;
    if (counts) {
        find_in_memory(h, note.parent, &t->from);
        find_in_memory(h, note.new_parent, &t->to);
        find_key(h->core->meta, note.holder, key, sizeof(key));
    }
    n->first++;
    count_child(n, &note, -1);
    master_core_unlock(h->core);
    if (!counts)
        return true;
    struct rec_history_entry e = {.wall_ns = note.date_ns,
                                  .host = text_of(note.host),
                                  .pid = note.pid,
                                  .op = text_of(op_of(&note)),
                                  .program = text_of(note.program),
                                  .user = note.uid + 1ull,
                                  .key = text_of(key),
                                  .path = finish_path(h, &t->from, (struct text){note.name.p, note.name.n}, &t->path),
                                  .count = note.count};
    if (note.new_parent)
        e.new_path = finish_path(h, &t->to, (struct text){note.new_name.p, note.new_name.n}, &t->new_path);
    history_add(h, HISTORY_REMOVALS, &e);
    return true;
}

void history_notes_take(struct master_history *h)
{
    struct note_buffers t = {};
    for (uint64_t i = 0; i < bound(history_notes) && take_one(h, &t); i++)
        ;
    buf_fini(&t.path);
    buf_fini(&t.new_path);
    master_core_read_lock(h->core);
    const struct rec_history_entry lost = {.wall_ns = master_clock_wall_ns(&h->core->clock),
                                           .op = TEXT(REMOVAL_SEVERAL),
                                           .path = TEXT("/"),
                                           .count = h->notes.lost};
    h->notes.lost = 0;
    master_core_unlock(h->core);
    if (lost.count)
        history_add(h, HISTORY_REMOVALS, &lost);
}

struct worker_search {
    uint64_t id;
    char address[META_NAME_MAX + 1];
};

static bool visit_worker(void *arg, const struct meta_worker_row *row)
{
    struct worker_search *s = arg;
    if (row->worker == s->id)
        copy_text(s->address, sizeof(s->address), row->address);
    return row->worker != s->id;
}

void history_add_slow(struct master_history *h, struct rec_history_entry e)
{
    const struct meta *m = h->core->meta;
    struct buf text cleanup(buf_fini) = {};
    struct worker_search worker = {e.worker_id};
    struct meta_attachment_row attachment;
    struct meta_inode i;
    struct path path = {};
    char store[512] = "";
    master_core_read_lock(h->core);
    find_in_memory(h, e.inode, &path);
    if (e.worker_id)
        meta_workers(m, visit_worker, &worker);
    master_core_unlock(h->core);
    e.path = e.inode ? finish_path(h, &path, e.path, &text) : TEXT("");
    master_core_read_lock(h->core);
    if (e.queried_store && meta_path_inode(m, e.inode, &i) && meta_attachment_find(m, i.attachment, &attachment))
        copy_text(store, sizeof(store), attachment.uri);
    master_core_unlock(h->core);
    e.worker = text_of(worker.address);
    e.store = text_of(store);
    history_add(h, HISTORY_SLOW, &e);
}
