/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's repair thread: finds written blocks that lack replicas or need repair, and assigns them to workers. */
#include "master/repair/master_repair.h"

#include <inttypes.h>
#include <stdio.h>

#include "attachment/attachment_replicas.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/thread.h"
#include "master/core/master_path.h"
#include "master/records/master_lost.h"
#include "master/repair/repair_queue.h"
#include "master/workers/master_workers.h"
#include "meta/meta_record.h"
#include "wire/replica.h"

#define IDLE_NS (100 * NS_PER_MS)
/* Delay before a changed file is checked: most files that are being written are closed by then. */
#define NOTED_NS   (200 * NS_PER_MS)
#define AGAIN_NS   (30 * NS_PER_S) /* the interval between scans for files that were evicted from the full queue */
#define CHECKS_MAX 256u            /* files checked in one step */

/* A pass over the extent rows. If the queue cannot hold all files that the pass finds, the pass only counts the rest,
 * and later passes begin at the first of those. */
struct pass {
    struct rec_block_id at;
    bool running, counts;
    uint64_t signature, unreachable;
};

struct master_repair {
    struct master_core *core;
    const struct master_options *options;
    struct master_workers *workers;
    struct master_lost *lost;
    struct thread thread;

    /* Only the repair thread uses the following fields. */
    struct meta_request request;
    struct pass pass;
    uint64_t space_ns;   /* when the thread last summed up the space that repairs lack */
    uint64_t signature;  /* a hash of everything that decides which blocks need repair */
    uint64_t rest_inode; /* the first file that did not fit into the queue; 0: none */

    pthread_mutex_t lock; /* guards all below; taken under the core's lock */
    struct repair_queue queue;
    /* Repairs that the queue lacks: those that did not fit, and those evicted from it. */
    struct repair_count rest, evicted;
    uint64_t scan_ns; /* when the next whole scan is due; UINT64_MAX: none is */
    bool counting;
};

/* ---- callbacks for the namespace; [R] ---- */

static uint32_t on_wanted(void *arg)
{
    struct master_repair *r = arg;
    struct rec_record born;
    if (r->options->replicas)
        return min(r->options->replicas, REPLICAS_MAX);
    bool is_new = meta_record_find(r->core->meta, RECORD_REPLICAS, TEXT(DEFAULT_KEY), &born);
    return is_new && master_workers_hosts(r->workers).known > 1 ? 2 : 1;
}

static uint32_t on_hosts(void *arg)
{
    return master_workers_hosts(((struct master_repair *)arg)->workers).serving;
}

static unsigned on_state(void *arg, uint64_t worker)
{
    return master_workers_state(((struct master_repair *)arg)->workers, worker);
}

static void on_spread(void *arg, struct meta_spread *s)
{
    master_workers_spread(((struct master_repair *)arg)->workers, s);
}

static void on_noted(void *arg, uint64_t inode)
{
    struct master_repair *r = arg;
    uint64_t now = clock_ns();
    pthread_mutex_lock(&r->lock);
    if (!repair_queue_add(&r->queue, inode, now + NOTED_NS))
        r->scan_ns = min(r->scan_ns, now + NS_PER_S);
    pthread_mutex_unlock(&r->lock);
}

struct replica_settings {
    uint32_t cluster, most;
    uint64_t hash;
};

static bool visit_attachment(void *arg, const struct meta_attachment_row *row)
{
    struct replica_settings *w = arg;
    struct attachment_replicas wish = {};
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);)
        attachment_replicas_set(&wish, name, value);
    w->most = max(w->most, (uint32_t)wish.count);
    w->hash += wish.count ? hash_u64((uint64_t)row->attachment << 8 | wish.count) : 0;
    return true;
}

static struct replica_settings replica_settings_of(struct master_repair *r)
{
    master_core_read_lock(r->core);
    struct replica_settings w = {.cluster = on_wanted(r)};
    w.most = w.cluster;
    w.hash = hash_u64(w.cluster);
    meta_attachments(r->core->meta, visit_attachment, &w);
    master_core_unlock(r->core);
    return w;
}

/* ---- the thread ------------------------------------------------------------------------------------------------- */

static int scan_page(struct master_repair *r, struct rec_block_id *at, bool one_file)
{
    const struct msg_repair_scan m = {.inode = at->inode, .index = at->index, .one_file = one_file};
    int e = r->thread.stopping ? -CV_STOPPING : master_core_read(r->core, &r->request, MSG_repair_scan, &m);
    if (e == 0)
        *at = (struct rec_block_id){r->request.response.repair_scan.inode, r->request.response.repair_scan.index};
    return e;
}

