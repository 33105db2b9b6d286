/* SPDX-License-Identifier: Apache-2.0 */
/* Loads the namespace from the database when a master starts, switches it between leading and following, and reports
 * its statistics. */
#include "meta/meta_core.h"

#include "base/bound.h"
#include "base/log.h"
#include "meta/step/meta_eviction.h"
#include "meta/access/meta_subtree.h"

#define SLOW_LISTING_SLOTS 4096u
#define CONFLICT_SLOTS     4096u

#define OVERLAY_BUCKETS (1u << 14)

static struct meta_options options_of(const struct meta_options *o)
{
    struct meta_options r = o ? *o : (struct meta_options){};
    r.memory_bytes = r.memory_bytes ? min(r.memory_bytes, 32ull << 30) : 1ull << 30;
    r.whole_dir_names = r.whole_dir_names ? min(r.whole_dir_names, META_NEEDS_MAX / 2u) : 1000;
    r.id_grant = r.id_grant ? r.id_grant : 1u << 20;
    r.slots = r.slots ? min(r.slots, (uint32_t)META_SLOTS_MAX) : 64;
    r.lease_ms = r.lease_ms ? r.lease_ms : 1000;
    r.level_max = meta_level_max(r.level_max);
    r.block_shift = r.block_shift ? max(12u, min(r.block_shift, 30u)) : META_BLOCK_SHIFT;
    r.fresh_slots =
        r.fresh_slots ?: (uint32_t)(bound(meta_fresh) * min(max(r.memory_bytes >> 26, UINT64_C(1)), UINT64_C(128)));
    r.replicas = r.replicas ? min(r.replicas, (uint32_t)META_REPLICAS_MAX) : 1;
    return r;
}

/* --- loading ----------------------------------------------------------------------------------------------------- */

struct load {
    struct meta *m;
    enum meta_table table;
    int error;
};

static bool load_row(void *arg, struct text key, struct text value)
{
    struct load *l = arg;
    const struct redo_row check = {l->table, false, key, value};
    const struct row r = {.key = (const uint8_t *)key.p,
                          .key_n = (uint16_t)key.n,
                          .value = (const uint8_t *)value.p,
                          .value_n = value.n,
                          .table = (uint8_t)l->table};
    l->error = meta_key_fits(l->table, key) ? redo_row_check(&check) : -CV_BAD_FORMAT;
    if (l->error == 0)
        row_loaded(l->m, &r);
    return l->error == 0;
}

static int load_table(struct meta *m, const struct meta_base *base, enum meta_table table)
{
    uint8_t key[META_KEY_MAX];
    struct load l = {m, table, 0};
    meta_key_id(table, 0, key);
    struct text prefix = key_of(key, 1);
    int r = base->scan(base->context, META_FAMILY_small, prefix, prefix, false, load_row, &l);
    return r < 0 ? r : l.error;
}

static int load_root(struct meta *m, const struct meta_base *base)
{
    uint8_t key[META_KEY_MAX];
    struct buf value cleanup(buf_fini) = {};
    struct meta_inode i;
    int r = base->get(base->context, META_FAMILY_inode, key_of(key, meta_key_inode(META_ROOT, key)), false, &value);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    r = meta_inode_decode(META_ROOT, key_of(value.p, (uint32_t)value.n), &i);
    if (r < 0)
        return r;
    if (!S_ISDIR(i.mode))
        return -CV_BAD_FORMAT;
    tree_put_node(&m->tree, META_ROOT, true, key_of(value.p, (uint32_t)value.n), 0);
    m->has_root = m->root_committed = true;
    return 0;
}

