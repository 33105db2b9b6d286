/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes requests, fetches their missing rows from the database, caches those rows, and encodes the responses. No
 * operation runs here. */
#include <dirent.h>
#include <fcntl.h>

#include "meta/meta_core.h"

void meta_request_init(struct meta_request *q)
{
    memset(q, 0, sizeof(*q));
}

void meta_request_reset(struct meta_request *q)
{
    const struct meta_request old = *q;
    memset(q, 0, sizeof(*q));
    q->needs = old.needs;
    q->need_capacity = old.need_capacity;
    q->store = (struct buf){old.store.p, 0, old.store.capacity};
    q->data = (struct buf){old.data.p, 0, old.data.capacity};
    q->requested = (struct buf){old.requested.p, 0, old.requested.capacity};
    q->catalog_uses = (struct buf){old.catalog_uses.p, 0, old.catalog_uses.capacity};
    q->barrier.called = (struct buf){old.barrier.called.p, 0, old.barrier.called.capacity};
    q->texts = old.texts;
}

void meta_request_fini(struct meta_request *q)
{
    free(q->needs);
    free(q->texts);
    buf_fini(&q->store);
    buf_fini(&q->data);
    buf_fini(&q->requested);
    buf_fini(&q->catalog_uses);
    buf_fini(&q->barrier.called);
    memset(q, 0, sizeof(*q));
}

/* May a network thread serve this open? meta_read() passes it on to the apply thread if the file needs a handle after
 * all. */
static bool may_open_without_handle(const struct msg_open *m)
{
    return m->single && !m->head.sequence && !(m->flags & (O_ACCMODE | O_TRUNC));
}

int meta_request_decode(struct meta_request *q, uint16_t type, const void *body, size_t n)
{
    const struct meta_op *op = meta_op_find(type);
    if (!op)
        return -CV_UNKNOWN_MESSAGE;
    int r = wire_decode(message_desc(type), body, n, &q->message);
    if (r < 0)
        return r;
    q->op = op;
    q->type = type;
    q->op_class = type == MSG_open && may_open_without_handle(&q->message.open) ? META_READ : op->op_class;
    if (!op->has_head)
        return 0;
    const struct rec_op_head *h = &q->message.head;
    if (h->groups.n % 4)
        return -CV_BAD_MESSAGE;
    /* A client's HELLO names no version. But only a head from before 0.7 lacks the field `program`, which may be empty.
     * Those clients know this error, and their text for it says "upgrade this program". */
    if (!h->program.p)
        return -CV_FORMAT_TOO_NEW;
    q->caller = (struct meta_caller){
        .session = h->session,
        .uid = h->uid,
        .gid = h->gid,
        .groups = (const uint8_t *)h->groups.p,
        .group_count = h->groups.n / 4,
        .pid = h->pid,
        .program = h->program,
    };
    return 0;
}

void meta_request_inner(struct meta_request *q, enum meta_inner what, uint64_t arg)
{
    q->op = meta_op_inner(what);
    q->type = 0;
    q->op_class = META_APPLIER;
    q->arg = arg;
}

bool meta_request_is_purge(const struct meta_request *q)
{
    return q->op == meta_op_inner(META_OP_purge);
}

void meta_request_worker(struct meta_request *q, const struct meta_worker_row *row)
{
    meta_request_inner(q, META_OP_worker, row->worker);
    q->worker = row;
}

void meta_request_import(struct meta_request *q, struct meta_import *what)
{
    meta_request_inner(q, META_OP_import, what->directory);
    q->import = what;
}

void meta_request_sweep(struct meta_request *q, struct meta_import *what)
{
    meta_request_inner(q, META_OP_sweep, what->directory);
    q->import = what;
}

void meta_unlisted_requested(struct meta_request *q)
{
    uint64_t hash = hash_bytes(q->unlisted.question, q->unlisted.name.p, q->unlisted.name.n);
    buf_append(&q->requested, &hash, sizeof(hash)); /* without memory, the store is just queried again */
}

int meta_response_encode(const struct meta_request *q, struct buf *b)
{
    bool has_body = q->error == 0 || (q->error == -ENOENT && q->type == MSG_lookup);
    const struct wire_desc *d = q->type && has_body ? message_desc(q->type + 0x8000) : NULL;
    return d ? wire_encode(d, &q->response, b) : 0;
}

/* --- fetching ---------------------------------------------------------------------------------------------------- */

static int fetch_row(const struct meta_base *base, struct meta_request *q, struct meta_need *n, bool memory)
{
    uint8_t key[META_KEY_MAX + 1]; /* a copy of the key, since q->store may move while the value is appended to it */
    memcpy(key, q->store.p + n->key_at, n->key_n);
    size_t before = q->store.n;
    int r = base->get(base->context, meta_table_family(n->table), key_of(key, n->key_n), memory, &q->store);
    if (r < 0 && r != -ENOENT) {
        q->store.n = before;
        return r;
    }
    n->absent = r == -ENOENT;
    n->value_at = (uint32_t)before;
    n->value_n = (uint32_t)(q->store.n - before);
    n->done = true;
    return 0;
}

