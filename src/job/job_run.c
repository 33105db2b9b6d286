/* SPDX-License-Identifier: Apache-2.0 */
/* Processes the files of one pass of a job on a pool of threads, and moves the job's cursor over them in order
 * (job_run.h). */
#include "job/job_run.h"

#include <assert.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/data/rate.h"
#include "base/thread.h"
#include "base/thread_pool.h"

struct job_run {
    struct job_run_options o;
    _Atomic bool stopped;
    _Atomic uint64_t limit;
    pthread_t walker;
    struct thread_pool pool;
    struct thread_task work;

    pthread_mutex_t mutex; /* guards the fields below, and the items once they are added */
    pthread_cond_t window_shrank, over, pace;
    bool called;                       /* the task `work` is posted to the pool */
    struct list window, fresh, parted; /* all items; those that have not begun; those with parts left to take */
    uint64_t window_count;
    unsigned grouped; /* the number of items that are in steps->group() now */
    struct rate rate;
    struct job_run_view view;
    struct buf notes;
    uint32_t new_notes, all_notes;
};

/* ---- items ------------------------------------------------------------------------------------------------------ */

struct job_item *job_item_new(uint32_t path_number, const char *top, const char *listed, const char *below)
{
    const char *const rest[] = {listed, below};
    struct job_item *item = calloc(1, sizeof(*item) + strlen(top) + strlen(listed) + strlen(below) + sizeof("//"));
    if (!item)
        return NULL;
    char *end = stpcpy(item->path, top);
    for (size_t i = 0; i < array_size(rest); i++) {
        if (*rest[i] && end > item->path && end[-1] != '/' && strcmp(item->path, ":") != 0)
            *end++ = '/';
        item->listed = i == 0 || !*listed ? end : item->listed;
        item->below = end;
        end = stpcpy(end, rest[i]);
    }
    item->path_number = path_number;
    return item;
}

static void item_free(struct job_item *item)
{
    free(item->data);
    free(item->note);
    free(item);
}

static void counters_add(struct rec_job_counters *sum, const struct rec_job_counters *more)
{
    const struct wire_desc *d = rec_job_counters_desc();
    for (unsigned i = 0; i < d->field_count; i++)
        *(uint64_t *)((char *)sum + d->fields[i].offset) +=
            *(const uint64_t *)((const char *)more + d->fields[i].offset);
}

static void resize(struct job_run *run, struct job_item *item, uint64_t bytes)
{
    run->view.bytes_total += bytes - item->bytes;
    item->bytes = bytes;
}

static void count_progress(struct job_run *run, struct job_item *item, const struct rec_job_counters *more)
{
    assert(!item->ended);
    counters_add(&item->counters, more);
    counters_add(&run->view.now, more);
    resize(run, item, max(item->bytes, item->counters.bytes));
}

void job_run_resize(struct job_run *run, struct job_item *item, uint64_t bytes)
{
    pthread_mutex_lock(&run->mutex);
    resize(run, item, max(bytes, item->counters.bytes));
    pthread_mutex_unlock(&run->mutex);
}

void job_run_count(struct job_run *run, struct job_item *item, const struct rec_job_counters *more)
{
    pthread_mutex_lock(&run->mutex);
    count_progress(run, item, more);
    pthread_mutex_unlock(&run->mutex);
}

int job_run_note(struct job_run *run, struct job_item *item, int error, const char *format, ...)
{
    char text[JOB_WHY_SIZE];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    pthread_mutex_lock(&run->mutex);
    if (!item->note && !item->error) {
        item->error = error;
        item->note = strdup(text);
    }
    pthread_mutex_unlock(&run->mutex);
    return error;
}

static struct rec_job_note note_of(const struct job_item *item)
{
    return (struct rec_job_note){.error = (uint32_t)-item->error,
                                 .path = text_of(item->path),
                                 .text = text_of(item->note && *item->note ? item->note : cv_error_text(item->error))};
}