static int load(struct meta *m, const struct meta_base *base)
{
    uint8_t key[META_KEY_MAX];
    struct buf value cleanup(buf_fini) = {};
    int r = base->get(base->context, META_FAMILY_small, key_of(key, meta_key_state(key)), false, &value);
    if (r == -ENOENT)
        return 0; /* nothing was ever written */
    if (r == 0)
        r = meta_state_decode(key_of(value.p, (uint32_t)value.n), &m->state);
    if (r == 0 && m->state.feature_level > m->options.level_max)
        r = log_error(-CV_FORMAT_TOO_NEW,
                      "this state is of feature level %u, this program (" CV_VERSION
                      ") takes part in levels up to %u: install the version the other masters run",
                      m->state.feature_level, m->options.level_max);
    if (r == 0)
        r = load_root(m, base);
    if (r == 0)
        r = load_table(m, base, META_TABLE_session);
    if (r == 0)
        r = load_table(m, base, META_TABLE_slot);
    if (r == 0)
        r = load_table(m, base, META_TABLE_grant);
    if (r == 0)
        r = load_table(m, base, META_TABLE_attachment);
    if (r == 0)
        r = load_table(m, base, META_TABLE_counters);
    if (r == 0)
        r = load_table(m, base, META_TABLE_worker);
    if (r == 0)
        r = load_table(m, base, META_TABLE_quota);
    if (r == 0)
        r = load_table(m, base, META_TABLE_record);
    const struct meta_state *s = &m->state;
    m->now = (struct totals){s->inodes, s->directories, s->orphans, s->bytes};
    m->time_ns = s->time_ns;
    m->incarnation = s->incarnation;
    m->level = max(s->feature_level, 1u);
    return r;
}

int meta_new(const struct meta_options *o, const struct meta_base *base, struct meta **ret)
{
    struct meta *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->options = options_of(o);
    m->generation = 1;
    m->attachment_next = m->attachment_limit = m->level = 1;
    batch_init(m);
    int r = tree_init(&m->tree, m->options.memory_bytes);
    if (r == 0)
        r = row_table_init(&m->overlay, OVERLAY_BUCKETS);
    if (r == 0)
        r = session_table_init(&m->sessions);
    m->sessions.next_handle = m->options.first_handle;
    if (r == 0)
        r = quotas_init(&m->quotas);
    if (r == 0)
        r = locks_init(&m->locks);
    if (r == 0)
        r = fresh_init(&m->listed, m->options.fresh_slots);
    if (r == 0)
        r = fresh_init(&m->looked_up, m->options.fresh_slots);
    if (r == 0)
        r = fresh_init(&m->guessed, m->options.fresh_slots);
    if (r == 0)
        r = fresh_init(&m->took, SLOW_LISTING_SLOTS);
    if (r == 0)
        r = fresh_init(&m->conflicts, CONFLICT_SLOTS);
    if (r == 0)
        r = fresh_init(&m->opened, m->options.fresh_slots);
    if (r == 0)
        r = load(m, base);
    if (r == 0 && !(m->delta = delta_new(m->state.applied)))
        r = -ENOMEM;
    if (r < 0) {
        meta_free(m);
        return r;
    }
    *ret = m;
    return 0;
}

struct meta *meta_free(struct meta *m)
{
    if (!m)
        return NULL;
    batch_fini(m);
    meta_delta_free(m->immutable);
    meta_delta_free(m->delta);
    row_table_fini(&m->overlay);
    session_table_fini(&m->sessions);
    locks_fini(&m->locks);
    buf_fini(&m->fences);
    registry_fini(&m->attachments);
    registry_fini(&m->counter_rows);
    registry_fini(&m->workers);
    records_fini(m);
    quotas_fini(&m->quotas);
    fresh_fini(&m->listed);
    fresh_fini(&m->looked_up);
    fresh_fini(&m->guessed);
    fresh_fini(&m->took);
    fresh_fini(&m->conflicts);
    fresh_fini(&m->opened);
    used_fini(&m->forgetting.used);
    used_fini(&m->forgetting.shown);
    mounted_fini(&m->forgetting.mounted);
    tree_fini(&m->tree);
    free(m);
    return NULL;
}

/* --- leading and following --------------------------------------------------------------------------------------- */

static bool handles_forget(void *arg, struct session *s)
{
    struct meta *m = arg;
    while (!list_empty(&s->handles))
        handle_remove(&m->sessions, list_entry(s->handles.next, struct handle, of_session));
    return true;
}

void meta_follow(struct meta *m)
{
    m->leading = m->purge_allowed = m->space_first = m->purge_scan = false;
    m->purge_count = 0;
    m->trash = (struct trash_state){};
    used_fini(&m->forgetting.used);
    used_fini(&m->forgetting.shown);
    mounted_fini(&m->forgetting.mounted);
    m->fences.n = 0;
    registry_forget_hints(&m->counter_rows);
    slots_forget_all(m);
    locks_clear(&m->locks);
    session_each(&m->sessions, handles_forget, m);
}

