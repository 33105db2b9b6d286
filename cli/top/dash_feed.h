/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread that asks the leader, once a tick, and finds the next leader. It opens no session. It leaves news at every
 * tick, also when nobody answers.
 */
#pragma once

#include "conf/common_options.h"

struct dash_feed;

struct dash_news {
    int error;           /* 0: rows are new. Else why nobody answered, and rows are unchanged */
    uint64_t silence_ms; /* since the last response */
    struct buf rows;
};

/* Errors: -EINVAL an address; those of loop_new(). */
int dash_feed_start(const struct option_list *masters, uint32_t interval_ms, struct dash_feed **ret);
void dash_feed_stop(struct dash_feed *f); /* NULL is fine */

void dash_feed_set_interval(struct dash_feed *f, uint32_t interval_ms);
int dash_feed_fd(const struct dash_feed *f); /* readable when there is news */
/* Does not wait. Returns false: there is none. */
bool dash_feed_take(struct dash_feed *f, struct dash_news *news);