static void settle(struct job_run *run, struct job_item *item)
{
    assert(item->counters.bytes == (item->error ? 0 : item->bytes));
    assert(item->ended && run->window_count);
    counters_add(&run->view.settled, &item->counters);
    run->view.cursor_path = item->path_number + !*item->below;
    snprintf(run->view.cursor_name, sizeof(run->view.cursor_name), "%s", item->below);
    if ((item->error || item->note) && run->all_notes < bound(job_notes)) {
        struct rec_job_note note = note_of(item);
        note.path.n = min(note.path.n, JOB_NOTE_PATH_MAX);
        const bool stored = rec_job_note_append(&run->notes, &note) == 0;
        run->new_notes += stored;
        run->all_notes += stored;
    }
    run->window_count--;
    item_free(item);
}

/* Ends an item. The counters count whole files: all bytes of one that is done, and none of one that failed. */
static void item_end(struct job_run *run, struct job_item *item)
{
    assert(!item->ended && item->parts_ended == item->parts_taken);
    struct rec_job_counters last = {.files = item->is_file, .bytes = item->bytes - item->counters.bytes};
    if (run->stopped) /* leave the item unfinished, since the stop may have caused its error */
        return;
    if (item->error) {
        const struct rec_job_note note = note_of(item);
        last = (struct rec_job_counters){
            .bytes = -item->counters.bytes, .failed = 1, .failed_files = item->is_file, .failed_bytes = item->bytes};
        if (run->o.failed)
            run->o.failed(run->o.failed_arg, &note);
    }
    count_progress(run, item, &last);
    item->ended = true;
    free(take(item->data));
    while (run->window_count && list_entry(run->window.next, struct job_item, link)->ended)
        settle(run, list_entry(list_pop_front(&run->window), struct job_item, link));
    if (run->window_count <= (run->view.counted ? 0 : bound(job_window) / 2))
        pthread_cond_signal(&run->window_shrank);
}

/* ---- threads: each function holds the mutex, except while a step runs ------------------------------------------- */

static void work(struct thread_task *task);

static bool next_joins_group(const struct job_run *run)
{
    return run->o.grouped_max && !run->limit && !list_empty(&run->fresh) &&
           list_entry(run->fresh.next, struct job_item, queue)->bytes <= JOB_SMALL_BYTES;
}

static bool has_work(const struct job_run *run)
{
    const bool waits = next_joins_group(run) && run->grouped >= run->o.grouped_max;
    return (!list_empty(&run->fresh) && !waits) || !list_empty(&run->parted);
}

/* Posts pending work to the thread pool. Threads start on demand, so that a job of one file costs one thread. */
static void post_work(struct job_run *run)
{
    if (run->stopped || run->called || !has_work(run))
        return;
    run->called = true;
    thread_pool_post(&run->pool, &run->work, work);
}

static void work_on_part(struct job_run *run)
{
    struct job_item *item = list_entry(run->parted.next, struct job_item, queue);
    assert(item->parts_ended <= item->parts_taken && item->parts_taken < item->parts);
    const uint32_t number = item->parts_taken++;
    if (item->parts_taken == item->parts)
        list_remove(&item->queue);
    if (!item->error) {
        post_work(run);
        pthread_mutex_unlock(&run->mutex);
        int r = run->o.steps->part(run->o.arg, item, number);
        pthread_mutex_lock(&run->mutex);
        item->error = item->error ? item->error : r;
    }
    if (++item->parts_ended < item->parts)
        return;
    if (!item->error && run->o.steps->end) {
        pthread_mutex_unlock(&run->mutex);
        const int r = run->o.steps->end(run->o.arg, item);
        pthread_mutex_lock(&run->mutex);
        item->error = item->error ?: r;
    }
    item_end(run, item);
}

