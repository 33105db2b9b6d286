/* SPDX-License-Identifier: Apache-2.0 */
/* Creates a mount's state, starts its threads, and stops them in order when the mount ends. */
#include "fuse/cvfs.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "client/client_open_file.h"
#include "client/session/client_resume.h"
#include "fuse/daemon/cvfs_daemon.h"
#include "fuse/directory/cvfs_dir.h"
#include "fuse/cvfs_mapped.h"

#define LET_GO_MS       1000 /* the wait for the kernel's last requests after unmounting */
#define LAST_CHANGES_MS 5000 /* the wait for the last changes to be committed; then cvfs_finish.h takes over */
#define RELEASES_MAX    1024u

static void fill_gauges(void *arg, void *gauges)
{
    struct cvfs *fs = arg;
    struct cvfs_gauges *g = gauges;
    pthread_mutex_lock(&fs->channel.lock);
    uint32_t busy = fs->channel.request_count - fs->channel.idle_count, reading = fs->channel.readers.reading;
    pthread_mutex_unlock(&fs->channel.lock);
    g->requests = busy > reading ? busy - reading : 0;
    const struct delegation_state delegations = client_delegation_state(fs->client);
    g->own_directories = delegations.directories;
    g->own_changes_waiting = delegations.logged - delegations.committed;
    g->handles = cvfs_handles_open(&fs->handles);
    const struct client_light_counts light = client_light_counts(fs->client);
    g->opens_light = (int64_t)light.opens;
    g->opens_promoted = (int64_t)light.promotions;
}

uint64_t cvfs_longest_wait_ns(struct cvfs *fs)
{
    uint64_t now = clock_ns(), oldest = now;
    for (uint32_t i = 0; i < fs->channel.request_count; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        uint64_t unique = atomic_load(&r->unique);
        if (!unique || !cvfs_request_ref_unique(r, unique))
            continue;
        oldest = min(oldest, r->start_ns);
        cvfs_request_unref(r);
    }
    return now - oldest;
}

int cvfs_new(const struct cvfs_config *config, struct cvfs **ret)
{
    static _Atomic uint64_t numbers;
    struct cvfs *fs cleanup(cvfs_free_p) = calloc(1, sizeof(*fs));
    if (!fs)
        return -ENOMEM;
    fs->config = *config;
    fs->options = config->options;
    fs->sync = cvfs_option_sync(config->options);
    fs->client = config->client;
    fs->state = config->state;
    fs->root = config->state->root;
    fs->write_max = config->state->write_max;
    fs->features = config->state->features;
    fs->device = config->mount ? cvfs_mount_device(config->mount) : 0;
    pthread_mutex_init(&fs->places.lock, NULL);
    pthread_mutex_init(&fs->parked.lock, NULL);
    fs->number = atomic_fetch_add(&numbers, 1) + 1;
    pthread_mutex_init(&fs->metrics_lock, NULL);
    pthread_mutex_init(&fs->interrupts.lock, NULL);
    pthread_cond_init(&fs->interrupts.changed, NULL);
    pthread_mutex_init(&fs->locks.lock, NULL);
    pthread_mutex_init(&fs->waiters.lock, NULL);
    fs->entries.seed = random_u64();
    list_init(&fs->locks.waiting);
    pthread_mutex_init(&fs->atimes.lock, NULL);
    pthread_cond_init(&fs->atimes.changed, NULL);
    cvfs_handles_init(&fs->handles);
    cvfs_retries_init(&fs->retries);
    cvfs_last_attrs_init(&fs->last_attrs);
    cvfs_groups_init(&fs->groups);
    cvfs_ahead_init(&fs->ahead);
    cvfs_sizes_init(fs);
    int r = cvfs_nodes_init(&fs->nodes);
    /* Both initializations run, so that both parts can be freed. */
    int plain = cvfs_plain_init(&fs->plain), channel = cvfs_channel_init(fs);
    r = r ? r : plain ? plain : channel;
    if (r == 0 && config->metrics)
        r = metrics_set_gauges(config->metrics, &cvfs_metric_set, fill_gauges, fs);
    if (r < 0)
        return r;
    *ret = take(fs);
    return 0;
}

static uint32_t shown_ms(const struct cvfs_options *o)
{
    return (uint32_t)max(o->entry_timeout_ms, o->attr_timeout_ms);
}

/* Starts everything but the channel. */
static int start_parts(struct cvfs *fs)
{
    bool claims = cvfs_option_delegations(fs->options);
    int r = cvfs_mapped_start();
    cvfs_closes_start(fs);
    fs->state->has_log |= claims;
    fs->state->shown_ms = max(fs->state->shown_ms, shown_ms(fs->options));
    if (r == 0)
        r = cvfs_notify_start(fs);
    if (r == 0 && fs->state->has_log)
        r = client_provisional_start(fs->client, cvfs_state_provisional(fs->state),
                                     claims ? PROVISIONAL_FILES : PROVISIONAL_NONE);
    if (r == 0 && fs->state->has_log)
        r = client_delegation_start(fs->client, cvfs_state_log(fs->state), claims);
    if (r == 0)
        r = cvfs_atimes_start(&fs->atimes, fs->client, &fs->options->mount_options, fs->options->read_only);
    fs->passes_nothing = !cvfs_may_pass_through(fs);
    if (r == 0 && fs->features & CVFS_PASSTHROUGH)
        r = cvfs_mlock_start(&fs->mlock, fs->config.state_fd);
    if (r == 0)
        r = cvfs_interrupts_start(fs);
    if (r == 0)
        r = cvfs_retries_start(fs);
    return r < 0 ? log_error(r, "start") : 0;
}

