/* SPDX-License-Identifier: Apache-2.0 */
/* Lists all processes of the cluster. A process that has died does not check in, so the leader adds it from the
 * table of workers and from the sessions. */
#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "master/net/master_membership.h"
#include "master/processes/master_process_list.h"
#include "master/workers/master_workers.h"
#include "wire/membership.h"

struct process_scan {
    uint64_t *present; /* sorted identities of the processes that have checked in */
    uint32_t present_count;
    uint32_t skip, count;
    struct buf *page;
    bool more;
    int error;
};

static uint64_t identity(const struct rec_process *p)
{
    return p->role == RPC_WORKER ? p->id : hash_bytes(p->pid, p->host.p, p->host.n);
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static void add(struct process_scan *c, const struct rec_process *p)
{
    if (c->skip) {
        c->skip--;
    } else if (c->page->n >= bound(master_roster_page)) {
        c->more = true;
    } else if (c->error == 0) {
        c->error = rec_process_append(c->page, p);
        c->count++;
    }
}

static void add_if_missing(struct process_scan *c, const struct rec_process *p)
{
    uint64_t id = identity(p);
    if (!bsearch(&id, c->present, c->present_count, sizeof(id), compare))
        add(c, p);
}

static bool add_mount(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    struct process_scan *c = arg;
    const struct rec_process p = {
        .role = RPC_FUSE, .host = row->host, .name = row->mount_point, .pid = row->pid, .state = PROCESS_NO_CHECK_IN};
    if (text_equal(row->program, TEXT("cv-fuse")))
        add_if_missing(c, &p);
    return !c->more;
}

static int add_workers(struct process_scan *c, struct master_workers *workers)
{
    struct buf texts cleanup(buf_fini) = {};
    struct msg_workers_response map;
    int r = master_workers_map(workers, &(struct msg_workers){}, clock_ns(), &map, &texts);
    if (r < 0)
        return r;
    rec_for_each (worker, w, &map.workers) {
        enum process_state state = w.up ? PROCESS_NO_CHECK_IN : w.in ? PROCESS_SILENT : PROCESS_OUT;
        add_if_missing(
            c, &(struct rec_process){
                   .role = RPC_WORKER, .host = w.host, .name = w.address, .id = w.worker, .state = (uint8_t)state});
    }
    return 0;
}

int master_list_all_processes(struct master_net *n, uint32_t skip, struct buf *texts, struct msg_roster_response *ret)
{
    struct buf copy cleanup(buf_fini) = {};
    struct wire_list process_list;
    int r = master_process_list_processes(n->o->process_list, 0, clock_ns(), &copy, &process_list);
    uint64_t *present cleanup(freep) = r < 0 ? NULL : calloc(process_list.count + 1ul, sizeof(*present));
    if (!present)
        return -ENOMEM;
    struct process_scan c = {.present = present, .skip = skip, .page = texts};
    rec_for_each (process, p, &process_list) {
        present[c.present_count++] = identity(&p);
        add(&c, &p);
    }
    qsort(present, c.present_count, sizeof(*present), compare);
    r = add_workers(&c, n->o->workers);
    master_core_read_lock(n->core);
    meta_sessions(n->core->meta, add_mount, &c);
    master_core_unlock(n->core);
    ret->processes = wire_list_of(texts, c.count);
    ret->more = c.more;
    return r < 0 ? r : c.error;
}