/* Returns whether the owner has deleted a lost file, as cv health advises. While such a file is in the trash, it must
 * not keep the cluster degraded. */
static bool is_lost_and_removed(struct master_repair *r, uint64_t inode)
{
    struct rec_repair_failure failure;
    struct rec_fsck_inode i;
    pthread_mutex_lock(&r->lock);
    const bool lost = repair_queue_failure(&r->queue, inode, &failure) && failure.error == CV_DATA_DAMAGED;
    pthread_mutex_unlock(&r->lock);
    return lost && master_path_inode(r->core, &r->request, inode, &i) == 0 && !i.nlink;
}

static void check_file(struct master_repair *r, uint64_t inode)
{
    const struct wire_list *page = &r->request.response.repair_scan.rows;
    struct buf rows cleanup(buf_fini) = {};
    struct rec_block_id at = {inode, 0};
    uint32_t count = 0;
    int e;
    while ((e = scan_page(r, &at, true)) == 0 && (!page->count || (e = buf_append(&rows, page->p, page->bytes)) == 0)) {
        count += page->count;
        if (!at.inode)
            break;
    }
    const struct wire_list all = wire_list_of(&rows, count);
    const bool given_up = is_lost_and_removed(r, inode);
    pthread_mutex_lock(&r->lock);
    repair_queue_checked(&r->queue, inode, e < 0 ? NULL : &all, clock_ns());
    if (given_up)
        repair_queue_not_short(&r->queue, inode);
    pthread_mutex_unlock(&r->lock);
}

/* Checks the queued files that are due. Returns whether there were any. */
static bool check_due_files(struct master_repair *r)
{
    uint64_t inodes[CHECKS_MAX];
    pthread_mutex_lock(&r->lock);
    uint32_t n = repair_queue_due(&r->queue, clock_ns(), inodes, CHECKS_MAX);
    pthread_mutex_unlock(&r->lock);
    for (uint32_t i = 0; i < n; i++)
        check_file(r, inodes[i]);
    return n > 0;
}

/* Queues the file of a row that the pass has found, or only counts the row. The caller holds the lock. */
static void pass_take(struct master_repair *r, const struct rec_repair_row *row)
{
    struct pass *p = &r->pass;
    struct repair_count one = {};
    repair_count_add(&one, row);
    p->unreachable += row->state == REPAIR_UNREACHABLE;
    if (!one.blocks)
        return;
    if (!r->rest_inode && !repair_queue_add(&r->queue, row->inode, 0))
        r->rest_inode = row->inode;
    if (p->counts && r->rest_inode) {
        repair_count_add(&r->rest, row);
    } else if (!p->counts && !r->rest_inode) {
        r->rest.blocks -= min(r->rest.blocks, one.blocks);
        r->rest.bytes -= min(r->rest.bytes, one.bytes);
        r->rest.short_blocks -= min(r->rest.short_blocks, one.short_blocks);
    }
}

/* Begins a pass over the extent rows if one is due. The caller holds the lock. A new whole scan waits until all files
 * that the last one found have been queued. Otherwise the later files would never be reached. */
static void pass_begin(struct master_repair *r, uint64_t now)
{
    if (r->rest_inode && r->queue.files.count > bound(master_repair_files) / 2)
        repair_queue_evict(&r->queue, &r->evicted);
    if (r->evicted.blocks)
        r->scan_ns = min(r->scan_ns, now + AGAIN_NS);
    if (r->rest_inode && r->queue.files.count <= bound(master_repair_files) / 2) {
        r->pass = (struct pass){.at.inode = r->rest_inode, .running = true};
        r->rest_inode = 0;
    } else if (!r->rest_inode && now >= r->scan_ns) {
        r->pass =
            (struct pass){.running = true, .counts = true, .signature = master_workers_hosts(r->workers).signature};
        r->rest = r->evicted = (struct repair_count){};
        r->scan_ns = UINT64_MAX;
    }
}

static void pass_step(struct master_repair *r)
{
    struct pass *p = &r->pass;
    int e = scan_page(r, &p->at, false);
    pthread_mutex_lock(&r->lock);
    if (e < 0)
        r->scan_ns = min(r->scan_ns, clock_ns() + AGAIN_NS);
    else
        rec_for_each (repair_row, row, &r->request.response.repair_scan.rows)
            pass_take(r, &row);
    p->running = e == 0 && p->at.inode && (p->counts || !r->rest_inode);
    if (!p->running && !r->rest_inode)
        r->rest = (struct repair_count){};
    r->counting &= p->running || r->scan_ns == 0;
    pthread_mutex_unlock(&r->lock);
    if (e == 0 && !p->running && p->counts && !p->unreachable)
        master_workers_set_covered(r->workers, p->signature);
}

