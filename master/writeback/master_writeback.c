/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that monitors write-back for health and metrics, and copies its state to sync.db. */
#include "master/writeback/master_writeback.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "master/core/master_metrics.h"
#include "master/writeback/master_orphan_keys.h"
#include "master/writeback/sync_db.h"
#include "meta/meta_path.h"
#include "wire/meta_flags.h"
#include "wire/writeback_flags.h"

/* The pages of one attachment's queue that a tick reads, so a long queue takes several seconds. */
#define PAGES_A_TICK  32
#define REPORTS_BYTES (64u << 20) /* the most bytes of reports that may wait for a slow disk */
#define KEY_SIZE      256
/* An upload is overdue at this many times max_dirty_age, since it begins at that age and needs time. */
#define OVERDUE 2

/* The progress of one scan over an attachment's upload queue. */
struct pass {
    uint32_t attachment;
    uint64_t number, from, rows, oldest_so_far_ns;
    /* The oldest pending change at the last whole pass; 0: none. Any thread may read it. */
    _Atomic uint64_t oldest_ns;
    char blocked_key[KEY_SIZE]; /* the key of the first blocked inode; under the lock */
    bool met_blocked;
    /* The path of the oldest file in the trash that has lost a write conflict, or empty; under the lock. */
    char conflicted[KEY_SIZE];
};

struct master_writeback {
    struct master_core *core;
    char path[PATH_MAX];
    struct thread thread;
    struct sync_db *db; /* NULL: not open */
    int error;          /* the error of sync.db that was logged last */
    bool db_current;    /* sync.db has the summary, and nothing is pending */
    struct meta_request request;
    struct master_orphan_keys orphan_keys;
    struct pass passes[META_ATTACHMENTS_MAX]; /* one pass for each attachment, in the order of the summary */

    pthread_mutex_t lock;        /* guards what follows */
    struct buf reports, summary; /* lists of msg_writeback_report and of rec_writeback_attachment */
    uint32_t report_count, attachment_count;
};

/* Runs a read request in the namespace. The response is in m->request. */
static int query_core(struct master_writeback *m, uint16_t type, const void *message)
{
    return master_core_read(m->core, &m->request, type, message);
}

/* Reads the attachments' summary again. Returns whether it has changed. */
static bool renew_summary(struct master_writeback *m)
{
    struct wire_list now = {};
    if (master_core_leads(m->core) && query_core(m, MSG_writeback_status, &(struct msg_writeback_status){}) == 0)
        now = m->request.response.writeback_status.attachments;
    if (now.bytes == m->summary.n && (!now.bytes || memcmp(now.p, m->summary.p, now.bytes) == 0))
        return false;
    pthread_mutex_lock(&m->lock);
    m->summary.n = 0;
    m->attachment_count = now.bytes && buf_append(&m->summary, now.p, now.bytes) == 0 ? now.count : 0;
    pthread_mutex_unlock(&m->lock);
    return true;
}

static void note_blocked(struct master_writeback *m, struct pass *p, struct text key)
{
    p->met_blocked = true;
    pthread_mutex_lock(&m->lock);
    snprintf(p->blocked_key, sizeof(p->blocked_key), TEXT_FMT, TEXT_ARG(key));
    pthread_mutex_unlock(&m->lock);
}

static void pass_page(struct master_writeback *m, struct pass *p, const struct msg_writeback_list_response *page)
{
    if (!p->from) {
        p->number = clock_wall_ns();
        p->rows = p->oldest_so_far_ns = 0;
        p->met_blocked = false;
    }
    rec_for_each (writeback_entry, e, &page->entries) {
        if (!p->oldest_so_far_ns || e.since_ns < p->oldest_so_far_ns)
            p->oldest_so_far_ns = e.since_ns;
        if (e.error && !p->met_blocked)
            note_blocked(m, p, e.key);
        if (m->db && p->rows++ < bound(sync_rows))
            sync_db_object(m->db, p->attachment, p->number, &e);
    }
    p->from = page->next;
    if (p->from)
        return;
    if (!p->met_blocked)
        note_blocked(m, p, TEXT(""));
    p->oldest_ns = p->oldest_so_far_ns;
    if (m->db)
        sync_db_pass_end(m->db, p->attachment, p->number);
}

