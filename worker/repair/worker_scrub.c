/* SPDX-License-Identifier: Apache-2.0 */
/* The scrub thread, which verifies all stored chunks against their checksums at a limited rate. */
#include "worker/repair/worker_scrub.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"

#define FORMAT  1
#define SAVE_NS (60 * NS_PER_S)

struct worker_scrub {
    struct copy_thread thread;
    struct worker_core *core;
    struct worker_audit *audit;

    /* Only this module's thread uses the following fields. */
    struct block_cursor cursor;
    uint64_t
        since_ns; /* wall clock: when the last pass began; after a start, when it ended or the directory was made */
    uint64_t saved_ns;

    pthread_mutex_t lock; /* guards all below; only the thread changes state */
    struct rec_scrub_state state;
    struct rec_scrub_order order;
    bool ordered;
};

/* ---- the saved position ---- */

static const char *path_of(const struct worker_scrub *s, const char *name, char out[PATH_MAX + 16])
{
    char home[WORKER_PATH_MAX];
    worker_volumes_home(s->core->volumes, home);
    snprintf(out, PATH_MAX + 16, "%s/%s", home, name);
    return out;
}

/* Load the scrub's saved position. Without the file, or with another format, the interval counts from the making of the
 * directory. */
static void load(struct worker_scrub *s)
{
    enum { FIELDS = 8 };
    char path[PATH_MAX + 16], line[256] = "", *at = line;
    uint64_t v[FIELDS];
    struct stat st;
    s->since_ns = stat(path_of(s, "identity", path), &st) == 0 ? (uint64_t)st.st_mtime * NS_PER_S : clock_wall_ns();
    FILE *f = fopen(path_of(s, "scrub", path), "re");
    bool has_line = f && fgets(line, sizeof(line), f);
    if (f)
        fclose(f);
    for (int i = 0; i < FIELDS; i++)
        v[i] = strtoull(at, &at, 10);
    if (!has_line || v[0] != FORMAT || *at != '\n')
        return;
    if (max(v[2], v[5]) > clock_wall_ns()) { /* with a saved time in the future, no pass would begin until then */
        log_warn(0, "ignoring '%s': it has a time in the future", path);
        return;
    }
    s->state = (struct rec_scrub_state){v[1] != 0, v[2], v[3], v[4], v[5]};
    s->cursor = (struct block_cursor){.inode = v[6], .index = (uint32_t)v[7]};
    s->since_ns = max(s->since_ns, s->state.finished_ns);
}

/* Save the scrub's position. If that fails, some data is only checked twice. */
static void save(struct worker_scrub *s)
{
    char line[256];
    const struct rec_scrub_state *t = &s->state;
    int n = snprintf(
        line, sizeof(line), "%d %u %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu32 "\n", FORMAT,
        t->running, t->requested_ns, t->checked, t->damaged, t->finished_ns, s->cursor.inode, s->cursor.index);
    s->saved_ns = clock_ns();
    (void)worker_volumes_write_home(s->core->volumes, "scrub", line, (size_t)n);
}

/* ---- one block -------------------------------------------------------------------------------------------------- */

static uint64_t rate(void *arg)
{
    const struct worker_scrub *s = arg;
    const uint64_t set = s->core->options->scrub_rate;
    return set == OPTION_AUTO ? host_scrub_rate(worker_volumes_size(s->core->volumes)) : set;
}

struct chunk {
    struct block_key key;
    uint32_t index;
};

/* Verify one chunk, and return the bytes that were read. The block is kept on its volume only for this chunk, so it may
 * move between two calls. */
static int check_chunk(struct worker_volumes *v, void *arg)
{
    const struct chunk *c = arg;
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = worker_route_take(v, &(struct rec_block){.inode = c->key.inode, .index = c->key.index}, ROUTE_LOOKUP, true,
                              &route);
    if (r < 0)
        return 0;
    r = block_inspect(worker_route_store(route), &c->key, c->index);
    if (r == -ENODATA || r == -CV_DATA_DAMAGED)
        (void)block_read_verify(worker_route_store(route), &c->key, c->index); /* drops or flags the chunk */
    return r;
}

