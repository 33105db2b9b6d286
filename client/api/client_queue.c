/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a request's results so that they outlive its done(), and implements completion queues. */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "client/api/client_api.h"

/* ---- results ---- */

static char *copy_text(char *at, struct curvine_text *t)
{
    if (t->n)
        memcpy(at, t->p, t->n);
    t->p = at;
    return at + t->n;
}

/* Copies a request's borrowed results. One allocation holds the entries, then all texts. */
static int copy_results(struct curvine_request *q)
{
    size_t entries_size = q->entry_count * sizeof(*q->entries), n = entries_size + q->data.n + q->rest.n;
    for (uint32_t i = 0; i < q->entry_count; i++)
        n += q->entries[i].name.n;
    if (n == 0)
        return 0;
    char *owned = malloc(n);
    if (!owned)
        return -ENOMEM;
    char *at = owned + entries_size;
    struct curvine_dirent *entries = (struct curvine_dirent *)(void *)owned;
    for (uint32_t i = 0; i < q->entry_count; i++) {
        entries[i] = q->entries[i];
        at = copy_text(at, &entries[i].name);
    }
    at = copy_text(at, &q->data);
    copy_text(at, &q->rest);
    q->entries = q->entry_count ? entries : NULL;
    q->owned = owned;
    return 0;
}

static bool is_explained(int result)
{
    return result == -CV_WHICH_FILE || result == -CV_NEW_TOP;
}

static _Thread_local struct {
    int code;
    char text[1024];
} explanation;

void client_explanation_keep(struct curvine_request *q)
{
    if (!is_explained(q->result))
        return;
    explanation.code = q->data.n ? q->result : 0;
    snprintf(explanation.text, sizeof(explanation.text), "%.*s", (int)q->data.n, q->data.p ?: "");
}

const char *client_explanation(int code)
{
    return code && abs(code) == -explanation.code ? explanation.text : NULL;
}

void client_results_copy(struct curvine_request *q)
{
    if (q->result == 0 || is_explained(q->result))
        q->result = copy_results(q) ?: q->result;
    if (q->result < 0 && !is_explained(q->result)) {
        q->entries = NULL;
        q->entry_count = 0;
        q->data = q->rest = (struct curvine_text){};
    }
}

void curvine_request_free(struct curvine_request *q)
{
    if (q->owned)
        free(q->owned);
    q->owned = NULL;
    q->entries = NULL;
    q->entry_count = 0;
    q->data = q->rest = (struct curvine_text){};
}

/* ---- queues ---- */

struct curvine_queue {
    pthread_mutex_t lock; /* guards `ended` and the count of fd, which is 1 while `ended` is not empty */
    struct list ended;    /* requests, linked through their reserved words */
    int fd;
    uint32_t generation;
};

bool client_queue_is_inherited(const struct curvine_queue *queue)
{
    return queue->generation != fork_generation();
}

int curvine_queue_new(struct curvine_queue **ret)
{
    struct curvine_queue *queue cleanup(freep) = malloc(sizeof(*queue));
    if (!queue)
        return -ENOMEM;
    fork_lock();
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int r = fd < 0 ? -errno : fork_mark(fd);
    if (r < 0)
        close_fd(fd);
    fork_unlock();
    if (r < 0)
        return r;
    *queue = (struct curvine_queue){.lock = PTHREAD_MUTEX_INITIALIZER, .fd = fd, .generation = fork_generation()};
    list_init(&queue->ended);
    *ret = take(queue);
    return 0;
}

static struct curvine_request *pop(struct curvine_queue *queue)
{
    struct list *e = list_pop_front(&queue->ended);
    return e ? (struct curvine_request *)(void *)((char *)e - offsetof(struct curvine_request, reserved)) : NULL;
}

void curvine_queue_free(struct curvine_queue *queue)
{
    if (!queue || client_queue_is_inherited(queue))
        return;
    fork_lock();
    fork_unmark(queue->fd);
    close_fd(queue->fd);
    fork_unlock();
    pthread_mutex_destroy(&queue->lock);
    free(queue);
}

int curvine_queue_fd(const struct curvine_queue *queue)
{
    return client_queue_is_inherited(queue) ? -CV_FORKED : queue->fd;
}

void client_queue_put(struct curvine_request *q)
{
    struct curvine_queue *queue = q->queue;
    client_results_copy(q);
    q->done = NULL;
    pthread_mutex_lock(&queue->lock);
    if (list_empty(&queue->ended))
        eventfd_write(queue->fd, 1);
    list_push_back(&queue->ended, (struct list *)(void *)q->reserved);
    pthread_mutex_unlock(&queue->lock);
}

static int take_ended(struct curvine_queue *queue, struct curvine_request **ret, unsigned limit)
{
    unsigned count = 0;
    eventfd_t was;
    pthread_mutex_lock(&queue->lock);
    while (count < limit && !list_empty(&queue->ended))
        ret[count++] = pop(queue);
    if (count && list_empty(&queue->ended))
        eventfd_read(queue->fd, &was);
    pthread_mutex_unlock(&queue->lock);
    for (unsigned i = 0; i < count; i++)
        client_explanation_keep(ret[i]);
    return (int)count;
}

int curvine_queue_take(struct curvine_queue *queue, struct curvine_request **ret, unsigned limit, int timeout_ms)
{
    if (client_queue_is_inherited(queue))
        return -CV_FORKED;
    uint64_t until_ms = clock_ms() + (uint64_t)max(timeout_ms, 0);
    for (;;) {
        int count = take_ended(queue, ret, limit);
        uint64_t now_ms = clock_ms();
        if (count || !limit || (timeout_ms >= 0 && now_ms >= until_ms))
            return count;
        if (poll(&(struct pollfd){.fd = queue->fd, .events = POLLIN}, 1,
                 timeout_ms < 0 ? -1 : (int)(until_ms - now_ms)) < 0)
            return -errno;
    }
}