static bool is_up(void *arg, uint64_t worker)
{
    return on_state(arg, worker) & META_WORKER_REPAIRS;
}

/* Schedules a scan when workers or options have changed. With one worker there is nothing to copy. */
static void note_changes(struct master_repair *r, uint64_t now)
{
    const struct master_hosts hosts = master_workers_hosts(r->workers);
    uint64_t term = r->core->leading,
             signature = term ? hash_u64(hosts.signature + term) ^ replica_settings_of(r).hash : 0;
    if (signature == r->signature)
        return;
    r->signature = signature;
    pthread_mutex_lock(&r->lock);
    if (!term) {
        repair_queue_clear(&r->queue);
        r->core->repair_wants_bytes = 0;
        r->pass.running = false;
    }
    repair_queue_retry(&r->queue, is_up, r, now);
    r->counting = term && hosts.workers > 1;
    r->scan_ns = r->counting ? 0 : UINT64_MAX;
    if (!r->pass.running || !r->pass.counts) {
        r->pass.running = false;
        r->rest_inode = 0;
        r->rest = r->evicted = (struct repair_count){};
    }
    pthread_mutex_unlock(&r->lock);
}

/* Runs one step of the repair thread. Returns whether there is more to do at once. */
static bool step(struct master_repair *r, uint64_t now)
{
    note_changes(r, now);
    if (!r->signature)
        return false;
    pthread_mutex_lock(&r->lock);
    if (!r->pass.running)
        pass_begin(r, now);
    if (now >= r->space_ns + NS_PER_S) {
        r->space_ns = now;
        r->core->repair_wants_bytes = repair_queue_space_wanted(&r->queue);
    }
    pthread_mutex_unlock(&r->lock);
    if (r->pass.running)
        pass_step(r);
    return check_due_files(r) || r->pass.running;
}

/* The repair thread. It rests as long as it has worked, so clients keep most of the lock and the disk. */
static void *run(void *arg)
{
    struct master_repair *r = arg;
    while (!r->thread.stopping) {
        uint64_t began = clock_ns(), rest_ns = step(r, began) ? min(clock_ns() - began, IDLE_NS) : IDLE_NS;
        thread_sleep(&r->thread, clock_ns() + rest_ns);
    }
    return NULL;
}

/* ---- messages --------------------------------------------------------------------------------------------------- */

static struct rec_scrub_order scrub_order(struct master_repair *r)
{
    struct rec_scrub_order order = {};
    struct rec_record record;
    master_core_read_lock(r->core);
    if (meta_record_find(r->core->meta, RECORD_REPLICAS, TEXT(SCRUB_KEY), &record))
        (void)rec_scrub_order_decode(record.value.p, record.value.n, &order);
    master_core_unlock(r->core);
    return order;
}

uint32_t master_repair_copies(struct master_repair *r)
{
    master_core_read_lock(r->core);
    uint32_t wanted = on_wanted(r);
    master_core_unlock(r->core);
    return max(1u, min(wanted, on_hosts(r)));
}

void master_repair_heartbeat(struct master_repair *r, uint64_t worker, struct msg_worker_heartbeat_response *a)
{
    a->scrub = scrub_order(r);
    pthread_mutex_lock(&r->lock);
    a->repairs = repair_queue_has_work(&r->queue, worker);
    pthread_mutex_unlock(&r->lock);
}

int master_repair_take(struct master_repair *r, const struct msg_repair_take *m, struct msg_repair_take_response *ret,
                       struct buf *texts)
{
    rec_for_each (repair_failure, f, &m->failed)
        if (f.lost)
            master_lost_found(r->lost, f.inode, f.index);
    pthread_mutex_lock(&r->lock);
    int e = repair_queue_take(&r->queue, m, clock_ns(), texts, &ret->blocks);
    pthread_mutex_unlock(&r->lock);
    return e;
}

static struct msg_repair_status_response counts_of(struct master_repair *r)
{
    struct msg_repair_status_response a = {};
    if (!master_core_leads(r->core))
        return a;
    a.replicas = (uint8_t)replica_settings_of(r).most;
    a.hosts = on_hosts(r);
    pthread_mutex_lock(&r->lock);
    a.blocks = r->queue.count.blocks + r->rest.blocks + r->evicted.blocks;
    a.bytes = r->queue.count.bytes + r->rest.bytes + r->evicted.bytes;
    a.short_blocks = r->queue.count.short_blocks + r->rest.short_blocks + r->evicted.short_blocks;
    a.counting = r->counting || (!a.blocks && r->queue.files.count);
    pthread_mutex_unlock(&r->lock);
    return a;
}

