/* SPDX-License-Identifier: Apache-2.0 */
/* Orders the backups of a schedule, and decides which of them to keep (backup_series.h). */
#include "cli/backup/backup_series.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/data/search.h"

#define CLUSTER_END (sizeof("curvine-01234567-") - 1)
#define TIME_FORMAT "%Y%m%d-%H%M%S"
#define DAY_MS      (24ull * 3600 * 1000)
#define DAYS_KEPT   7
#define WEEKS_KEPT  8

void backup_series_fini(struct backup_series *s)
{
    free(s->all);
}

void backup_name(struct uuid cluster, uint64_t made_ns, char out[BACKUP_NAME_SIZE])
{
    const time_t made = (time_t)(made_ns / NS_PER_S);
    char id[UUID_STRING], when[16];
    struct tm tm;
    strftime(when, sizeof(when), TIME_FORMAT, gmtime_r(&made, &tm));
    snprintf(out, BACKUP_NAME_SIZE, "curvine-%.8s-%s.%03uZ", uuid_format(cluster, id), when,
             (unsigned)(made_ns / NS_PER_MS % 1000));
}

static bool parse(struct text name, struct backup_entry *ret)
{
    struct tm tm = {};
    if (name.n != BACKUP_NAME_SIZE - 1 || memcmp(name.p, "curvine-", strlen("curvine-")) != 0 ||
        name.p[name.n - 1] != 'Z')
        return false;
    snprintf(ret->name, sizeof(ret->name), TEXT_FMT, TEXT_ARG(name));
    if (!strptime(ret->name + CLUSTER_END, TIME_FORMAT ".", &tm))
        return false;
    ret->made_ms = (uint64_t)timegm(&tm) * 1000;
    return true;
}

bool backup_is_name(struct text name)
{
    struct backup_entry e;
    return parse(name, &e);
}

bool backup_same_cluster(const char *name, const char *other)
{
    return strncmp(name, other, CLUSTER_END) == 0;
}

int backup_series_add(struct backup_series *s, struct text name, bool whole)
{
    struct backup_entry e = {.whole = whole};
    if (!parse(name, &e))
        return 0;
    const uint32_t at = search_first(i, s->count, strcmp(s->all[i].name, e.name) >= 0);
    if (at < s->count && strcmp(s->all[at].name, e.name) == 0) {
        s->all[at].whole |= whole;
        return 0;
    }
    struct backup_entry *all = reallocarray(s->all, s->count + 1ul, sizeof(*all));
    if (!all)
        return -ENOMEM;
    memmove(all + at + 1, all + at, (s->count++ - at) * sizeof(*all));
    all[at] = e;
    s->all = all;
    return 0;
}

static bool is_older(const struct backup_entry *a, const struct backup_entry *b)
{
    return a->incarnation != b->incarnation ? a->incarnation < b->incarnation
           : a->index != b->index           ? a->index < b->index
                                            : strcmp(a->name, b->name) < 0;
}

void backup_series_order(struct backup_series *s)
{
    for (struct backup_entry *a = s->all; a < s->all + s->count; a++)
        for (struct backup_entry *b = a + 1; b < s->all + s->count && backup_same_cluster(a->name, b->name); b++) {
            const struct backup_entry first = *a;
            if (a->incarnation && b->incarnation && is_older(b, a)) {
                *a = *b;
                *b = first;
            }
        }
}

int backup_series_newest(const struct backup_series *s, const char *like, const char **ret)
{
    const char *newest = NULL;
    for (uint32_t i = 0; i < s->count; i++) {
        if (!s->all[i].whole || (like && !backup_same_cluster(s->all[i].name, like)))
            continue;
        if (newest && !backup_same_cluster(s->all[i].name, newest))
            return -ENOTUNIQ;
        newest = s->all[i].name;
    }
    if (newest)
        *ret = newest;
    return newest ? 0 : -ENOENT;
}

static bool is_first_of(uint64_t span_ms, const struct backup_series *s, const struct backup_entry *e)
{
    for (const struct backup_entry *older = s->all; older < e; older++)
        if (older->whole && older->made_ms / span_ms == e->made_ms / span_ms &&
            backup_same_cluster(older->name, e->name))
            return false;
    return true;
}

void backup_series_thin(struct backup_series *s, const char *newest, uint32_t keep, uint64_t every_ms)
{
    uint32_t last = 0, intervals = 0, days = 0, weeks = 0;
    bool later = true;
    for (uint32_t i = s->count; i--;) {
        struct backup_entry *e = &s->all[i];
        later &= strcmp(e->name, newest) != 0;
        e->kept = !backup_same_cluster(e->name, newest) || (e->whole ? later : strcmp(e->name, newest) > 0);
        if (e->kept || !e->whole)
            continue;
        e->kept = last++ < max(keep, 1u);
        e->kept |= is_first_of(max(every_ms, (uint64_t)1), s, e) && intervals++ < keep;
        e->kept |= is_first_of(DAY_MS, s, e) && days++ < DAYS_KEPT;
        e->kept |= is_first_of(7 * DAY_MS, s, e) && weeks++ < WEEKS_KEPT;
    }
}
