/* SPDX-License-Identifier: Apache-2.0 */
/* Checks periodically for nodes in maintenance, missing gateways, and replicas on workers that are down. */
#include <stdio.h>

#include "master/processes/master_process_list.h"
#include "master/watch/watch_internal.h"
#include "master/workers/master_workers.h"
#include "wire/membership.h"

#define SLICE_NS   (100 * NS_PER_MS)
#define RECOUNT_NS (30 * NS_PER_S)
#define SEARCH_MS  4000u /* a gateway finds a new leader within its check-in interval plus this */

/* ---- maintenance ---- */

void watch_absences(struct master_watch *w, struct findings *f)
{
    struct rec_maintenance all;
    struct rec_record r;
    master_core_read_lock(w->o.core);
    if (meta_record_newest(w->o.core->meta, RECORD_NODE, TEXT(MAINTENANCE_KEY), &r) &&
        rec_maintenance_decode(r.value.p, r.value.n, &all) == 0)
        rec_for_each (absence, a, &all.nodes)
            if (a.until_ns > master_clock_wall_ns(&w->o.core->clock))
                findings_add(
                    f, &(struct rec_node_info){
                           .node = a.node, .role = TEXT("maintenance"), .address = a.host, .started_ns = a.until_ns});
    master_core_unlock(w->o.core);
}

static bool is_absent(const struct wire_list *absent, uint64_t node)
{
    rec_for_each (node_info, n, absent)
        if (n.node == node)
            return true;
    return false;
}

/* ---- gateways: [R] ---- */

static void remember_gateways(struct master_watch *w, const struct wire_list *gateways)
{
    uint8_t key[sizeof(uint64_t)];
    struct rec_record known;
    rec_for_each (process, p, gateways) {
        const struct msg_record_put put = {.kind = RECORD_NODE, .key = record_key_of_id(p.id, key), .value = p.name};
        if (p.id && p.state == PROCESS_PRESENT && !meta_record_newest(w->o.core->meta, RECORD_NODE, put.key, &known))
            (void)master_records_put(&w->records, &put, NULL, NULL);
    }
}

static void add_gateway(struct master_watch *w, const struct rec_record *r, const struct wire_list *gateways,
                        const struct wire_list *absent, struct findings *f)
{
    struct rec_node_info n = {.node = get_be64(r->key.p), .role = TEXT("gateway"), .address = r->value};
    bool up = clock_ns() <
              w->o.core->led_since_ns + (master_process_list_interval_ms(w->o.process_list) + SEARCH_MS) * NS_PER_MS;
    rec_for_each (process, p, gateways)
        if (p.id == n.node && p.state == PROCESS_PRESENT) {
            up = true;
            n.version = p.version;
        }
    n.state = text_of(up ? "up" : "down");
    f->gateways_up += up;
    f->gateways_down += !up && !is_absent(absent, n.node);
    findings_add(f, &n);
}

static void check_gateways(struct master_watch *w, const struct wire_list *absent, struct findings *f)
{
    struct buf texts cleanup(buf_fini) = {};
    struct wire_list gateways;
    if (master_process_list_processes(w->o.process_list, PROCESS_GATEWAY, clock_ns(), &texts, &gateways) < 0)
        return;
    master_core_read_lock(w->o.core);
    remember_gateways(w, &gateways);
    for (struct rec_record r = {}; meta_record_next(w->o.core->meta, RECORD_NODE, r.key, &r);)
        if (r.key.n == sizeof(uint64_t))
            add_gateway(w, &r, &gateways, absent, f);
    master_core_unlock(w->o.core);
}

/* ---- replicas that are down: the repair leaves them alone until their worker is out ---- */

static void count_some(struct master_watch *w, struct down_count *d)
{
    const struct msg_stop_check_response *page = &w->request.response.stop_check;
    for (const uint64_t until_ns = clock_ns() + SLICE_NS; clock_ns() >= d->again_ns && clock_ns() < until_ns;) {
        if (master_core_read(w->o.core, &w->request, MSG_stop_check,
                             &(struct msg_stop_check){.inode = d->at.inode, .index = d->at.index}) < 0)
            return;
        d->at = (struct rec_block_id){page->inode, page->index};
        d->so_far += page->down_blocks;
        if (!d->at.inode)
            *d = (struct down_count){d->signature, clock_ns() + RECOUNT_NS, .blocks = d->so_far};
    }
}

static void check_replicas(struct master_watch *w, struct findings *f)
{
    struct master_workers_stats all;
    char subject[40];
    master_workers_get_stats(w->o.workers, clock_ns(), &all);
    const uint64_t signature = master_workers_hosts(w->o.workers).signature;
    if (signature != w->down.signature)
        w->down = (struct down_count){signature};
    if (!all.down || !all.up)
        return;
    count_some(w, &w->down);
    f->down_blocks = (int64_t)max(w->down.blocks, w->down.so_far);
    snprintf(subject, sizeof(subject), "blocks: %" PRId64, f->down_blocks);
    if (f->down_blocks)
        findings_problem(f, "REPLICAS_DOWN", text_of(subject),
                         "start the workers that are down; before you stop another host, ask cv node ok-to-stop");
}

void watch_nodes(struct master_watch *w, struct findings *f)
{
    struct findings now = {};
    watch_absences(w, &now);
    const struct wire_list absent = wire_list_of(&now.nodes, now.count);
    f->nodes_in_maintenance = now.count;
    master_workers_set_absent(w->o.workers, &absent);
    check_gateways(w, &absent, f);
    check_replicas(w, f);
    buf_fini(&now.nodes);
}
