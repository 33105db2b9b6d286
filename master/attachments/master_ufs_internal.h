/* SPDX-License-Identifier: Apache-2.0 */
/* What master_ufs.c shares with the preflight in master_ufs_check.c. */
#pragma once

#include <pthread.h>

#include "base/clock.h"
#include "master/attachments/master_ufs.h"

#define CHECK_NS (15 * NS_PER_S) /* the time limit of a store's check before it is attached */

struct master_ufs {
    struct loop *loop;
    bool started;
    _Atomic bool attachments_changed;
    int (*describe)(void *arg, uint32_t attachment, struct rec_attachment *ret, struct buf *texts);
    void *arg;
    pthread_mutex_t lock; /* guards the list of attachments against readers on other threads */
    struct list attachments;
    struct list checks; /* the running preflights */
    uint32_t closing;   /* stores that are closing, and pending jobs */
    bool refusing, stopping;
    struct ufs_counters closed; /* the sums of the closed stores */
    uint64_t stale_responses;   /* responses with stale metadata, for all attachments; guarded by `lock` */
};

void master_ufs_close(struct master_ufs *u, struct ufs *ufs);
void master_ufs_stop_if_done(struct master_ufs *u);

char *master_ufs_copy_text(struct text t); /* NULL: no memory, or t has a zero byte */
/* Copies the parameters into the form that ufs_open() takes. Errors: -ENOMEM; -EINVAL. */
int master_ufs_copy_params(const struct wire_list *list, struct ufs_param **ret, unsigned *count);
void master_ufs_free_params(struct ufs_param *p, unsigned count);