struct fetch_page {
    struct meta_request *q;
    struct meta_need *need;
    int error;
};

static bool fetch_page_row(void *arg, struct text key, struct text value)
{
    struct fetch_page *p = arg;
    struct buf *store = &p->q->store;
    uint8_t head[6];
    if (p->need->rows == p->need->limit) {
        p->need->end = false; /* more rows follow this page */
        return false;
    }
    if (p->need->keys_only)
        value.n = 0;
    if (key.n > META_KEY_MAX || value.n > META_VALUE_MAX)
        p->error = -CV_BAD_FORMAT;
    put_le16(head, (uint16_t)key.n);
    put_le32(head + 2, value.n);
    if (!p->error)
        p->error = buf_reserve(store, sizeof(head) + key.n + value.n);
    if (p->error)
        return false;
    buf_append(store, head, sizeof(head));
    buf_append(store, key.p, key.n);
    buf_append(store, value.p, value.n);
    p->need->rows++;
    return true;
}

static int fetch_scan(const struct meta_base *base, struct meta_request *q, struct meta_need *n, bool memory)
{
    uint8_t from[META_KEY_MAX + 1];
    if (n->key_n) /* a scan of a whole table has no key, and q->store may still be NULL */
        memcpy(from, q->store.p + n->key_at, n->key_n);
    size_t before = q->store.n;
    struct fetch_page page = {q, n, 0};
    n->rows = 0;
    n->end = true;
    n->value_at = (uint32_t)before;
    int r = base->scan(base->context, meta_table_family(n->table), key_of(from, n->prefix_n), key_of(from, n->key_n),
                       memory, fetch_page_row, &page);
    if (r == 0)
        r = page.error;
    if (r < 0) {
        q->store.n = before;
        return r;
    }
    n->done = true;
    return 0;
}

/* At least this many missing inodes with nearby ids are fetched by one scan. Files that were made together have nearby
 * ids, and the next row of a scan costs a tenth of a lookup. */
#define CLUSTER_NEEDS_MIN 8
#define CLUSTER_GAP_MAX   8

struct wanted_inode {
    uint64_t id;
    struct meta_need *need;
};

/* Wanted inodes with nearby ids, sorted, which one scan fetches. `at` moves from the first to `end`. */
struct cluster {
    struct meta_request *q;
    const struct wanted_inode *at, *end;
    int error;
};

static int compare_wanted(const void *first, const void *second)
{
    const struct wanted_inode *a = first, *b = second;
    return (a->id > b->id) - (a->id < b->id);
}

/*
 * Takes one row of the scan, if it is a wanted inode. An inode that the scan does not find is fetched separately later.
 */
static bool cluster_row(void *arg, struct text key, struct text value)
{
    struct cluster *c = arg;
    const uint64_t id = key.n == sizeof(id) ? get_be64(key.p) : 0;
    while (c->at < c->end && c->at->id < id)
        c->at++;
    if (c->at < c->end && c->at->id == id) {
        struct meta_need *n = c->at++->need;
        n->value_at = (uint32_t)c->q->store.n;
        n->value_n = value.n;
        c->error = buf_append(&c->q->store, value.p, value.n);
        n->done = !c->error;
    }
    return c->at < c->end && !c->error;
}

/*
 * May one scan fetch both inodes? Their ids may differ only in the last byte. A scan ends only with its prefix, so with
 * a shorter prefix it might pass millions of deleted inodes.
 */
static bool is_near(uint64_t id, uint64_t next)
{
    return next - id <= CLUSTER_GAP_MAX && next >> 8 == id >> 8;
}

static int fetch_cluster(const struct meta_base *base, struct cluster *c, bool memory)
{
    uint8_t from[META_KEY_MAX];
    const uint32_t n = meta_key_inode(c->at->id, from);
    int r = base->scan(base->context, META_FAMILY_inode, key_of(from, n - 1), key_of(from, n), memory, cluster_row, c);
    return r ? r : c->error;
}

static int fetch_clusters(const struct meta_base *base, struct meta_request *q, bool memory)
{
    uint32_t count = 0;
    int r = 0;
    struct wanted_inode *all cleanup(freep) = malloc(q->need_count * sizeof(*all));
    if (!all)
        return -ENOMEM;
    for (struct meta_need *n = q->needs; n < q->needs + q->need_count; n++)
        if (!n->done && !n->scan && n->table == META_TABLE_inode)
            all[count++] = (struct wanted_inode){get_be64(q->store.p + n->key_at), n};
    qsort(all, count, sizeof(*all), compare_wanted);
    for (uint32_t first = 0, end = 1; r == 0 && first < count; first = end++) {
        while (end < count && is_near(all[end - 1].id, all[end].id))
            end++;
        if (end - first >= CLUSTER_NEEDS_MIN)
            r = fetch_cluster(base, &(struct cluster){q, all + first, all + end, 0}, memory);
    }
    return r;
}