int cvfs_start(struct cvfs *fs)
{
    fs->notify.root_is_new = true;
    int r = cvfs_init_respond(fs);
    if (r < 0)
        return r;
    fs->notify.access = CVFS_ACCESS_WRITABLE;
    cvfs_access_follow(fs);
    return start_parts(fs) ?: cvfs_channel_start(fs);
}

int cvfs_resume(struct cvfs *fs, bool fault)
{
    struct list pending = LIST_INIT(pending);
    uint32_t was_shown_ms = fs->state->shown_ms;
    int r = cvfs_restore(fs, fault, &pending);
    if (r < 0)
        return log_error(r, "restore the open files");
    cvfs_entries_inherit(&fs->entries, min(was_shown_ms, fs->state->session.lease_ms), clock_ns());
    r = start_parts(fs);
    if (r < 0)
        return r;
    client_resume(fs->client, was_shown_ms);
    cvfs_repeat(fs, &pending);
    return cvfs_channel_start(fs);
}

struct release {
    struct curvine_request q;
    uint64_t number;
    sem_t ended;
};

static void on_released(struct curvine_request *q)
{
    sem_post(&container_of(q, struct release, q)->ended);
}

static void release_begin(struct cvfs *fs, struct release *r)
{
    struct cvfs_handle *h = cvfs_handle_get(&fs->handles, r->number);
    r->q = (struct curvine_request){.op = CURVINE_RELEASE,
                                    .inode = h->inode,
                                    .file = h->file,
                                    .timeout_ms = (uint32_t)fs->options->deadline_ms,
                                    .done = on_released};
    sem_init(&r->ended, 0, 0);
    if (h->dir) {
        cvfs_dir_free(h->dir);
        return on_released(&r->q);
    }
    r->q.flags = cvfs_closer_has_finished(&h->closer) ? 0 : CLIENT_RELEASE_UNFINISHED;
    curvine_submit(fs->client, &r->q);
}

static void release_end(struct cvfs *fs, struct release *r)
{
    (void)TEMP_FAILURE_RETRY(sem_wait(&r->ended));
    sem_destroy(&r->ended);
    if (r->q.result < 0)
        log_error(r->q.result, "inode %llu was open: the last writes to it may be lost",
                  (unsigned long long)r->q.inode);
    cvfs_row_close(fs, r->number);
}

/* Releases all files that are still open, so that what was written to them is kept. Many at once, since without a
 * cluster each waits for its deadline. */
static void release_all(struct cvfs *fs)
{
    struct release *many cleanup(freep) = calloc(RELEASES_MAX, sizeof(*many));
    struct release one, *releases = many ?: &one;
    const uint32_t most = many ? RELEASES_MAX : 1;
    for (uint32_t position = 0, count = most; count == most;) {
        for (count = 0; count < most && cvfs_handle_next(&fs->handles, &position, &releases[count].number); count++)
            release_begin(fs, &releases[count]);
        for (uint32_t i = 0; i < count; i++)
            release_end(fs, &releases[i]);
    }
}

void cvfs_stop(struct cvfs *fs)
{
    cvfs_notify_stop(fs);
    uint64_t until = clock_ms() + LET_GO_MS;
    while (fs->channel.thread_count && !atomic_load(&fs->channel.over) && clock_ms() < until)
        nanosleep(&(struct timespec){.tv_nsec = 5 * NS_PER_MS}, NULL);
    cvfs_locks_stop(fs);
    cvfs_channel_stop(fs);
    cvfs_mlock_stop(&fs->mlock);
    cvfs_interrupts_stop(fs);
    release_all(fs);
    cvfs_retries_stop(fs);
    cvfs_closes_stop(fs);
    cvfs_listers_wait(fs);
    cvfs_atimes_stop(&fs->atimes);
    client_provisional_settle(fs->client, LAST_CHANGES_MS);
    client_delegation_stop(fs->client, LAST_CHANGES_MS);
}

struct cvfs *cvfs_free(struct cvfs *fs)
{
    if (!fs)
        return NULL;
    cvfs_closes_stop(fs);
    cvfs_mlock_stop(&fs->mlock);
    cvfs_notify_fini(fs);
    if (fs->config.metrics)
        metrics_set_gauges(fs->config.metrics, &cvfs_metric_set, NULL, NULL);
    for (struct cvfs_block *b = fs->blocks, *next; b; b = next) {
        next = b->next;
        metrics_block_free(fs->config.metrics, &cvfs_metric_set, b->metrics);
        free(b);
    }
    cvfs_channel_fini(fs);
    cvfs_sizes_fini(fs);
    cvfs_nodes_fini(&fs->nodes);
    cvfs_plain_fini(&fs->plain);
    cvfs_ahead_fini(&fs->ahead);
    cvfs_groups_fini(&fs->groups);
    cvfs_retries_fini(&fs->retries);
    cvfs_last_attrs_fini(&fs->last_attrs);
    cvfs_handles_fini(&fs->handles);
    pthread_cond_destroy(&fs->atimes.changed);
    pthread_mutex_destroy(&fs->atimes.lock);
    cvfs_dirs_fini(&fs->parked);
    buf_fini(&fs->places.free);
    pthread_mutex_destroy(&fs->places.lock);
    buf_fini(&fs->waiters.free_rows);
    pthread_mutex_destroy(&fs->waiters.lock);
    pthread_mutex_destroy(&fs->locks.lock);
    pthread_cond_destroy(&fs->interrupts.changed);
    pthread_mutex_destroy(&fs->interrupts.lock);
    pthread_mutex_destroy(&fs->metrics_lock);
    free(fs);
    return NULL;
}
