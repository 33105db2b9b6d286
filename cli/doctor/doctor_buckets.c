/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv doctor: checks that the leader and each worker have the rights they need at each bucket. The nodes try that
 * themselves, all at once, because hosts differ in their keys, routes and directories. So no secret reaches cv.
 */
#include <errno.h>
#include <inttypes.h>

#include "attachment/attachment_staleness.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/doctor/doctor.h"
#include "cli/rpc/connect.h"
#include "cli/units.h"
#include "wire/freeze.h"
#include "wire/meta_flags.h"

/* The test of one node's access to one attachment's store. */
struct trial {
    char name[280]; /* "worker HOST:PORT" */
    union {
        struct msg_attachment_update leader; /* an update that changes nothing, sent to test the leader's access */
        struct msg_store_check worker;
    } message;
    struct question question;
};

static void start(struct query_client *query_client, struct trial *t, uint16_t type, struct text address,
                  uint64_t deadline_ns)
{
    snprintf(t->name, sizeof(t->name), "%s " TEXT_FMT, type == MSG_store_check ? "worker" : "master",
             TEXT_ARG(address));
    t->question = (struct question){.address = strchr(t->name, ' ') + 1,
                                    .type = type,
                                    .desc = message_desc(type),
                                    .message = &t->message,
                                    .deadline_ns = deadline_ns};
    question_start(query_client, &t->question);
}

/* Has the leader and each worker that is not down or out test its access to one attachment's store. Returns the number
 * of tests started, which is the same for each attachment. */
static uint32_t start_all(const struct cluster_view *v, const struct rec_attachment *m, struct trial *trials,
                          uint64_t deadline_ns)
{
    uint32_t n = 1;
    trials->message.leader =
        (struct msg_attachment_update){.head = cli_head(), .attachment = m->attachment, .flags = ATTACHMENT_CHECK};
    start(v->query_client, trials, MSG_attachment_update, text_of(v->leader->address), deadline_ns);
    rec_for_each (node_info, w, &v->leader->response.nodes)
        if (text_equal(w.role, TEXT("worker")) && !text_equal(w.state, TEXT("down")) &&
            !text_equal(w.state, TEXT("out"))) {
            trials[n].message.worker =
                (struct msg_store_check){.attachment = m->attachment,
                                         .writes = m->flags & ATTACHMENT_WRITEBACK &&
                                                   (m->mode != ATTACHMENT_CACHE || m->flags & ATTACHMENT_WRITABLE)};
            start(v->query_client, &trials[n++], MSG_store_check, w.address, deadline_ns);
        }
    return n;
}

/* Waits for a node's test, and sets *ret to the store's response to that node. Errors: why the node could not be
 * queried. */
static int outcome_of(struct question *q, struct msg_store_check_response *ret)
{
    struct msg_attachment_update_response leaders;
    question_wait(q);
    if (q->result == -CV_DEADLINE && !*q->reason) { /* the node is connected, and still waits for the store */
        *ret =
            (struct msg_store_check_response){.error = ETIMEDOUT, .reason = TEXT("the store does not answer in time")};
        return 0;
    }
    if (q->result < 0 || q->type == MSG_store_check)
        return q->result < 0 ? q->result : msg_store_check_response_decode(q->body.p, q->body.n, ret);
    int r = msg_attachment_update_response_decode(q->body.p, q->body.n, &leaders);
    *ret = (struct msg_store_check_response){.error = leaders.error, .reason = leaders.reason};
    return r;
}

static void report(struct doctor *d, const struct rec_attachment *m, struct trial *trials, uint32_t n)
{
    char reason[800] = "", action[600];
    uint32_t good = 0, bad = 0;
    bool directory = m->uri.n > strlen("file:") && memcmp(m->uri.p, "file:", strlen("file:")) == 0;
    for (struct trial *t = trials; t < trials + n; t++) {
        struct msg_store_check_response a = {};
        int r = outcome_of(&t->question, &a);
        bool emptied = a.error == ENOENT && !directory; /* a bucket's prefix without objects is no fault */
        struct text said = a.reason.n ? a.reason : text_of(cv_error_text(-(int)a.error));
        if (r < 0 && !d->seen)
            doctor_node_unreachable(d, t->name, r);
        else if (r == 0 && (!a.error || emptied))
            good++;
        else if (r == 0 && (!bad++ || a.error != ETIMEDOUT))
            snprintf(reason, sizeof(reason), "%s: " TEXT_FMT, t->name, TEXT_ARG(said));
        buf_fini(&t->question.body);
    }
    d->seen++;
    snprintf(action, sizeof(action), "mend that; other keys or another endpoint: cv mount update :%s",
             SHELL_TEXT(m->path));
    if (bad)
        doctor_say(d, DOCTOR_WRONG,
                   directory ? "each master and worker needs this directory, and the right to use it" : action,
                   ":" TEXT_FMT " fails for %" PRIu32 " of %" PRIu32 " nodes; %s", TEXT_ARG(m->path), bad, good + bad,
                   reason);
    else if (good)
        doctor_say(d, DOCTOR_OK, NULL, ":" TEXT_FMT " (" TEXT_FMT ") works for %" PRIu32 " of %" PRIu32 " nodes",
                   TEXT_ARG(m->path), TEXT_ARG(m->uri), good, n);
}