static bool expect_locks(void *arg, struct session *s)
{
    if (s->uses_locks && !locker_get(arg, s->link.key))
        log_fatal(-ENOMEM, "keep a session that uses locks");
    return true;
}

void meta_set_clock(struct meta *m, struct meta_clock clock)
{
    m->clock = clock;
}

uint64_t meta_time_ns(const struct meta *m)
{
    return m->time_ns;
}

void meta_lead(struct meta *m, uint32_t epoch)
{
    assert(list_empty(&m->inflight) && m->open.op_count == 0);
    meta_follow(m);
    m->leading = true;
    m->epoch = epoch;
    m->inherited_ns = m->time_ns;
    m->quotas.walking = m->quotas.all.count > 0;
    m->quotas.walk_from = 0;
    m->migration = (struct migration){};
    session_forget_reported(&m->sessions);
    session_each(&m->sessions, expect_locks, &m->locks);
    m->inherited_ids = m->next_id = m->id_requested = max(m->id_limit, (uint64_t)META_FIRST_ID);
    m->id_limit = max(m->id_limit, m->next_id);
}

void meta_set_full(struct meta *m, bool full)
{
    m->full = full;
}

void meta_allow_purge(struct meta *m)
{
    m->purge_allowed = m->purge_scan = true;
    m->purge_cursor = m->trash.blocks_from_ns = 0;
    m->trash.kept = false;
}

bool meta_all_reported(const struct meta *m)
{
    return m->sessions.unreported == 0;
}

bool meta_session_has_reported(const struct meta *m, uint64_t session)
{
    const struct session *s = session_find(&m->sessions, session);
    return !s || s->reported || !m->leading || m->purge_allowed;
}

/* Makes the next request that purges orphans or releases trash. While some sessions have not reported their open files,
 * only files that were created under this leader are purged. The scan of orphans finds the others later. */
static bool next_purge(struct meta *m, struct meta_request *q)
{
    if (!m->purge_allowed && !m->sessions.unreported)
        return false;
    while (m->purge_count) {
        uint64_t inode = m->purge_ring[m->purge_first++ % PURGE_RING];
        m->purge_count--;
        if (is_kept_for_silent(m, inode) && !eviction_is_used(m)) /* with eviction, inner_purge() decides */
            continue;
        meta_request_inner(q, META_OP_purge, inode);
        return true;
    }
    bool walks = (m->purge_allowed || m->space_first) && m->purge_scan,
         expires = m->purge_allowed && m->trash.attachment;
    if (!walks && !expires && !m->trash.wanted_bytes && !m->trash.counts)
        return false;
    meta_request_inner(q, walks ? META_OP_purge : META_OP_trash, 0);
    return true;
}

bool meta_next_inner(struct meta *m, struct meta_request *q)
{
    if (!m->leading || !m->has_root)
        return false;
    if (m->id_requested - m->next_id < m->options.id_grant / 2) {
        meta_request_inner(q, META_OP_grant, 0);
        return true;
    }
    if (m->fences.n) {
        meta_request_inner(q, META_OP_fence, 0);
        m->fences.n -= sizeof(q->fence);
        memcpy(&q->fence, m->fences.p + m->fences.n, sizeof(q->fence));
        return true;
    }
    const uint32_t converting = migration_next_attachment(m);
    if (converting) {
        meta_request_inner(q, META_OP_convert, converting);
        return true;
    }
    m->quotas.purge_first = !m->quotas.purge_first;
    if ((m->quotas.purge_first || !m->quotas.walking) && next_purge(m, q))
        return true;
    if (m->quotas.walking)
        meta_request_inner(q, META_OP_quota_walk, 0);
    return m->quotas.walking;
}

/* --- rotating the delta ------------------------------------------------------------------------------------------ */

struct meta_delta_load meta_delta_load(const struct meta *m)
{
    const struct meta_delta *d = m->delta;
    return (struct meta_delta_load){
        .rows = d->table.count,
        .operations = d->operations,
        .bytes = d->bytes + d->order.bytes,
        .from_applied = d->from_applied,
        .has_immutable = m->immutable != NULL,
    };
}

