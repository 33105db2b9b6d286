/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the records, specs and notes of jobs at the leader (job_record.h). */
#include "job/job_record.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"

#define REQUEST_MS 10000

void job_record_fini(struct job_record *r)
{
    buf_fini(&r->body);
    *r = (struct job_record){};
}

int job_record_set(struct job_record *r, const struct rec_job *job)
{
    struct buf body = {};
    int e = rec_job_encode(job, &body);
    if (e < 0)
        return e;
    buf_fini(&r->body);
    r->body = body;
    return rec_job_decode(body.p, body.n, &r->job);
}

static int list_jobs(struct curvine *cv, uint64_t after, uint32_t max, struct buf *body,
                     struct msg_job_list_response *ret)
{
    struct msg_job_list m = {.head = client_thread_head(), .after = after, .max = max};
    int r = client_query(cv, MSG_job_list, msg_job_list_desc(), &m, REQUEST_MS, body);
    return r < 0 ? r : msg_job_list_response_decode(body->p, body->n, ret);
}

int job_record_get(struct curvine *cv, uint64_t id, struct job_record *ret)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_job_list_response a;
    int r = list_jobs(cv, id - 1, 1, &body, &a);
    if (r < 0)
        return r;
    rec_for_each (job, j, &a.jobs)
        if (j.id == id)
            return job_record_set(ret, &j);
    return -ENOENT;
}

int job_record_each(struct curvine *cv, int (*each)(const struct rec_job *job, void *arg), void *arg)
{
    struct msg_job_list_response a = {.more = 1};
    for (uint64_t after = 0; a.more;) {
        struct buf body cleanup(buf_fini) = {};
        int r = list_jobs(cv, after, 0, &body, &a);
        if (r < 0)
            return r;
        rec_for_each (job, j, &a.jobs) {
            after = j.id;
            r = each(&j, arg);
            if (r < 0)
                return r;
        }
    }
    return 0;
}

int job_record_put(struct curvine *cv, struct rec_job *job, uint32_t page, struct text content)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_job_put m = {.head = client_thread_head(), .job = *job, .page = page, .content = content};
    struct msg_job_put_response a;
    m.job.version++;
    int r = client_query(cv, MSG_job_put, msg_job_put_desc(), &m, REQUEST_MS, &body);
    r = r ? r : msg_job_put_response_decode(body.p, body.n, &a);
    if (r < 0)
        return r;
    job->id = a.id;
    job->version++;
    return 0;
}

/* Asks the leader to encrypt a store's parameters. Afterwards *params borrows from *body. */
static int encrypt_params(struct curvine *cv, struct wire_list *params, struct buf *body)
{
    struct msg_seal_params_response a;
    if (!params->count)
        return 0;
    int r =
        client_query(cv, MSG_seal_params, msg_seal_params_desc(), &(struct msg_seal_params){*params}, REQUEST_MS, body);
    r = r ? r : msg_seal_params_response_decode(body->p, body->n, &a);
    if (r == 0)
        *params = a.params;
    return r;
}

static int put_spec(struct curvine *cv, struct rec_job *job, const struct rec_job_spec *spec)
{
    const size_t n = wire_size(rec_job_spec_desc(), spec);
    const uint64_t driver = job->driver;
    if (n > (size_t)JOB_SPEC_PAGES_MAX * JOB_PAGE_BYTES)
        return -E2BIG;
    char *encoded cleanup(freep) = malloc(n);
    if (!encoded)
        return -ENOMEM;
    wire_put(rec_job_spec_desc(), spec, (uint8_t *)encoded);
    job->created_ns = clock_wall_ns();
    job->spec_pages = (uint32_t)((n + JOB_PAGE_BYTES - 1) / JOB_PAGE_BYTES);
    int r = 0;
    for (uint32_t page = 0; r == 0 && page < job->spec_pages; page++) {
        const size_t at = (size_t)page * JOB_PAGE_BYTES;
        /* Until the last page is stored, the job has a random driver id, so that no worker takes the job over before
         * its spec is complete. */
        job->driver = page + 1 < job->spec_pages ? random_u64() : driver;
        r = job_record_put(cv, job, page, (struct text){encoded + at, (uint32_t)min(n - at, (size_t)JOB_PAGE_BYTES)});
    }
    return r;
}

int job_record_create(struct curvine *cv, struct rec_job *job, const struct rec_job_spec *spec)
{
    struct buf from cleanup(buf_fini) = {}, to cleanup(buf_fini) = {};
    struct rec_job_spec stored = *spec;
    int r = encrypt_params(cv, &stored.from.params, &from);
    r = r ? r : encrypt_params(cv, &stored.to.params, &to);
    return r ? r : put_spec(cv, job, &stored);
}

static int append_page(struct curvine *cv, uint64_t id, uint32_t page, struct buf *out)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_job_page m = {.head = client_thread_head(), .id = id, .page = page};
    struct msg_job_page_response a;
    int r = client_query(cv, MSG_job_page, msg_job_page_desc(), &m, REQUEST_MS, &body);
    r = r ? r : msg_job_page_response_decode(body.p, body.n, &a);
    return r ? r : buf_append(out, a.content.p, a.content.n);
}

int job_record_spec(struct curvine *cv, const struct rec_job *job, struct buf *body, struct rec_job_spec *ret)
{
    int r = job->spec_pages ? 0 : -ENOENT;
    for (uint32_t page = 0; r == 0 && page < job->spec_pages; page++)
        r = append_page(cv, job->id, page, body);
    return r ? r : rec_job_spec_decode(body->p, body->n, ret);
}

int job_record_notes(struct curvine *cv, const struct rec_job *job, uint32_t first,
                     int (*each)(const struct rec_job_note *note, void *arg), void *arg)
{
    int r = 0;
    if (first >= job->notes)
        return 0;
    for (uint32_t at = first - first % JOB_PAGE_NOTE_COUNT; r == 0 && at < job->notes; at += JOB_PAGE_NOTE_COUNT) {
        struct buf page cleanup(buf_fini) = {};
        r = append_page(cv, job->id, JOB_PAGE_NOTES + at / JOB_PAGE_NOTE_COUNT, &page);
        const struct wire_list notes = wire_list_of(&page, r == 0 ? min(job->notes - at, JOB_PAGE_NOTE_COUNT) : 0);
        uint32_t number = at;
        rec_for_each (job_note, note, &notes)
            if (number++ >= first && r == 0)
                r = each(&note, arg);
    }
    return r;
}
