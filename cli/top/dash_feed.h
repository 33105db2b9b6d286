/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that polls the leader for the figures of cv top, once an interval, and finds the next leader after a
 * change. It opens no session. It publishes a result (struct dash_news) in every interval, even if the leader has not
 * responded. */
#pragma once

#include "conf/common_options.h"

struct dash_feed;

struct dash_news {
    int error;           /* 0: rows are new; else the poll failed, and rows are unchanged */
    uint64_t silence_ms; /* the time since the leader's last response */
    struct buf rows;
};

/* Starts the thread. Errors: -EINVAL an address; those of loop_new(). */
int dash_feed_start(const struct option_list *masters, uint32_t interval_ms, struct dash_feed **ret);
void dash_feed_stop(struct dash_feed *f); /* accepts NULL */

void dash_feed_set_interval(struct dash_feed *f, uint32_t interval_ms);
int dash_feed_fd(const struct dash_feed *f); /* readable when there is news */
/* Takes the latest news, without waiting. Returns false if there is no news. */
bool dash_feed_take(struct dash_feed *f, struct dash_news *news);
