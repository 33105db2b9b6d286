/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that polls the leader for the figures of cv top, once an interval, and finds the next leader after a
 * change. It opens no session. It publishes a result (struct top_news) in every interval, even if the leader has not
 * responded. */
#pragma once

#include "conf/common_options.h"

struct top_feed;

struct top_news {
    int error;           /* 0: rows are new; else the poll failed, and rows are unchanged */
    uint64_t silence_ms; /* the time since the leader's last response */
    struct buf rows;
};

/* Starts the thread. Errors: -EINVAL an address; those of loop_new(). */
int top_feed_start(const struct option_list *masters, uint32_t interval_ms, struct top_feed **ret);
void top_feed_stop(struct top_feed *f); /* accepts NULL */

void top_feed_set_interval(struct top_feed *f, uint32_t interval_ms);
int top_feed_fd(const struct top_feed *f); /* readable when there is news */
/* Takes the result of the latest poll of the leader, without waiting. Returns false if there is no new result. */
bool top_feed_take(struct top_feed *f, struct top_news *news);