static void check_attachment(struct master_writeback *m, struct pass *p,
                             const struct rec_writeback_attachment *attachment)
{
    if (p->attachment != attachment->attachment || !attachment->pending) {
        p->attachment = attachment->attachment;
        p->from = 0;
        pass_page(m, p, &(struct msg_writeback_list_response){});
    }
    for (int pages = 0; attachment->pending && pages < PAGES_A_TICK && (p->from || !pages); pages++)
        if (query_core(m, MSG_writeback_list,
                       &(struct msg_writeback_list){.attachment = p->attachment, .from = p->from}) == 0)
            pass_page(m, p, &m->request.response.writeback_list);
    if (m->db)
        sync_db_attachment(m->db, attachment, p->oldest_ns);
    m->db_current &= !attachment->pending;
}

static bool is_rw(struct master_writeback *m, uint32_t attachment)
{
    struct meta_attachment_row row;
    master_core_read_lock(m->core);
    const bool found = meta_attachment_find(m->core->meta, attachment, &row) && row.mode == ATTACHMENT_CACHE;
    master_core_unlock(m->core);
    return found;
}

/* Builds the path of a file in the trash. That is only its name if its directory is removed or not in memory. */
static void path_in_trash(struct master_writeback *m, const struct rec_trash_entry *e, char path[KEY_SIZE])
{
    char bytes[KEY_SIZE];
    uint32_t budget = 0;
    bool whole;
    master_core_read_lock(m->core);
    const struct text directory = meta_path(m->core->meta, e->parent, bytes, sizeof(bytes), &budget, &whole);
    master_core_unlock(m->core);
    snprintf(path, KEY_SIZE, "%s" TEXT_FMT TEXT_FMT, whole ? ":" : "", TEXT_ARG(directory), TEXT_ARG(e->name));
}

/* Looks for files that have lost a write conflict. With --rw, the trash has no others. */
static void check_conflicts(struct master_writeback *m, struct pass *p, uint32_t attachment)
{
    char path[KEY_SIZE] = "";
    if (is_rw(m, attachment)) {
        struct rec_trash_entry oldest;
        if (query_core(m, MSG_trash_list, &(struct msg_trash_list){.attachment = attachment, .from_ns = 1}) < 0)
            return;
        if (wire_list_next(rec_trash_entry_desc(), &m->request.response.trash_list.entries, &oldest))
            path_in_trash(m, &oldest, path);
    }
    pthread_mutex_lock(&m->lock);
    memcpy(p->conflicted, path, sizeof(path));
    pthread_mutex_unlock(&m->lock);
}

static void note_db(struct master_writeback *m, int r)
{
    if (r < 0 && r != m->error)
        log_warn(r, "write '%s', retrying; write-back continues without it", m->path);
    m->error = r;
    m->db_current &= r == 0;
    if (r < 0 && r != -EBUSY)
        m->db = sync_db_free(m->db);
}

static void tick(struct master_writeback *m, struct wire_list reports)
{
    bool changed = renew_summary(m), lost = m->db && sync_db_is_lost(m->db);
    const struct wire_list attachments = wire_list_of(&m->summary, m->attachment_count);
    master_orphan_keys_advance(&m->orphan_keys, &attachments, &m->request);
    struct pass *p = m->passes;
    rec_for_each (writeback_attachment, attachment, &attachments)
        check_conflicts(m, p++, attachment.attachment);
    if (m->db_current && !changed && !lost && !reports.count)
        return;
    if (lost)
        m->db = sync_db_free(m->db);
    bool wanted =
        m->attachment_count || access(m->path, F_OK) == 0; /* a former leader must mark its file as outdated */
    int r = !m->db && wanted ? sync_db_open(m->path, sync_db_migrations, &m->db) : 0;
    p = m->passes;
    m->db_current = true;
    if (m->db)
        sync_db_begin(m->db, master_core_leads(m->core), clock_wall_ns());
    rec_for_each (writeback_attachment, attachment, &attachments)
        check_attachment(m, p++, &attachment);
    for (struct msg_writeback_report report; m->db && wire_list_next(msg_writeback_report_desc(), &reports, &report);)
        sync_db_step(m->db, &report);
    note_db(m, m->db ? sync_db_commit(m->db) : r);
}

