/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the requests of this process to stores, by URI and by directory (ufs_meter.h). */
#include "ufs/ufs_meter.h"

#include <pthread.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"

#define CHAINS 1024

struct meter {
    struct meter *next;
    union store_usage usage;
    char uri[];
};

/* The counts of the stores that had requests since the last drain. The list is short, and its lock is cheap compared to
 * a request. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct meter *meters;

static struct meter *find_or_add(const char *uri)
{
    struct meter **at = &meters;
    uint32_t count = 0;
    for (; *at && strcmp((*at)->uri, uri) != 0; at = &(*at)->next)
        count++;
    if (!*at && count < bound(ufs_meters) && (*at = calloc(1, sizeof(**at) + strlen(uri) + 1)))
        memcpy((*at)->uri, uri, strlen(uri) + 1);
    return *at;
}

void ufs_meter_count(const char *uri, const struct ufs_metered *request)
{
    uint64_t waited_us = (clock_ns() - request->began_ns) / NS_PER_US;
    pthread_mutex_lock(&lock);
    struct meter *m = find_or_add(uri);
    if (m) {
        m->usage.requests[request->verb][request->outcome]++;
        m->usage.downloaded += request->downloaded;
        m->usage.uploaded += request->uploaded;
        m->usage.waited_us += waited_us;
    }
    pthread_mutex_unlock(&lock);
    ufs_meter_add_directory(&(struct rec_directory_usage){text_of(uri), text_of(request->key ?: ""), 1});
}

void ufs_meter_drain(void (*each)(void *arg, struct text uri, const union store_usage *usage), void *arg)
{
    pthread_mutex_lock(&lock);
    struct meter *m = take(meters);
    pthread_mutex_unlock(&lock);
    for (struct meter *next; m; m = next) {
        next = m->next;
        each(arg, text_of(m->uri), &m->usage);
        free(m);
    }
}

/* ---- directories ---- */

struct directory {
    struct directory *next;
    struct rec_directory_usage usage;
    char texts[];
};

static struct directories {
    struct directory *chains[CHAINS];
    uint64_t bytes;
} directories;

static struct text first_directories(struct text key, uint32_t levels)
{
    struct text part = {key.p, 0};
    for (uint32_t i = 0; i < key.n && levels; i++)
        if (key.p[i] == '/') {
            part.n = i + 1;
            levels--;
        }
    return part;
}

static bool add_within(struct rec_directory_usage u, uint64_t bytes_max)
{
    const size_t bytes = sizeof(struct directory) + u.uri.n + u.directory.n;
    struct directory **at = &directories.chains[hash_bytes(u.uri.n, u.directory.p, u.directory.n) % CHAINS];
    while (*at && !(text_equal((*at)->usage.directory, u.directory) && text_equal((*at)->usage.uri, u.uri)))
        at = &(*at)->next;
    if (!*at && directories.bytes + bytes <= bytes_max && (*at = calloc(1, bytes))) {
        (*at)->usage.uri = (struct text){memcpy((*at)->texts, u.uri.p, u.uri.n), u.uri.n};
        (*at)->usage.directory =
            (struct text){memcpy((*at)->texts + u.uri.n, u.directory.p, u.directory.n), u.directory.n};
        directories.bytes += bytes;
    }
    if (*at)
        (*at)->usage.requests += u.requests;
    return *at;
}

void ufs_meter_add_directory(const struct rec_directory_usage *usage)
{
    /* Count the directory under the first 8 components of its path, or under fewer as memory fills. Depth 8 may use a
     * quarter of the memory limit, depth 4 half of it, and so on. */
    static const uint32_t levels[] = {8, 4, 2, 1};
    struct rec_directory_usage u = *usage;
    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < array_size(levels); i++) {
        u.directory = first_directories(u.directory, levels[i]);
        if (!u.uri.n || !u.directory.n || add_within(u, bound(ufs_meter_bytes) * (i + 1) / array_size(levels)))
            break;
    }
    pthread_mutex_unlock(&lock);
}

void ufs_meter_drain_directories(void (*each)(void *arg, const struct rec_directory_usage *usage), void *arg)
{
    pthread_mutex_lock(&lock);
    const struct directories all = directories;
    directories = (struct directories){};
    pthread_mutex_unlock(&lock);
    for (size_t i = 0; i < CHAINS; i++)
        for (struct directory *d = all.chains[i], *next; d; d = next) {
            next = d->next;
            each(arg, &d->usage);
            free(d);
        }
}
