/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the worker's table of options from worker_options.def, and validates their values. */
#include "worker/conf/worker_options.h"

#include <errno.h>
#include <stdio.h>

#include "base/error.h"
#include "conf/common_options.h"
#include "worker/conf/worker_dir.h"

#define FILL_RATE_MIN    (1u << 20) /* one chunk a second: at a lower rate readers miss their deadlines */
#define BUFFER_BYTES_MIN (16u << 20)

#define OPTIONS_DEF    "worker/conf/worker_options.def"
#define OPTIONS_STRUCT struct worker_options
static const struct option_def rows[] = {
#include "conf/option_rows.h"
};

static int check_dirs(const struct option_list *dirs, char *why, size_t why_size)
{
    struct worker_dir dir, other;
    for (uint32_t i = 0; i < dirs->n; i++) {
        int r = worker_dir_parse(dirs->items[i], &dir);
        if (r < 0) {
            snprintf(why, why_size, "dirs: '%s' %s", dirs->items[i],
                     r == -ENODEV ? "has an unknown tier: write " TIER_NAMES : "is no directory: " WORKER_DIR_FORM);
            return r;
        }
        for (uint32_t k = 0; k < i; k++)
            if (worker_dir_parse(dirs->items[k], &other) == 0 && worker_dirs_overlap(dir.path, other.path)) {
                snprintf(why, why_size, "dirs: a directory is given twice, or one lies in the other: '%s' and '%s'",
                         dirs->items[k], dirs->items[i]);
                return -EEXIST;
            }
    }
    return 0;
}

static int check(const void *options, char *why, size_t why_size)
{
    const struct worker_options *o = options;
    if (check_dirs(&o->dirs, why, why_size) < 0)
        return -CV_CONFIG_BAD;
    if (o->fill_rate && o->fill_rate < FILL_RATE_MIN) {
        snprintf(why, why_size, "fill_rate: the lowest limit is 1MiB; 0 means no limit");
        return -CV_CONFIG_BAD;
    }
    if (o->upload_rate && o->upload_rate < FILL_RATE_MIN) {
        snprintf(why, why_size, "upload_rate: the lowest limit is 1MiB; 0 means no limit");
        return -CV_CONFIG_BAD;
    }
    if (o->buffer_bytes && o->buffer_bytes < BUFFER_BYTES_MIN) {
        snprintf(why, why_size, "buffer_bytes: a worker needs at least 16MiB; 0 means a size that suits the host");
        return -CV_CONFIG_BAD;
    }
    if (o->cache_bytes && o->cache_bytes < WORKER_CAPACITY_MIN) {
        snprintf(why, why_size, "cache_bytes: the smallest cache has 64MiB; 0 means the size in dirs");
        return -CV_CONFIG_BAD;
    }
    return ports_check(o->listen, o->port, o->http_listen, o->http_port, why, why_size);
}

const struct option_section worker_section = {
    OPTION_SECTION("worker", "cv-worker: the data cached on this host", struct worker_options, rows),
    .check = check,
};