static void work_on_fresh(struct job_run *run)
{
    assert(!list_empty(&run->fresh) && list_empty(&run->parted));
    const struct job_steps *steps = run->o.steps;
    struct job_item *items[JOB_BATCH_MAX];
    const bool is_group = next_joins_group(run);
    unsigned n = 0;
    do
        items[n++] = list_entry(list_pop_front(&run->fresh), struct job_item, queue);
    while (is_group ? n < JOB_GROUP_MAX && next_joins_group(run)
                    : steps->batch && n < JOB_BATCH_MAX && !list_empty(&run->fresh));
    run->grouped += is_group ? n : 0;
    post_work(run);
    pthread_mutex_unlock(&run->mutex);
    int r = is_group       ? steps->group(run->o.arg, items, n)
            : steps->batch ? steps->batch(run->o.arg, items, n)
                           : steps->begin(run->o.arg, items[0]);
    pthread_mutex_lock(&run->mutex);
    run->grouped -= is_group ? n : 0;
    for (unsigned i = 0; i < n; i++) {
        items[i]->error = items[i]->error ? items[i]->error : r;
        if (items[i]->parts && !items[i]->error)
            list_push_back(&run->parted, &items[i]->queue);
        else
            item_end(run, items[i]);
    }
}

static void work(struct thread_task *task)
{
    struct job_run *run = container_of(task, struct job_run, work);
    client_thread = run->o.as;
    pthread_mutex_lock(&run->mutex);
    run->called = false;
    while (!run->stopped && has_work(run)) {
        if (list_empty(&run->parted))
            work_on_fresh(run);
        else
            work_on_part(run);
    }
    pthread_mutex_unlock(&run->mutex);
}

int job_run_add(struct job_run *run, struct job_item *item)
{
    if (!item)
        return -ENOMEM;
    pthread_mutex_lock(&run->mutex);
    while (run->window_count >= bound(job_window) && !run->stopped)
        pthread_cond_wait(&run->window_shrank, &run->mutex);
    list_push_back(&run->window, &item->link);
    run->window_count++;
    run->view.files_total += item->is_file;
    run->view.bytes_total += item->bytes;
    if (item->error) {
        item_end(run, item);
    } else {
        list_push_back(&run->fresh, &item->queue);
        post_work(run);
    }
    pthread_mutex_unlock(&run->mutex);
    return run->stopped ? -ECANCELED : 0;
}

int job_run_wait_idle(struct job_run *run)
{
    pthread_mutex_lock(&run->mutex);
    while (run->window_count && !run->stopped)
        pthread_cond_wait(&run->window_shrank, &run->mutex);
    pthread_mutex_unlock(&run->mutex);
    return run->stopped ? -ECANCELED : 0;
}

int job_run_drain(struct job_run *run)
{
    pthread_mutex_lock(&run->mutex);
    run->view.counted = true;
    pthread_mutex_unlock(&run->mutex);
    return job_run_wait_idle(run);
}

static void *walk(void *arg)
{
    struct job_run *run = arg;
    client_thread = run->o.as;
    int r = run->o.steps->walk(run->o.arg);
    job_run_stop(run, r ? r : job_run_drain(run), NULL);
    return NULL;
}

/* ---- the bandwidth limit ---------------------------------------------------------------------------------------- */

uint64_t job_run_limit(const struct job_run *run)
{
    return run->limit;
}

void job_run_set_limit(struct job_run *run, uint64_t bytes_per_second)
{
    pthread_mutex_lock(&run->mutex);
    if (atomic_exchange(&run->limit, bytes_per_second) != bytes_per_second)
        run->rate = (struct rate){};
    pthread_cond_broadcast(&run->pace);
    pthread_mutex_unlock(&run->mutex);
}

int job_run_pace(struct job_run *run, uint64_t bytes, uint32_t wait_ms)
{
    uint64_t now = clock_ns(), delay_ns;
    const uint64_t deadline = now + wait_ms * NS_PER_MS,
                   slack_ns = 20 * NS_PER_MS; /* tolerance, so that a late wake-up costs no bandwidth */
    pthread_mutex_lock(&run->mutex);
    while ((delay_ns = rate_delay_ns(&run->rate, now, run->limit, slack_ns)) && !run->stopped && now < deadline) {
        thread_cond_wait(&run->pace, &run->mutex, min(now + delay_ns, deadline));
        now = clock_ns();
    }
    int r = run->stopped ? -ECANCELED : delay_ns ? -EAGAIN : 0;
    if (r == 0)
        rate_add(&run->rate, bytes);
    pthread_mutex_unlock(&run->mutex);
    return r;
}