struct meta_delta *meta_delta_rotate(struct meta *m)
{
    if (m->immutable || m->state.applied == m->delta->from_applied)
        return NULL;
    struct meta_delta *fresh = delta_new(m->state.applied);
    if (!fresh)
        return NULL;
    m->immutable = m->delta;
    m->immutable->state = m->state;
    m->delta = fresh;
    return m->immutable;
}

void meta_delta_written(struct meta *m, struct meta_delta *d)
{
    assert(d == m->immutable);
    m->immutable = NULL;
    m->generation++;
}

/* --- figures ----------------------------------------------------------------------------------------------------- */

bool meta_is_formatted(const struct meta *m)
{
    return m->has_root;
}

uint32_t meta_incarnation(const struct meta *m)
{
    return m->incarnation;
}

uint32_t meta_level(const struct meta *m)
{
    return m->level;
}

uint64_t meta_applied(const struct meta *m)
{
    return m->state.applied;
}

uint64_t meta_digest(const struct meta *m)
{
    return m->state.digest;
}

uint64_t meta_batch_last_committed(const struct meta *m)
{
    return m->batch_committed;
}

bool meta_session_exists(const struct meta *m, uint64_t session)
{
    const struct session *s = session_find(&m->sessions, session);
    return s && (s->now_open || s->committed_open);
}

bool meta_session_is_of(const struct meta *m, uint64_t session, const struct meta_rights *rights)
{
    return meta_session_exists(m, session) && session_is_of(session_find(&m->sessions, session), rights);
}

bool meta_holder_is_revoked(const struct meta *m, uint64_t holder)
{
    char key[HOLDER_TEXT_SIZE];
    struct rec_record record;
    return holder_is_key(holder) && !meta_record_find(m, RECORD_KEY, text_of(auth_holder_text(holder, key)), &record);
}

struct sessions_walk {
    bool (*each)(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles);
    void *arg;
};

static bool notify_session(void *arg, struct session *s)
{
    struct sessions_walk *w = arg;
    const struct meta_session_row row = session_row(s);
    return !s->now_open || w->each(w->arg, s->link.key, &row, s->handle_count);
}

void meta_sessions(const struct meta *m,
                   bool (*each)(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles),
                   void *arg)
{
    struct sessions_walk w = {each, arg};
    session_each(&m->sessions, notify_session, &w);
}

void meta_on_effect(struct meta *m, void (*effect)(void *arg, const struct meta_effect *e), void *arg)
{
    m->effect = effect;
    m->effect_arg = arg;
}

void meta_on_removal(struct meta *m,
                     void (*removed)(void *arg, const struct meta_request *q, const struct meta_removal *r), void *arg)
{
    m->removed = removed;
    m->removed_arg = arg;
}

bool meta_session_find(const struct meta *m, uint64_t session, struct meta_session_row *ret)
{
    const struct session *s = session_find(&m->sessions, session);
    if (s)
        *ret = session_row(s);
    return s != NULL;
}

void meta_on_place(struct meta *m,
                   uint32_t (*place)(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                                     uint64_t *ret),
                   void *arg)
{
    m->place = place;
    m->place_arg = arg;
}

void meta_on_checked(struct meta *m, bool (*checked)(void *arg, uint64_t worker))
{
    m->checked = checked;
}

void meta_stats(const struct meta *m, struct meta_stats *ret)
{
    *ret = (struct meta_stats){
        .state = m->state,
        .level = max(m->state.feature_level, 1u),
        .level_max = m->options.level_max,
        .sessions = m->sessions.open_sessions,
        .handles = m->sessions.handles.count,
        .tree_bytes = tree_bytes(&m->tree),
        .tree_budget = m->tree.budget,
        .nodes = m->tree.file_count + m->tree.directory_count,
        .overlay_rows = m->overlay.count,
        .delta_rows = m->delta->table.count + (m->immutable ? m->immutable->table.count : 0),
        .delta_bytes = m->delta->bytes + (m->immutable ? m->immutable->bytes : 0),
        .prepare_again = m->prepare_again,
        .forgotten = m->forgetting.files,
    };
}
