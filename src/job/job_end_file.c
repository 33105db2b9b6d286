/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads and downloads whole objects between a store and local files (job_end.h). */
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "job/job_end.h"
#include "ufs/ufs_upload.h"

struct transfer {
    const struct job_end *end;
    struct text key;
    struct ufs_identity identity;
    int fd;
    struct ufs_fd_source source;
    struct ufs_upload upload;
    struct ufs_op get;
    struct job_watch watch;
    sem_t ended;
};

static void run_transfer(struct transfer *t, int (*start)(void *arg))
{
    t->upload.watch = t->get.watch = job_watch_init(&t->watch, t->end);
    sem_init(&t->ended, 0, 0);
    loop_call(t->end->loop, start, t);
    while (sem_wait(&t->ended) < 0)
        ;
    sem_destroy(&t->ended);
}

static void uploaded(struct ufs_upload *up)
{
    sem_post(&container_of(up, struct transfer, upload)->ended);
}

static int start_upload(void *arg)
{
    struct transfer *t = arg;
    t->upload.source = ufs_fd_source_init(&t->source, t->end->loop, t->fd);
    ufs_upload_start(t->end->ufs, &t->upload, uploaded);
    return 0;
}

int job_end_upload(const struct job_end *e, const char *key, int fd, uint64_t size, char *why)
{
    struct transfer t = {e, .fd = fd, .upload = {.key = text_of(key), .size = size}};
    run_transfer(&t, start_upload);
    snprintf(why, JOB_WHY_SIZE, "%s", t.upload.result < 0 ? t.upload.message : "");
    return t.upload.result;
}

static int write_piece(struct ufs_op *op, const void *p, size_t n)
{
    for (ssize_t done = 0; n; n -= (size_t)done, p = (const char *)p + done)
        if ((done = write(container_of(op, struct transfer, get)->fd, p, n)) < 0)
            return -errno;
    return 0;
}

static void downloaded(struct ufs_op *op)
{
    sem_post(&container_of(op, struct transfer, get)->ended);
}

static int start_download(void *arg)
{
    struct transfer *t = arg;
    ufs_get(t->end->ufs, &t->get, t->key, &t->identity, 0, t->identity.size, write_piece, downloaded);
    return 0;
}

int job_end_download(const struct job_end *e, const char *key, int fd, char *why)
{
    struct job_entry entry;
    int r = job_end_stat(e, key, &entry, why);
    if (r < 0 || !entry.identity.size)
        return r;
    struct transfer t = {e, text_of(key), entry.identity, fd};
    run_transfer(&t, start_download);
    snprintf(why, JOB_WHY_SIZE, "%s", t.get.result < 0 ? t.get.message : "");
    return t.get.result;
}
