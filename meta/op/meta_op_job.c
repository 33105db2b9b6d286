/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations on jobs. The master runs no job: it numbers them, lets only their owners change them, and forgets old
 * ones. Keys of the records: 'j' and the id for a job; 'p', the id and the number for a page. Numbers are big-endian.
 */
#include "base/bound.h"
#include "base/bytes.h"
#include "meta/format/meta_job.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"

#define PAGE_KEY_BYTES 13
#define LIST_BYTES     (128u << 10)
/* Each new job deletes up to this many ended ones: more than one, so that a history that is too large shrinks. */
#define FORGET_MAX 2

static struct text page_key(uint8_t key[PAGE_KEY_BYTES], uint64_t id, uint32_t page)
{
    key[0] = 'p';
    put_be64(key + 1, id);
    put_be32(key + JOB_KEY_BYTES, page);
    return key_of(key, PAGE_KEY_BYTES);
}

bool meta_job_next(const struct meta *m, uint64_t after, struct rec_job *ret)
{
    uint8_t key[PAGE_KEY_BYTES];
    for (struct rec_record r = {.key = job_key(key, after)};
         meta_record_next(m, RECORD_JOB, r.key, &r) && r.key.p[0] == 'j';)
        if (rec_job_decode(r.value.p, r.value.n, ret) == 0 && ret->id > after)
            return true;
    return false;
}

/* Read the newest version of a job, committed or not. */
static int read_job(struct run *u, uint64_t id, struct rec_job *ret)
{
    uint8_t key[PAGE_KEY_BYTES];
    const struct rec_record now = record_read(u, RECORD_JOB, job_key(key, id));
    return now.revision == RECORD_ABSENT ? -ENOENT : rec_job_decode(now.value.p, now.value.n, ret);
}

/* Returns the access key to record in the caller's jobs, so that workers run them with that key. 0: none. */
static uint64_t job_holder(const struct run *u)
{
    return u->q->rights.confined && holder_is_key(u->q->rights.holder) ? u->q->rights.holder : 0;
}

/* Has the caller's key an id map? Its jobs then keep the client's ids, since workers run them with that key. */
static bool is_mapped(const struct run *u)
{
    return u->q->rights.squash == SQUASH_UNMAPPED;
}

/* Does the job belong to the caller's access key? A revoked key may have had the same name, so the job must also be
 * newer than the key. */
static bool is_of_key(const struct run *u, const struct rec_job *job)
{
    char holder[HOLDER_TEXT_SIZE];
    struct rec_record record;
    struct rec_key key;
    return job->holder == job_holder(u) &&
           (!job->id ||
            !meta_record_newest(u->m, RECORD_KEY, text_of(auth_holder_text(job->holder, holder)), &record) ||
            rec_key_decode(record.value.p, record.value.n, &key) < 0 || job->id > key.after_job);
}

static bool is_owner(const struct run *u, const struct rec_job *job)
{
    if (u->q->rights.confined && (job->holder || job_holder(u)))
        return is_of_key(u, job);
    return is_root(&u->q->caller) || job->uid == u->q->caller.uid;
}

/* Remove the pages of a job that are below `end`, or only count them. */
static uint32_t drop_pages(struct run *u, uint64_t id, uint32_t end, bool only_count)
{
    uint8_t key[PAGE_KEY_BYTES];
    const struct text last = page_key(key, id, end);
    uint32_t count = 0;
    for (struct rec_record r = {.key = {last.p, JOB_KEY_BYTES}};
         meta_record_next(u->m, RECORD_JOB, r.key, &r) && text_compare(r.key, last) < 0; count++)
        if (!only_count)
            record_erase(u, RECORD_JOB, r.key);
    return count;
}

/* The job that a job_put writes, and the ended jobs that it deletes. */
struct change {
    struct rec_job job;
    uint64_t forget[FORGET_MAX];
    unsigned forget_count;
};

/* Give a new job the next id, and choose ended jobs to delete. The newest job always stays, so no id is reused. */
static int check_new(struct run *u, struct change *c)
{
    const struct record_set *set = &u->m->records[RECORD_JOB];
    const bool crowded = set->value_bytes > bound(meta_record_bytes) / 4 || set->count > bound(meta_records) / 2;
    uint64_t ended = 0, open = 0, own = 0, last = 0;
    struct rec_job newest;
    for (struct rec_job j; meta_job_next(u->m, last, &j); last = j.id) {
        ended += job_has_ended(&j);
        open += !job_has_ended(&j);
        own += !job_has_ended(&j) && is_owner(u, &j);
    }
    for (c->job.id = last + 1; read_job(u, c->job.id, &newest) != -ENOENT; c->job.id++, own++)
        open++;
    for (struct rec_job j = {};
         c->forget_count < FORGET_MAX && (crowded || ended >= bound(meta_jobs_ended)) && meta_job_next(u->m, j.id, &j);)
        if (job_has_ended(&j) && read_job(u, j.id, &newest) == 0 && job_has_ended(&newest)) {
            c->forget[c->forget_count++] = j.id;
            ended--;
        }
    if (c->job.gid != u->q->caller.gid && !is_root(&u->q->caller) && !is_mapped(u))
        return -EPERM;
    /* Count the caller's open jobs twice if it is confined to a subtree, so that it gets at most half of the free
     * places. */
    return open + (u->q->rights.confined ? own : 0) < subtree_share(u, bound(meta_jobs_open)) ? 0 : -CV_TABLE_FULL;
}

