/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that put, get, list and delete the cluster's small key-value records, such as settings and access keys
 * (wire/record.h). A change is compared with the newest version, committed or not. Reads show committed records only,
 * which is enough because no change is acknowledged before its commit.
 */
#include "base/bound.h"
#include "meta/op/meta_op.h"
#include "wire/operate.h"

#define PAGE_BYTES (128u << 10) /* a page of a list ends with the record that exceeds this size */

static int check_kind(const struct run *u, uint8_t kind)
{
    if (!is_root(&u->q->caller))
        return -EPERM;
    return kind && kind < RECORD_KINDS_MAX ? 0 : -EINVAL;
}

static struct text key_of_record(uint8_t bytes[META_KEY_MAX], uint8_t kind, struct text key)
{
    return key_of(bytes, meta_key_record(kind, key, bytes));
}

/* The newest version of a record. *changed gets its row in the overlay, or NULL. */
static struct rec_record newest_record(const struct meta *m, uint8_t kind, struct text key, const struct row **changed)
{
    struct rec_record now = {.revision = RECORD_ABSENT};
    struct meta_record_row row;
    uint8_t bytes[META_KEY_MAX];
    const struct text at = key_of_record(bytes, kind, key);
    const struct row *newest = row_table_find(&m->overlay, META_TABLE_record, at, row_hash(META_TABLE_record, at));
    if (!newest)
        meta_record_find(m, kind, key, &now);
    if (newest && !newest->deleted && meta_record_decode(row_value(newest), &row) == 0)
        now = (struct rec_record){.value = row.content, .revision = row.revision};
    *changed = newest;
    return now;
}

struct rec_record record_read(struct run *u, uint8_t kind, struct text key)
{
    const struct row *changed;
    struct rec_record now = newest_record(u->m, kind, key, &changed);
    if (changed)
        depend_on_batch(u, changed->batch);
    return now;
}

bool meta_record_newest(const struct meta *m, enum record_kind kind, struct text key, struct rec_record *ret)
{
    const struct row *changed;
    *ret = newest_record(m, kind, key, &changed);
    return ret->revision != RECORD_ABSENT;
}

int record_reserve(struct run *u, uint32_t count, uint64_t value_bytes)
{
    int r = buf_reserve(&u->q->data, META_RECORD_HEAD + value_bytes);
    return r ? r : put_reserve(u, count, (uint64_t)count * (META_KEY_MAX + META_RECORD_HEAD) + value_bytes);
}

void record_write(struct run *u, uint8_t kind, struct text key, struct text value)
{
    const struct meta_record_row row = {.revision = u->now_ns, .uid = u->q->message.head.uid, .content = value};
    uint8_t bytes[META_KEY_MAX];
    put_row(u, META_TABLE_record, key_of_record(bytes, kind, key),
            key_of(u->q->data.p, meta_record_encode(&row, u->q->data.p)));
}

void record_erase(struct run *u, uint8_t kind, struct text key)
{
    uint8_t bytes[META_KEY_MAX];
    put_no_row(u, META_TABLE_record, key_of_record(bytes, kind, key));
}

/* The record that a change is about. */
struct target {
    uint64_t revision; /* RECORD_ABSENT: the record does not exist */
    uint32_t value_bytes;
};

static int read_record(struct run *u, uint8_t kind, struct text key, uint64_t if_revision, struct target *t)
{
    int r = check_kind(u, kind);
    if (r < 0)
        return r;
    if (!key.n || key.n > RECORD_KEY_MAX)
        return -EINVAL;
    const struct rec_record now = record_read(u, kind, key);
    t->revision = now.revision;
    t->value_bytes = now.value.n;
    return if_revision == RECORD_ANY || if_revision == t->revision ? 0 : -CV_CONFLICT;
}

/*
 * Checks the limits on the number and size of records. Only committed records are counted exactly. So near a limit, a
 * put waits until the other changes are committed.
 */
static int check_limits(const struct run *u, const struct msg_record_put *msg, const struct target *t)
{
    const struct record_set *s = &u->m->records[msg->kind];
    uint64_t in_flight = u->m->overlay_rows_of[META_TABLE_record];
    bool too_many = t->revision == RECORD_ABSENT && s->count + in_flight >= bound(meta_records);
    bool too_large =
        msg->value.n > t->value_bytes &&
        s->value_bytes + in_flight * RECORD_VALUE_MAX + (msg->value.n - t->value_bytes) > bound(meta_record_bytes);
    if (!too_many && !too_large)
        return 0;
    return in_flight ? -CV_BUSY : -CV_TABLE_FULL;
}

int op_record_put(struct run *u)
{
    const struct msg_record_put *msg = &u->q->message.record_put;
    struct target t;
    int r = read_record(u, msg->kind, msg->key, msg->if_revision, &t);
    if (r < 0 || u->dry)
        return r;
    if (msg->value.n > RECORD_VALUE_MAX)
        return -E2BIG;
    r = check_limits(u, msg, &t);
    if (r == 0)
        r = record_reserve(u, 1, msg->value.n);
    if (r < 0)
        return r;
    record_write(u, msg->kind, msg->key, msg->value);
    put_op(u, REDO_record_put, 0, msg->kind, msg->value.n);
    u->q->response.record_put.revision = u->result.other = u->now_ns;
    return 0;
}

int op_record_delete(struct run *u)
{
    const struct msg_record_delete *msg = &u->q->message.record_delete;
    struct target t;
    int r = read_record(u, msg->kind, msg->key, msg->if_revision, &t);
    if (r < 0 || u->dry)
        return r;
    if (t.revision == RECORD_ABSENT)
        return -ENOENT;
    r = record_reserve(u, 1, 0);
    if (r < 0)
        return r;
    record_erase(u, msg->kind, msg->key);
    put_op(u, REDO_record_delete, 0, msg->kind, 0);
    return 0;
}

int op_record_get(struct run *u)
{
    const struct msg_record_get *msg = &u->q->message.record_get;
    struct rec_record *record = &u->q->response.record_get.record;
    int r = check_kind(u, msg->kind);
    if (r < 0)
        return r;
    if (!meta_record_find(u->m, msg->kind, msg->key, record))
        return -ENOENT;
    /* copy the value, since the response is encoded without the lock. */
    r = buf_append(&u->q->data, record->value.p, record->value.n);
    record->key = msg->key;
    record->value.p = (const char *)u->q->data.p;
    return r;
}

int op_record_list(struct run *u)
{
    const struct msg_record_list *msg = &u->q->message.record_list;
    struct msg_record_list_response *a = &u->q->response.record_list;
    struct rec_record record = {.key = msg->after};
    uint32_t count = 0;
    int r = check_kind(u, msg->kind);
    while (r == 0 && meta_record_next(u->m, msg->kind, record.key, &record)) {
        a->more = u->q->data.n >= PAGE_BYTES;
        if (a->more)
            break;
        r = rec_record_append(&u->q->data, &record);
        count++;
    }
    a->records = wire_list_of(&u->q->data, count);
    return r;
}