void job_run_refund(struct job_run *run, uint64_t bytes)
{
    if (!bytes || !run->limit)
        return;
    pthread_mutex_lock(&run->mutex);
    rate_refund(&run->rate, bytes);
    pthread_cond_broadcast(&run->pace);
    pthread_mutex_unlock(&run->mutex);
}

/* ---- the run ---------------------------------------------------------------------------------------------------- */

int job_run_start(const struct job_run_options *o, struct job_run **ret)
{
    const struct rec_job *from = o->from;
    struct job_run *run = malloc(sizeof(*run));
    if (!run)
        return -ENOMEM;
    *run = (struct job_run){
        .o = *o,
        .limit = from->limit,
        .mutex = PTHREAD_MUTEX_INITIALIZER,
        .window_shrank = PTHREAD_COND_INITIALIZER,
        .over = PTHREAD_COND_INITIALIZER,
        .pace = PTHREAD_COND_INITIALIZER,
        .view = {.cursor_path = from->cursor_path,
                 .settled = from->settled,
                 .now = from->settled,
                 .files_total = from->settled.files + from->settled.failed_files,
                 .bytes_total = from->settled.bytes + from->settled.failed_bytes},
        .all_notes = from->notes,
    };
    if (from->cursor_name.n)
        snprintf(run->view.cursor_name, sizeof(run->view.cursor_name), TEXT_FMT, TEXT_ARG(from->cursor_name));
    run->o.as.give_up = &run->stopped;
    list_init(&run->window);
    list_init(&run->fresh);
    list_init(&run->parted);
    *ret = run;
    if (thread_pool_init(&run->pool, "job", min(o->threads, JOB_THREADS_MAX), 0) == 0 &&
        thread_spawn("job", 0, walk, run, &run->walker) == 0)
        return 0;
    thread_pool_fini(&run->pool);
    free(take(*ret));
    return -EAGAIN;
}

void job_run_stop(struct job_run *run, int error, const char *why)
{
    pthread_mutex_lock(&run->mutex);
    if (!atomic_exchange(&run->stopped, true) && error < 0) {
        run->view.error = error;
        snprintf(run->view.why, sizeof(run->view.why), "%s", why && *why ? why : cv_error_text(error));
    }
    pthread_cond_broadcast(&run->window_shrank);
    pthread_cond_broadcast(&run->over);
    pthread_cond_broadcast(&run->pace);
    pthread_mutex_unlock(&run->mutex);
}

struct job_run *job_run_free(struct job_run *run)
{
    if (!run)
        return NULL;
    job_run_stop(run, 0, NULL);
    pthread_join(run->walker, NULL);
    thread_pool_fini(&run->pool);
    assert(list_empty(&run->window) == !run->window_count);
    list_for_each_safe (e, &run->window)
        item_free(list_entry(e, struct job_item, link));
    buf_fini(&run->notes);
    free(run);
    return NULL;
}

bool job_run_wait(struct job_run *run, uint32_t ms)
{
    const uint64_t deadline = clock_ns() + ms * NS_PER_MS;
    pthread_mutex_lock(&run->mutex);
    while (!run->stopped && clock_ns() < deadline)
        thread_cond_wait(&run->over, &run->mutex, deadline);
    const bool over = run->stopped;
    pthread_mutex_unlock(&run->mutex);
    return over;
}

uint32_t job_run_view(struct job_run *run, struct job_run_view *ret, struct buf *notes)
{
    uint32_t moved = 0;
    pthread_mutex_lock(&run->mutex);
    *ret = run->view;
    if (notes && run->new_notes && buf_append(notes, run->notes.p, run->notes.n) == 0) {
        moved = run->new_notes;
        run->notes.n = run->new_notes = 0;
    }
    pthread_mutex_unlock(&run->mutex);
    return moved;
}