/* Warns of a tiny max_staleness without a unit. Whoever wrote max_staleness=60 meant seconds, and pays for a
 * thousand times as many listings. */
static void check_staleness(struct doctor *d, const struct rec_attachment *m)
{
    char value[32], action[600];
    uint64_t ms;
    rec_for_each (attachment_param, p, &m->params) {
        snprintf(value, sizeof(value), TEXT_FMT, TEXT_ARG(p.value));
        if (!text_equal(p.name, TEXT(ATTACHMENT_STALENESS)) || !unit_is_missing(value) ||
            parse_staleness_ms(p.value, &ms) < 0 || ms >= 1000)
            continue;
        snprintf(action, sizeof(action),
                 "cv mount update :%s --param " ATTACHMENT_STALENESS "=%" PRIu64 "s, or %" PRIu64 "ms",
                 SHELL_TEXT(m->path), ms, ms);
        doctor_say(d, DOCTOR_WARNING, action,
                   ":" TEXT_FMT " has " ATTACHMENT_STALENESS "=%" PRIu64 ", which counts milliseconds",
                   TEXT_ARG(m->path), ms);
    }
}

/* Warns of a tiny retention time of the trash. Whoever typed cv trash keep PATH 30 meant days, but got milliseconds. */
static void check_trash(struct doctor *d, const struct cluster_view *v, const struct rec_attachment *m)
{
    const struct msg_trash_list request = {cli_head(), m->attachment, UINT64_MAX};
    struct msg_trash_list_response trash;
    char action[600];
    struct question q = {.address = v->leader->address,
                         .type = MSG_trash_list,
                         .desc = msg_trash_list_desc(),
                         .message = &request,
                         .deadline_ns = clock_ns() + doctor_left_ms(d) * NS_PER_MS};
    question_start(v->query_client, &q);
    question_wait(&q);
    if (q.result == 0 && msg_trash_list_response_decode(q.body.p, q.body.n, &trash) == 0 && trash.keep_ms &&
        (trash.keep_ms < 1000 || (trash.keep_ms < 100000 && trash.keep_ms % 1000))) {
        snprintf(action, sizeof(action), "cv trash keep :%s 30d, or 0 for no trash", SHELL_TEXT(m->path));
        doctor_say(d, DOCTOR_WARNING, action,
                   "the trash of :" TEXT_FMT " keeps files for only %" PRIu64 " milliseconds", TEXT_ARG(m->path),
                   trash.keep_ms);
    }
    buf_fini(&q.body);
}

static void try_all(struct doctor *d, const struct cluster_survey *l, const struct wire_list *attachments)
{
    struct trial *trials cleanup(freep) =
        calloc(attachments->count + 1ul, (l->worker_count.all + 1ul) * sizeof(*trials));
    uint64_t deadline_ns = clock_ns() + doctor_left_ms(d) * NS_PER_MS;
    size_t started = 0;
    uint32_t each = 0;
    if (!trials)
        return;
    rec_for_each (attachment, m, attachments)
        if (m.uri.n) {
            each = start_all(&l->view, &m, trials + started, deadline_ns);
            started += each;
        }
    rec_for_each (attachment, m, attachments)
        if (m.uri.n)
            report(d, &m, trials + (size_t)d->seen * each, each);
    rec_for_each (attachment, m, attachments) {
        check_staleness(d, &m);
        if (m.mode != ATTACHMENT_CACHE)
            check_trash(d, &l->view, &m);
    }
    if (!started)
        doctor_say(d, DOCTOR_OK, NULL, "none is attached");
}

void doctor_check_buckets(struct doctor *d)
{
    struct cluster_survey l cleanup(cluster_survey_end) = {};
    struct msg_attachment_list request = {.head = cli_head()};
    request.head.flags |= OP_KNOWS_FROZEN;
    struct msg_attachment_list_response list;
    if (!doctor_config(d))
        return;
    if (!doctor_survey(d, &l) && l.view.refusal)
        return doctor_masters_refuse(d, &l.view);
    if (!l.view.leader)
        return doctor_say(d, DOCTOR_WARNING, "cv cluster status", "not checked: only a leader knows them");
    struct question q = {.address = l.view.leader->address,
                         .type = MSG_attachment_list,
                         .desc = msg_attachment_list_desc(),
                         .message = &request,
                         .deadline_ns = clock_ns() + doctor_left_ms(d) * NS_PER_MS};
    question_start(l.view.query_client, &q);
    question_wait(&q);
    int r = q.result < 0 ? q.result : msg_attachment_list_response_decode(q.body.p, q.body.n, &list);
    if (r < 0)
        doctor_node_unreachable(d, "the leader", r);
    else
        try_all(d, &l, &list.attachments);
    buf_fini(&q.body);
}