static int check_next(struct run *u, struct rec_job *job)
{
    struct rec_job before;
    int r = read_job(u, job->id, &before);
    if (r < 0)
        return r;
    if (job->uid != before.uid || job->gid != before.gid || !is_owner(u, &before))
        return -EPERM;
    job->holder = before.holder;
    return job->version == before.version + 1 ? 0 : -CV_CONFLICT;
}

/* Checks a new or changed job. The limit on records refuses only a job's pages, because jobs have their own limits, and
 * a job must always be able to end. */
static int check_job_put(struct run *u, const struct msg_job_put *msg, struct change *c)
{
    const struct record_set *set = &u->m->records[RECORD_JOB];
    if (!is_owner(u, &c->job) || (c->job.flags & JOB_STORES && (!is_root(&u->q->caller) || u->q->rights.confined)))
        return -EPERM;
    if (wire_size(rec_job_desc(), &c->job) > RECORD_VALUE_MAX || msg->content.n > JOB_PAGE_BYTES ||
        msg->page == UINT32_MAX)
        return -E2BIG;
    int r = c->job.id ? check_next(u, &c->job) : check_new(u, c);
    const bool full = set->value_bytes + msg->content.n > subtree_share(u, bound(meta_record_bytes)) ||
                      set->count >= subtree_share(u, bound(meta_records));
    return r == 0 && msg->content.n && full && !c->forget_count ? -CV_TABLE_FULL : r;
}

/* Removes the records of old jobs, or only counts them. A finished job loses its specification, which holds the
 * credentials of its buckets. */
static uint32_t drop_old(struct run *u, const struct change *c, bool only_count)
{
    uint8_t key[PAGE_KEY_BYTES];
    uint32_t rows = c->job.state == JOB_DONE ? drop_pages(u, c->job.id, JOB_PAGE_NOTES, only_count) : 0;
    for (unsigned i = 0; i < c->forget_count; i++) {
        rows += 1 + drop_pages(u, c->forget[i], UINT32_MAX, only_count);
        if (!only_count)
            record_erase(u, RECORD_JOB, job_key(key, c->forget[i]));
    }
    return rows;
}

int op_job_put(struct run *u)
{
    const struct msg_job_put *msg = &u->q->message.job_put;
    struct buf value cleanup(buf_fini) = {};
    struct change c = {.job = msg->job};
    uint8_t key[PAGE_KEY_BYTES];
    struct meta_caller user = {.uid = c.job.uid, .gid = c.job.gid};
    if (u->dry)
        return 0;
    if (!is_mapped(u))
        meta_caller_squash(&user, &u->q->rights);
    c.job.uid = user.uid;
    c.job.gid = user.gid;
    c.job.holder = job_holder(u);
    int r = check_job_put(u, msg, &c);
    r = r ? r : rec_job_encode(&c.job, &value);
    r = r ? r : record_reserve(u, 2 + drop_old(u, &c, true), value.n + msg->content.n);
    if (r < 0)
        return r;
    drop_old(u, &c, false);
    record_write(u, RECORD_JOB, job_key(key, c.job.id), key_of(value.p, value.n));
    if (msg->content.n)
        record_write(u, RECORD_JOB, page_key(key, c.job.id, msg->page), msg->content);
    put_op(u, REDO_record_put, 0, RECORD_JOB, value.n + msg->content.n);
    u->q->response.job_put.id = u->result.other = c.job.id;
    return 0;
}

int op_job_list(struct run *u)
{
    const struct msg_job_list *msg = &u->q->message.job_list;
    struct msg_job_list_response *a = &u->q->response.job_list;
    uint32_t count = 0;
    int r = 0;
    for (struct rec_job j = {.id = msg->after}; r == 0 && meta_job_next(u->m, j.id, &j);) {
        a->more = u->q->data.n >= LIST_BYTES || (msg->max && count == msg->max);
        if (a->more)
            break;
        if ((msg->active && !job_needs_driver(&j)) || (u->q->rights.subtree && !is_of_key(u, &j)))
            continue;
        if (msg->active || !is_owner(u, &j)) { /* omit the details, which hold names of files */
            j.cursor_name = j.reason = (struct text){};
            j.uploads = (struct wire_list){};
        }
        r = rec_job_append(&u->q->data, &j);
        count++;
    }
    a->jobs = wire_list_of(&u->q->data, count);
    return r;
}

int op_job_page(struct run *u)
{
    const struct msg_job_page *msg = &u->q->message.job_page;
    uint8_t key[PAGE_KEY_BYTES];
    struct rec_record page;
    struct rec_job job;
    if (!meta_job_next(u->m, msg->id - 1, &job) || job.id != msg->id)
        return -ENOENT;
    if (!is_owner(u, &job))
        return -EPERM;
    if (!meta_record_find(u->m, RECORD_JOB, page_key(key, msg->id, msg->page), &page))
        return -ENOENT;
    /* Copy the page, since the response is encoded without the lock. */
    int r = buf_append(&u->q->data, page.value.p, page.value.n);
    u->q->response.job_page.content = key_of(u->q->data.p, u->q->data.n);
    return r;
}