static void *watch(void *arg)
{
    struct master_writeback *m = arg;
    for (bool last = false; !last;) {
        last = !thread_rest(&m->thread, clock_ns() + NS_PER_S);
        pthread_mutex_lock(&m->lock);
        struct buf bytes = m->reports;
        const struct wire_list reports = wire_list_of(&bytes, m->report_count);
        m->reports = (struct buf){};
        m->report_count = 0;
        pthread_mutex_unlock(&m->lock);
        tick(m, reports);
        buf_fini(&bytes);
    }
    return NULL;
}

int master_writeback_start(struct master_core *core, struct master_ufs *ufs, const char *dir,
                           struct master_writeback **ret)
{
    struct master_writeback *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->core = core;
    m->orphan_keys.core = core;
    m->orphan_keys.ufs = ufs;
    m->orphan_keys.thread = &m->thread;
    snprintf(m->path, sizeof(m->path), "%s/sync.db", dir);
    meta_request_init(&m->request);
    pthread_mutex_init(&m->lock, NULL);
    int r = thread_start(&m->thread, "sync", watch, m);
    if (r < 0)
        free(m);
    else
        *ret = m;
    return r;
}

void master_writeback_stop(struct master_writeback *m)
{
    if (m)
        thread_join(&m->thread);
}

struct master_writeback *master_writeback_free(struct master_writeback *m)
{
    if (!m)
        return NULL;
    master_orphan_keys_fini(&m->orphan_keys);
    sync_db_free(m->db);
    meta_request_fini(&m->request);
    buf_fini(&m->reports);
    buf_fini(&m->summary);
    free(m);
    return NULL;
}

void master_writeback_recount(struct master_writeback *m)
{
    master_orphan_keys_outdate(&m->orphan_keys);
    thread_wake(&m->thread);
}

void master_writeback_note(struct master_writeback *m, const struct msg_writeback_report *report)
{
    if ((report->outcome == WRITEBACK_RUNNING && !report->part_list.count) || report->outcome == WRITEBACK_READ)
        return;
    pthread_mutex_lock(&m->lock);
    if (m->report_count < bound(sync_rows) && m->reports.n < REPORTS_BYTES)
        m->report_count += wire_list_append(msg_writeback_report_desc(), report, &m->reports) == 0;
    pthread_mutex_unlock(&m->lock);
}

/* ---- the summary ------------------------------------------------------------------------------------------------ */

void master_writeback_each(struct master_writeback *m,
                           void (*each)(void *arg, const struct rec_writeback_attachment *attachment, uint64_t age_ms),
                           void *arg)
{
    uint64_t now = master_clock_steady_ns(&m->core->clock);
    const struct pass *p = m->passes;
    pthread_mutex_lock(&m->lock);
    const struct wire_list attachments = wire_list_of(&m->summary, m->attachment_count);
    rec_for_each (writeback_attachment, attachment, &attachments) {
        uint64_t oldest_ns = (p++)->oldest_ns;
        each(arg, &attachment, attachment.pending && oldest_ns && oldest_ns < now ? (now - oldest_ns) / NS_PER_MS : 0);
    }
    pthread_mutex_unlock(&m->lock);
}

static bool is_overdue(const struct rec_writeback_attachment *attachment, uint64_t age_ms)
{
    return age_ms > OVERDUE * attachment->max_dirty_age_ms;
}

static bool is_held_back(const struct rec_writeback_attachment *attachment)
{
    return attachment->paused && attachment->pending;
}