int master_repair_status(struct master_repair *r, struct text inodes, struct msg_repair_status_response *ret,
                         struct buf *texts)
{
    struct rec_repair_failure f;
    uint32_t files = 0;
    *ret = counts_of(r);
    ret->scrub = scrub_order(r);
    pthread_mutex_lock(&r->lock);
    for (uint32_t at = 0; at + 8 <= inodes.n && files < REPLICA_BATCH_MAX; at += 8)
        if (repair_queue_failure(&r->queue, get_le64(inodes.p + at), &f))
            files += rec_repair_failure_append(texts, &f) == 0;
    pthread_mutex_unlock(&r->lock);
    uint32_t files_bytes = (uint32_t)texts->n, workers = master_workers_scrubs(r->workers, texts);
    ret->files = (struct wire_list){texts->p, files_bytes, files};
    if (workers)
        ret->workers = (struct wire_list){texts->p + files_bytes, (uint32_t)texts->n - files_bytes, workers};
    return 0;
}

/* ---- for people ------------------------------------------------------------------------------------------------- */

static uint32_t add_problem(struct buf *list, const char *code, const char *subject, const char *action)
{
    const struct rec_node_info node = {
        .role = TEXT("problem"), .state = text_of(code), .address = text_of(subject), .detail = text_of(action)};
    return rec_node_info_append(list, &node) == 0;
}

uint32_t master_repair_problems(struct master_repair *r, struct buf *list)
{
    const struct msg_repair_status_response a = counts_of(r);
    char subject[64], action[160], size[24];
    uint32_t n = 0;
    if (a.short_blocks) {
        snprintf(subject, sizeof(subject), "blocks: %" PRIu64, a.short_blocks);
        snprintf(action, sizeof(action),
                 "the repair has %s left; if that does not fall, start the workers that are down, or add room",
                 format_size(a.bytes, size, sizeof(size)));
        n += add_problem(list, "REPLICAS_MISSING", subject, action);
    }
    if (a.hosts && a.replicas > a.hosts) {
        snprintf(subject, sizeof(subject), "replicas: %u, hosts: %" PRIu32, a.replicas, a.hosts);
        const uint64_t drained = master_workers_hosts(r->workers).drained;
        snprintf(action, sizeof(action),
                 "a worker is drained; add a worker on another host, or take it back: cv node resume %016" PRIx64,
                 drained);
        n += add_problem(
            list, "TOO_FEW_HOSTS", subject,
            drained ? action
                    : "add a worker on another host, or ask for fewer: master.replicas, cv mount update --replicas");
    }
    return n;
}

void master_repair_gauges(struct master_repair *r, struct master_gauges *g)
{
    const struct msg_repair_status_response a = counts_of(r);
    g->replicas_wanted = a.replicas;
    g->replica_hosts = a.hosts;
    g->repair_blocks = (int64_t)a.blocks;
    g->repair_bytes = (int64_t)a.bytes;
    g->repair_short_blocks = (int64_t)a.short_blocks;
}

/* ---- life ------------------------------------------------------------------------------------------------------- */

int master_repair_start(struct master_core *core, const struct master_options *options, struct master_workers *workers,
                        struct master_lost *lost, struct master_repair **ret)
{
    struct master_repair *r = malloc(sizeof(*r));
    if (!r)
        return -ENOMEM;
    *r = (struct master_repair){
        .core = core, .options = options, .workers = workers, .lost = lost, .scan_ns = UINT64_MAX};
    meta_request_init(&r->request);
    pthread_mutex_init(&r->lock, NULL);
    int e = repair_queue_init(&r->queue);
    if (e == 0)
        e = thread_start(&r->thread, "repair", run, r);
    if (e < 0) {
        master_repair_free(r);
        return e;
    }
    master_core_write_lock(core);
    meta_on_replicas(core->meta, &(struct meta_replicas){on_wanted, on_hosts, on_state, on_spread, on_noted, r});
    master_core_unlock(core);
    *ret = r;
    return 0;
}

void master_repair_stop(struct master_repair *r)
{
    if (r)
        thread_join(&r->thread);
}

struct master_repair *master_repair_free(struct master_repair *r)
{
    if (!r)
        return NULL;
    master_repair_stop(r);
    repair_queue_fini(&r->queue);
    meta_request_fini(&r->request);
    pthread_mutex_destroy(&r->lock);
    free(r);
    return NULL;
}
