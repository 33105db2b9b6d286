/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the leader's list of all daemons and mounts (process_list.h). */
#include "cli/rpc/process_list.h"

#include <pwd.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/rpc/client_query.h"

#define AGAIN_US          100000
#define FIRST_CHECK_IN_MS (3 * CHECK_IN_MS)

void process_list_fini(struct process_list *r)
{
    free(r->processes);
    buf_fini(&r->texts);
    buf_fini(&r->page);
    *r = (struct process_list){};
}

static int compare(const void *a, const void *b)
{
    const struct rec_process *p = a, *q = b;
    int order = p->role != q->role ? p->role - q->role : text_compare(p->host, q->host);
    return order ? order : text_compare(p->name, q->name);
}

static int request_page(struct process_list *r, struct curvine *cv, uint32_t skip, struct msg_roster_response *a)
{
    r->page.n = 0;
    int e = client_query(cv, MSG_roster, msg_roster_desc(), &(struct msg_roster){.skip = skip}, 0, &r->page);
    if (e == 0)
        e = msg_roster_response_decode(r->page.p, r->page.n, a);
    return e < 0 ? e : buf_append(&r->texts, a->processes.p, a->processes.bytes);
}

int process_list_fetch(struct process_list *r, struct curvine *cv)
{
    struct msg_roster_response a = {};
    struct rec_settings settings;
    uint32_t count = 0;
    process_list_fini(r);
    do {
        int e = request_page(r, cv, count, &a);
        if (e < 0)
            return e;
        count += a.processes.count;
    } while (a.more && a.processes.count);
    r->processes = calloc(count + 1ul, sizeof(*r->processes));
    if (!r->processes)
        return -ENOMEM;
    const struct wire_list all = wire_list_of(&r->texts, count);
    rec_for_each (process, p, &all)
        r->processes[r->count++] = p;
    qsort(r->processes, r->count, sizeof(*r->processes), compare);
    int e = rec_settings_decode(a.settings.p, a.settings.n, &settings);
    r->settings = settings.list;
    r->revision = a.revision;
    r->complete = a.complete;
    return e;
}

int process_list_wait(struct process_list *r, struct curvine *cv, uint64_t deadline_ns,
                      bool (*awaited)(const struct rec_process *p, void *arg), void *arg)
{
    uint64_t first_check_in_ns = clock_ns() + FIRST_CHECK_IN_MS * NS_PER_MS;
    for (;; usleep(AGAIN_US)) {
        int e = process_list_fetch(r, cv);
        if (e < 0)
            return e;
        bool wait = awaited && !r->complete;
        for (const struct rec_process *p = r->processes; p < r->processes + r->count; p++)
            if (p->state == PROCESS_NO_CHECK_IN)
                wait |= !r->complete || clock_ns() < first_check_in_ns;
            else if (p->state == PROCESS_PRESENT && awaited)
                wait |= awaited(p, arg);
        if (!wait || clock_ns() >= deadline_ns)
            return 0;
    }
}

const char *process_role_name(uint8_t role)
{
    switch (role) {
    case RPC_MASTER: return "master";
    case RPC_JOURNAL: return "journal";
    case RPC_WORKER: return "worker";
    case RPC_FUSE: return "mount";
    case PROCESS_GATEWAY: return "gateway";
    default: return "client";
    }
}

void out_user(struct out *o, uint32_t uid)
{
    const struct passwd *user = getpwuid(uid);
    char number[16];
    snprintf(number, sizeof(number), "%u", uid);
    out_json(o, user ? user->pw_name : number, json_integer(uid));
}
