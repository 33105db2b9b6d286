/* SPDX-License-Identifier: Apache-2.0 */
#include "client/api/client_ticket_row.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"

#define CALL_MS       5000u
#define PATHS_BYTES   (256u << 10) /* of one request */
#define PATHS_A_READ  32u          /* a read without a walk pays for so many paths of a request */
#define DOUBLINGS_MAX 12u
#define RENEWAL_SLOTS 8u /* within a directory's renew_ms */

static_assert(CURVINE_ROW_MAX <= CATALOG_RENEW_MAX, "a row fits into one request");

/* Of path_call.renewals. */
enum { REQUESTED_LEASE = 1, REQUESTED_ROW = 2 };

/* The row's own ticket. Processes may lose each other's counts, which only shifts the next request. */
struct __attribute__((packed, may_alias)) pace {
    uint64_t requested_ns, hits, misses; /* of the last request, and reads since then */
    uint32_t requested, gained;          /* its directories */
    uint32_t doublings;                  /* of the misses before the next one, while requests do not pay */
};
static_assert(sizeof(struct pace) <= sizeof(struct curvine_ticket), "it fits");

struct client_row_renewal {
    struct client_master_call call;
    struct path_call *requester; /* it waits too, so its row stays in memory */
    struct list waiting;
    bool whole;
    uint32_t count;
    struct {
        struct curvine_ticket *ticket;
        uint64_t salt;
    } requested[CURVINE_ROW_MAX];
};

static struct curvine_ticket *row_of(const struct curvine_request *q)
{
    return (struct curvine_ticket *)(uintptr_t)q->name.p - q->size;
}

static struct pace *pace_of(const struct curvine_request *q)
{
    return (struct pace *)(void *)(row_of(q) - 1);
}

static bool has_paid(const struct pace *pace)
{
    return min(pace->hits, (uint64_t)pace->gained) > pace->requested / PATHS_A_READ;
}

/* ---- the request ---- */

static void put_states(struct client_row_renewal *r, const struct wire_list *states)
{
    struct curvine *cv = r->requester->cv;
    uint32_t gained = 0;
    rec_for_each (catalog_path_state, e, states) {
        struct catalog_state s = catalog_state_decode(e.state.p, e.state.n);
        if (e.index >= r->count || !s.attachment_state)
            continue;
        s.renew_ms = e.renew_ms;
        const struct curvine_ticket ticket = client_ticket_of_directory(
            cv, r->requested[e.index].ticket, &s, call_of(&r->call.q)->sent_ns, r->requested[e.index].salt);
        memcpy(r->requested[e.index].ticket, &ticket, sizeof(ticket));
        gained += s.until_ns > s.now_ns;
    }
    if (r->whole)
        pace_of(r->requester->request)->gained = gained;
}

static void on_renewed(struct client_master_call *m, int result)
{
    struct client_row_renewal *r = container_of(m, struct client_row_renewal, call);
    struct curvine *cv = r->requester->cv;
    struct msg_catalog_renew_response a;
    if (result == 0 && (result = msg_catalog_renew_response_decode(m->response.p, m->response.n, &a)) == 0)
        put_states(r, &a.states);
    client_master_call_fini(m);
    cv->row_renewal = NULL;
    for (struct list *e; (e = list_pop_front(&r->waiting));) {
        struct path_call *p = list_entry(e, struct path_call, of_renewal);
        p->renewals |= result < 0 ? REQUESTED_LEASE | REQUESTED_ROW : 0;
        if (p->cancelled || cv->state == CLIENT_CLOSING)
            path_end(p, -CV_CANCELLED);
        else
            p->end_job.run(&p->end_job);
    }
    free(r);
}

/* The asker's directory, and for a whole row those that are old or soon will be. */
static void choose_paths(struct client_row_renewal *r, struct buf *list)
{
    const struct path_call *p = r->requester;
    const char *path = p->request->path2;
    for (uint32_t i = 0; *path && i < CURVINE_ROW_MAX; i++, path += strlen(path) + 1) {
        const bool is_own = i == p->request->size;
        if (!is_own && (!r->whole || list->n >= PATHS_BYTES))
            continue;
        struct curvine_ticket *ticket = row_of(p->request) + i;
        struct rec_catalog_path use = {.path = text_of(path)};
        const uint64_t salt = client_ticket_salt(&p->caller, path);
        if ((client_ticket_is_due(p->cv, ticket, salt, &use.uses) || is_own) &&
            rec_catalog_path_append(list, &use) == 0) {
            r->requested[r->count].ticket = ticket;
            r->requested[r->count++].salt = salt;
        }
    }
}

static void renew(struct path_call *p, bool whole)
{
    struct buf list cleanup(buf_fini) = {0};
    uint8_t groups[4 * CLIENT_GROUPS_MAX];
    struct pace *pace = pace_of(p->request);
    struct client_row_renewal *r = p->cv->row_renewal = malloc(sizeof(*r));
    if (!r)
        return;
    *r = (struct client_row_renewal){.requester = p, .whole = whole};
    list_init(&r->waiting);
    choose_paths(r, &list);
    if (whole)
        *pace = (struct pace){.requested_ns = clock_ns(),
                              .requested = r->count,
                              .doublings = has_paid(pace) ? 1 : min(pace->doublings + 1, DOUBLINGS_MAX)};
    p->renewals |= whole ? REQUESTED_LEASE | REQUESTED_ROW : REQUESTED_LEASE;
    const struct msg_catalog_renew m = {client_head_of(&p->caller, groups), .paths = wire_list_of(&list, r->count)};
    const uint32_t timeout_ms = min(p->request->timeout_ms ?: p->cv->options.timeout_ms, CALL_MS);
    client_master_call(p->cv, &r->call, MSG_catalog_renew, false, false, msg_catalog_renew_desc(), &m,
                       clock_ns() + timeout_ms * NS_PER_MS, on_renewed);
}

/* ---- when to ask ---- */

/* Near the end of a ticket, a few requests report its uses and fetch what the new listings allow. */
static bool renews_early(struct path_call *p)
{
    struct pace *pace = pace_of(p->request);
    const uint64_t slot_ns = p->state.renew_ms * NS_PER_MS / RENEWAL_SLOTS;
    return ++pace->hits > pace->requested / PATHS_A_READ && slot_ns && clock_ns() - pace->requested_ns >= slot_ns;
}

static bool is_worth_a_row(struct pace *pace)
{
    return has_paid(pace) || ++pace->misses >> min(pace->doublings, DOUBLINGS_MAX);
}

bool client_ticket_row_takes(struct path_call *p, enum ticket_verdict verdict)
{
    struct curvine *cv = p->cv;
    const bool goes_on = verdict == TICKET_VALID || verdict == TICKET_FILL, whole = verdict != TICKET_UNLEASED;
    if (!(p->request->flags & CURVINE_IN_ROW) || !cv->view || !cv->notices.catalogs ||
        clock_ns() >= cv->notices.until_ns)
        return false;
    if ((goes_on && (!renews_early(p) || cv->row_renewal)) || p->renewals & (whole ? REQUESTED_ROW : REQUESTED_LEASE))
        return false;
    if (!cv->row_renewal && (verdict != TICKET_OLD || is_worth_a_row(pace_of(p->request))))
        renew(p, whole);
    if (cv->row_renewal)
        list_push_back(&cv->row_renewal->waiting, &p->of_renewal);
    return cv->row_renewal;
}

void client_ticket_row_hit(struct path_call *p)
{
    if (p->request->flags & CURVINE_IN_ROW)
        pace_of(p->request)->hits++;
}