/*
 * Requests the inode that a fetched name leads to. A lookup needs the inode after the name. If the name needed the
 * disk, so will the inode, so one fetch gets both.
 */
static void need_inode_of(struct meta_request *q, const struct meta_need *n)
{
    uint8_t key[META_KEY_MAX];
    struct meta_dentry d;
    if ((q->type == MSG_lookup || q->type == MSG_walk) && n->table == META_TABLE_dentry && !n->scan && !n->absent &&
        meta_dentry_decode(key_of(q->store.p + n->value_at, n->value_n), &d) == 0)
        (void)need_row(&(struct run){.q = q}, META_TABLE_inode, key_of(key, meta_key_inode(d.child, key)));
}

int meta_fetch(const struct meta_base *base, struct meta_request *q, bool memory)
{
    int missing = q->need_count >= CLUSTER_NEEDS_MIN ? fetch_clusters(base, q, memory) : 0;
    if (missing < 0)
        return missing;
    for (uint32_t i = 0; i < q->need_count; i++) {
        struct meta_need *n = &q->needs[i];
        if (n->done)
            continue;
        int r = n->scan ? fetch_scan(base, q, n, memory) : fetch_row(base, q, n, memory);
        if (r == -CV_NOT_PREPARED && memory)
            missing = r;
        else if (r < 0)
            return r;
        else if (!memory)
            need_inode_of(q, n);
    }
    return missing;
}

/* --- installing fetched rows in the tree ------------------------------------------------------------------------- */

static void install_inode(struct meta *m, struct text key, const struct meta_need *n, struct text value)
{
    struct meta_inode i;
    uint64_t id = get_be64(key.p);
    if (id >= META_ID_LIMIT || tree_node(&m->tree, id) ||
        layers_find(m, META_TABLE_inode, key, row_hash(META_TABLE_inode, key)))
        return;
    if (n->absent)
        tree_put_node(&m->tree, id, false, (struct text){NULL, 0}, 0);
    else if (meta_inode_decode(id, value, &i) == 0)
        tree_put_node(&m->tree, id, S_ISDIR(i.mode), value, 0);
}

static void install_name(struct meta *m, struct text key, const struct meta_need *n, struct text value)
{
    struct meta_dentry d = {};
    uint64_t parent = get_be64(key.p);
    struct text name = {key.p + 8, key.n - 8};
    uint32_t hash = row_hash(META_TABLE_dentry, key);
    if (tree_name(&m->tree, parent, name, hash) || layers_find(m, META_TABLE_dentry, key, hash))
        return;
    if (!n->absent && meta_dentry_decode(value, &d) < 0)
        return;
    tree_put_name(&m->tree, parent, name, hash, d.child, d.type);
}

/* Caches all names of a directory, merged from the fetched rows and the changed rows in memory, and marks the directory
 * as complete. If a name does not fit or is evicted, the cache clears that mark. */
static void install_directory(struct meta *m, struct meta_request *q, uint64_t id)
{
    const struct node *d = tree_node(&m->tree, id);
    if (!d || d->object.kind != TREE_DIRECTORY || d->flags & (NODE_COMPLETE | NODE_ABSENT))
        return;
    struct run u = {.m = m, .q = q, .dry = true};
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry e;
    int r = scan_init(&s, &u, META_TABLE_dentry, key_of(key, meta_key_dentry(id, (struct text){}, key)), 8, 0, false);
    tree_set_complete(&m->tree, id, true);
    while (r == 0 && (r = scan_next(&s, &k, &value)) == 0) {
        struct text name = {k.p + 8, k.n - 8};
        uint32_t hash = row_hash(META_TABLE_dentry, k);
        r = meta_dentry_decode(value, &e);
        if (r == 0 && !tree_name(&m->tree, id, name, hash))
            tree_put_name(&m->tree, id, name, hash, e.child, e.type);
    }
    if (r != -ENODATA)
        tree_set_complete(&m->tree, id, false);
    scan_fini(&s);
}

void meta_install(struct meta *m, struct meta_request *q)
{
    /* Cache nothing for these requests: they read each row once, and must not evict rows in use. */
    if (q->type == MSG_fsck_scan || q->type == MSG_remove_below || q->type == MSG_forget_scan ||
        q->type == MSG_replica_list)
        return;
    need_check(m, q);
    for (int pass = 0; pass < 3; pass++) /* install directories before their names */
        for (uint32_t i = 0; i < q->need_count; i++) {
            const struct meta_need *n = &q->needs[i];
            struct text key = key_of(q->store.p + n->key_at, n->key_n);
            struct text value = key_of(q->store.p + n->value_at, n->value_n);
            if (!n->done)
                continue;
            if (pass == 0 && !n->scan && n->table == META_TABLE_inode)
                install_inode(m, key, n, value);
            if (pass == 1 && !n->scan && n->table == META_TABLE_dentry)
                install_name(m, key, n, value);
            if (pass == 2 && n->scan && n->table == META_TABLE_dentry && n->key_n == 8 && n->end &&
                n->rows <= m->options.whole_dir_names)
                install_directory(m, q, get_be64(key.p));
        }
}