struct problems {
    struct buf *list;
    uint32_t count;
    const struct pass *pass; /* the scan of the next attachment's upload queue */
    bool paths;              /* the caller may see the paths of files */
    const struct master_orphan_keys *orphan_keys;
};

static void add_problem(struct problems *p, const struct rec_writeback_attachment *attachment, const char *code,
                        const char *detail)
{
    char path[META_PATH_MAX + 2];
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(attachment->path));
    const struct rec_node_info node = {
        .role = TEXT("problem"), .state = text_of(code), .address = text_of(path), .detail = text_of(detail)};
    p->count += rec_node_info_append(p->list, &node) == 0;
}

static void add_problems(void *arg, const struct rec_writeback_attachment *attachment, uint64_t age_ms)
{
    struct problems *p = arg;
    const struct pass *pass = p->pass++;
    const char *key = p->paths ? pass->blocked_key : "";
    char detail[128 + KEY_SIZE];
    snprintf(detail, sizeof(detail), "objects that cannot be written: %" PRIu64 "%s%s; see cv sync errors",
             attachment->blocked, *key ? ", such as " : "", key);
    if (attachment->blocked)
        add_problem(arg, attachment, "UNSAVED_BLOCKED", detail);
    snprintf(detail, sizeof(detail), "the trash has the only copy of %s; see cv trash list, then restore --to or purge",
             p->paths ? pass->conflicted : "a file");
    if (*pass->conflicted)
        add_problem(arg, attachment, "WRITE_CONFLICT", detail);
    snprintf(detail, sizeof(detail), "%schanges that wait: %" PRIu64 "; to save them: cv sync resume",
             attachment->paused == WRITEBACK_RESTORED ? "the namespace went back to an earlier state; " : "",
             attachment->pending);
    if (is_held_back(attachment))
        add_problem(arg, attachment, "UNSAVED_PAUSED", detail);
    snprintf(detail, sizeof(detail), "the oldest change has waited for %" PRIu64 " s; %s", age_ms / 1000,
             attachment->paused ? "write-back is paused: cv sync resume" : "see cv sync status");
    if (is_overdue(attachment, age_ms))
        add_problem(arg, attachment, "UNSAVED_OLD", detail);
    const uint64_t orphan_keys = master_orphan_keys_of(p->orphan_keys, attachment->attachment);
    snprintf(detail, sizeof(detail), "staging keys that no file owns: %" PRIu64 "; to see them: cv sync clean",
             orphan_keys);
    if (orphan_keys)
        add_problem(arg, attachment, "STRAY_KEYS", detail);
}

uint32_t master_writeback_problems(struct master_writeback *m, bool paths, struct buf *list)
{
    struct problems p = {list, 0, m->passes, paths, &m->orphan_keys};
    master_writeback_each(m, add_problems, &p);
    return p.count;
}

static void add_gauges(void *arg, const struct rec_writeback_attachment *attachment, uint64_t age_ms)
{
    struct master_gauges *g = arg;
    g->unsaved_objects += (int64_t)attachment->pending;
    g->unsaved_bytes += (int64_t)attachment->pending_bytes;
    g->unsaved_blocked += (int64_t)attachment->blocked;
    g->unsaved_paused += is_held_back(attachment);
    g->unsaved_old += is_overdue(attachment, age_ms);
}

static int64_t count_conflicted(struct master_writeback *m)
{
    int64_t count = 0;
    pthread_mutex_lock(&m->lock);
    for (uint32_t n = 0; n < m->attachment_count; n++)
        count += m->passes[n].conflicted[0] != '\0';
    pthread_mutex_unlock(&m->lock);
    return count;
}

void master_writeback_gauges(struct master_writeback *m, struct master_gauges *g)
{
    g->unsaved_objects = g->unsaved_bytes = g->unsaved_blocked = g->unsaved_paused = g->unsaved_old = 0;
    master_writeback_each(m, add_gauges, g);
    g->write_conflicts = count_conflicted(m);
    g->stray_keys = (int64_t)master_orphan_keys_total(&m->orphan_keys);
}