static void check_block(struct worker_scrub *s, const struct block_info *b)
{
    bool lost = b->lost;
    for (uint32_t chunk = 0; (uint64_t)chunk * BLOCK_CHUNK_BYTES < b->length && !s->thread.base.stopping; chunk++) {
        uint64_t began_ns = clock_ns();
        struct chunk c = {{.inode = b->inode, .index = b->index, .version = b->version}, chunk};
        int r = worker_volumes_work(s->core->volumes, check_chunk, &c, sizeof(c));
        bool damaged = r == -ENODATA || r == -CV_DATA_DAMAGED;
        uint64_t bytes = r > 0 ? (uint64_t)r : 0;
        lost |= r == -CV_DATA_DAMAGED;
        pthread_mutex_lock(&s->lock);
        s->state.checked += bytes;
        s->state.damaged += damaged;
        pthread_mutex_unlock(&s->lock);
        s->core->scrubbed_bytes += bytes;
        copy_thread_pace(&s->thread, began_ns, bytes ? max(bytes, (uint64_t)BLOCK_UNIT_BYTES) : 0, rate,
                         s); /* a seek counts against the rate too */
    }
    if (lost)
        worker_lost_note(&s->core->lost, (struct rec_lost_block){b->inode, b->index, b->version});
}

/* ---- passes ----------------------------------------------------------------------------------------------------- */

/* Begin a pass if the leader has requested one, or the interval is over, unless the scrub is paused. Returns whether
 * there is a block to check now. */
static bool follow_order(struct worker_scrub *s)
{
    uint64_t interval_ns = s->core->options->scrub_interval_ms * NS_PER_MS;
    pthread_mutex_lock(&s->lock);
    bool may = s->ordered && !s->order.paused, requested = s->order.requested_ns > s->state.requested_ns;
    bool begins =
        may && (requested || (!s->state.running && interval_ns && clock_wall_ns() > s->since_ns + interval_ns));
    if (begins) {
        s->state = (struct rec_scrub_state){.running = true,
                                            .requested_ns = max(s->order.requested_ns, s->state.requested_ns),
                                            .finished_ns = s->state.finished_ns};
        s->cursor = (struct block_cursor){};
        s->since_ns = clock_wall_ns();
    }
    pthread_mutex_unlock(&s->lock);
    if (begins)
        worker_audit_request(s->audit);
    return may && s->state.running;
}

static void finish(struct worker_scrub *s)
{
    char size[24];
    pthread_mutex_lock(&s->lock);
    s->state.running = false;
    s->state.finished_ns = clock_wall_ns();
    pthread_mutex_unlock(&s->lock);
    save(s);
    log_info("the scrub has checked %s; damaged chunks: %" PRIu64, format_size(s->state.checked, size, sizeof(size)),
             s->state.damaged);
}

static void *run(void *arg)
{
    struct worker_scrub *s = arg;
    struct block_info b;
    for (int n = 0; thread_rest(&s->thread.base, n > 0 ? 0 : UINT64_MAX);) {
        if (!follow_order(s)) {
            n = 0;
            continue;
        }
        n = worker_volumes_walk(s->core->volumes, &s->cursor, &b, 1);
        if (n > 0)
            check_block(s, &b);
        else if (n == 0)
            finish(s);
        if (n > 0 && clock_ns() > s->saved_ns + SAVE_NS)
            save(s);
    }
    if (s->state.running)
        save(s);
    return NULL;
}

void worker_scrub_order(struct worker_scrub *s, const struct rec_scrub_order *order)
{
    pthread_mutex_lock(&s->lock);
    s->order = *order;
    s->ordered = true;
    pthread_mutex_unlock(&s->lock);
    thread_wake(&s->thread.base);
}

struct rec_scrub_state worker_scrub_state(struct worker_scrub *s)
{
    pthread_mutex_lock(&s->lock);
    const struct rec_scrub_state state = s->state;
    pthread_mutex_unlock(&s->lock);
    return state;
}

/* ---- lifetime ---- */

int worker_scrub_new(struct worker_core *core, struct worker_audit *audit, struct worker_scrub **ret)
{
    struct worker_scrub *s = calloc(1, sizeof(*s));
    if (!s)
        return -ENOMEM;
    pthread_mutex_init(&s->lock, NULL);
    s->core = core;
    s->audit = audit;
    load(s);
    *ret = s;
    return 0;
}

int worker_scrub_start(struct worker_scrub *s)
{
    return thread_start(&s->thread.base, "scrub", run, s);
}

struct copy_thread *worker_scrub_thread(struct worker_scrub *s)
{
    return &s->thread;
}

struct worker_scrub *worker_scrub_free(struct worker_scrub *s)
{
    if (!s)
        return NULL;
    pthread_mutex_destroy(&s->lock);
    free(s);
    return NULL;
}
