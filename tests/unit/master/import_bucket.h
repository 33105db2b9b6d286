/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An S3 bucket for the simulation. It stands in for libcurl, so the real code signs, queues, retries and parses. Each
 * key keeps its history, by which answers are judged. The size of an object is its version.
 */
#pragma once

#include <stdio.h>

#include "base/hash.h"
#include "tests/unit/master/import_clock.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_transfer.h"

#define HISTORY_MAX 12

struct key {
    char text[24];
    uint32_t count;
    struct change {
        uint64_t at_ns;
        uint32_t version; /* 0: there is no object */
    } changes[HISTORY_MAX];
};

enum outage { NO_OUTAGE, THROTTLES, REFUSES_CONNECTIONS, IS_SILENT, DENIES, OUTAGES };

static struct {
    struct key *keys; /* sorted */
    uint32_t count, versions;
    uint32_t page_keys, page_ms, head_ms; /* the times vary by a half with `jitters` */
    uint32_t throttled_percent;
    bool jitters, reversed, without_tokens;
    const char *denied; /* requests with this in their URL get 403; may be NULL */
    enum outage outage;
    uint64_t heads, lists, trace;
    uint32_t in_flight, most_in_flight;
    struct list exchanges;
} bucket;

static uint32_t version_of(const struct key *k)
{
    return k->changes[k->count - 1].version;
}

static void key_change(struct key *k, bool is_there)
{
    if (k->count < HISTORY_MAX)
        k->changes[k->count++] = (struct change){sim.now, is_there ? ++bucket.versions : 0};
}

/* Did it have this version at some time since then? UINT32_MAX: any object. */
static bool key_had(const struct key *k, uint32_t version, uint64_t since_ns)
{
    for (uint32_t i = k->count; i--;) {
        if (k->changes[i].version == version || (version == UINT32_MAX && k->changes[i].version))
            return true;
        if (k->changes[i].at_ns < since_ns)
            break;
    }
    return false;
}

static uint32_t key_seek(const char *text)
{
    uint32_t low = 0, high = bucket.count;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (strcmp(bucket.keys[middle].text, text) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct key *key_find(const char *text)
{
    const uint32_t at = key_seek(text);
    return at < bucket.count && strcmp(bucket.keys[at].text, text) == 0 ? &bucket.keys[at] : NULL;
}

/* "DIRECTORY/f0000" and so on. Directories are added in order. */
static void bucket_fill(const char *directory, uint32_t files)
{
    bucket.keys = reallocarray(bucket.keys, bucket.count + files, sizeof(*bucket.keys));
    for (uint32_t i = 0; i < files; i++) {
        struct key *k = &bucket.keys[bucket.count++];
        *k = (struct key){.count = 1, .changes = {{0, ++bucket.versions}}};
        snprintf(k->text, sizeof(k->text), "%s/f%05u", directory, i);
        ck_assert(bucket.count == 1 || strcmp(k[-1].text, k->text) < 0);
    }
}

/* ---- answers ---- */

struct exchange {
    struct list link;
    struct loop_timer timer;
    struct ufs_transfer *t;
    char url[400];
    bool is_head, delivering, dropped;
    uint32_t ms;
    struct buf body;
};

static void query_field(const char *url, const char *name, char ret[64])
{
    const char *p = strstr(url, name);
    for (p = p ? p + strlen(name) : ""; *p && *p != '&'; p++) {
        *ret++ = *p == '%' ? (char)strtoul((char[]){p[1], p[2], 0}, NULL, 16) : *p;
        p += *p == '%' ? 2 : 0;
    }
    *ret = '\0';
}

static void answer_list(struct exchange *x)
{
    char prefix[64], after[64], token[64], most[64], end[80], entry[24], last[24] = "";
    const bool delimits = strstr(x->url, "delimiter=");
    query_field(x->url, "prefix=", prefix);
    query_field(x->url, "start-after=", after);
    query_field(x->url, "continuation-token=", token);
    query_field(x->url, "max-keys=", most);
    snprintf(end, sizeof(end), "%s\x7f", prefix);
    const uint32_t first = max(key_seek(prefix), key_seek(bucket.reversed || !*token ? after : token)),
                   stop = key_seek(end);
    uint32_t left = min((uint32_t)strtoul(most, NULL, 10), bucket.page_keys);
    bool more = false;
    buf_printf(&x->body, "<ListBucketResult><KeyCount>1</KeyCount>");
    for (uint32_t i = first; i < stop && !more; i++) {
        const struct key *k = &bucket.keys[bucket.reversed ? first + stop - 1 - i : i];
        char *slash = delimits ? strchr(strcpy(entry, k->text) + strlen(prefix), '/') : (strcpy(entry, k->text), NULL);
        if (slash)
            slash[1] = '\0';
        const int order = !*token ? 1 : bucket.reversed ? strcmp(token, entry) : strcmp(entry, token);
        if (!version_of(k) || order <= 0 || strcmp(entry, after) <= 0 || strcmp(entry, last) == 0 || (more = !left--))
            continue;
        strcpy(last, entry);
        if (slash)
            buf_printf(&x->body, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", entry);
        else
            buf_printf(&x->body, "<Contents><Key>%s</Key><ETag>%u</ETag><Size>%u</Size></Contents>", entry,
                       version_of(k), version_of(k));
    }
    if (more && !bucket.without_tokens)
        buf_printf(&x->body, "<NextContinuationToken>%s</NextContinuationToken>", last);
    buf_printf(&x->body, "<IsTruncated>%s</IsTruncated></ListBucketResult>", more ? "true" : "false");
}

static void answer_head(struct exchange *x)
{
    const struct key *k = key_find(strstr(x->url, "/data/") + strlen("/data/"));
    if (k && version_of(k))
        buf_printf(&x->t->head, "etag: \"%u\"\r\ncontent-length: %u\r\n", version_of(k), version_of(k));
    else
        x->t->status = 404;
}

/* NOLINTBEGIN(bugprone-reserved-identifier) */
WRAPS(ufs_transfer_start);
WRAPS(ufs_transfer_cancel);
WRAPS(ufs_transfer_drop);
/* NOLINTEND(bugprone-reserved-identifier) */

static void exchange_free(struct exchange *x)
{
    loop_timer_stop(NULL, &x->timer);
    list_remove(&x->link);
    bucket.in_flight--;
    REAL(ufs_transfer_drop)(x->t);
    buf_fini(&x->body);
    free(x);
}

static void deliver(struct loop_timer *timer)
{
    struct exchange *x = container_of(timer, struct exchange, timer);
    struct ufs_transfer *t = x->t;
    struct transfer_news news = {.ended = t->news.ended = true};
    list_init(&news.pieces);
    t->responded_ns = t->code == CURLE_OK ? sim.now : 0;
    t->status = t->code == CURLE_OK ? t->status : 0;
    if (t->status == 200 && x->body.n) {
        struct ufs_piece *piece = ufs_piece_new((uint32_t)x->body.n);
        memcpy(piece->bytes, x->body.p, piece->n = (uint32_t)x->body.n);
        list_push_back(&news.pieces, &piece->link);
        t->pieces_out++;
    }
    x->delivering = true;
    t->on_news(t, &news);
    ufs_pieces_free(&news.pieces);
    ck_assert(x->dropped);
    exchange_free(x);
}

/* The request arrives at some time between its start and its answer. */
static void arrive(struct loop_timer *timer)
{
    struct exchange *x = container_of(timer, struct exchange, timer);
    const struct ufs_http_request *q = x->t->user;
    x->t->status = 200;
    if (bucket.outage == IS_SILENT) {
        const uint64_t left_ms = (q->deadline_ns - min(q->deadline_ns, sim.now)) / NS_PER_MS;
        x->t->code = CURLE_OPERATION_TIMEDOUT;
        x->ms = (uint32_t)min(max(left_ms, (uint64_t)q->response_ms), (uint64_t)30000);
    } else if (bucket.outage == REFUSES_CONNECTIONS) {
        x->t->code = CURLE_COULDNT_CONNECT;
        x->ms = 1;
    } else if (bucket.outage == THROTTLES || below(100) < bucket.throttled_percent) {
        x->t->status = 503;
        x->ms = min(x->ms, 20u);
    } else if (bucket.outage == DENIES || (bucket.denied && strstr(x->url, bucket.denied))) {
        x->t->status = 403;
    } else {
        x->is_head ? answer_head(x) : answer_list(x);
    }
    sim_after(timer, x->ms, deliver);
}

static struct exchange *exchange_of(const struct ufs_transfer *t)
{
    list_for_each (e, &bucket.exchanges)
        if (list_entry(e, struct exchange, link)->t == t)
            return list_entry(e, struct exchange, link);
    abort();
}

int WRAP(ufs_transfer_start)(struct ufs_transfer *t, struct ufs_connections *c)
{
    const struct ufs_http_request *q = t->user;
    struct exchange *x = calloc(1, sizeof(*x));
    x->t = t;
    x->is_head = strcmp(q->method, "HEAD") == 0;
    snprintf(x->url, sizeof(x->url), "%s", q->url);
    ++*(x->is_head ? &bucket.heads : &bucket.lists);
    if (getenv("TRACE"))
        printf("%.3f %s %s\n", (double)sim.now / NS_PER_S, q->method, x->url);
    bucket.trace = hash_bytes(bucket.trace, x->url, strlen(x->url));
    x->ms = x->is_head || strstr(x->url, "max-keys=1&") ? bucket.head_ms : bucket.page_ms;
    x->ms = bucket.jitters ? x->ms / 2 + below(x->ms) : x->ms;
    const uint32_t way_ms = bucket.jitters ? below(min(x->ms, 50u) + 1) : 0;
    x->ms -= way_ms;
    t->began_ns = sim.now;
    list_push_back(&bucket.exchanges, &x->link);
    bucket.in_flight++;
    bucket.most_in_flight = max(bucket.most_in_flight, bucket.in_flight);
    sim_after(&x->timer, way_ms, arrive);
    return 0;
}

void WRAP(ufs_transfer_cancel)(struct ufs_transfer *t)
{
    struct exchange *x = exchange_of(t);
    if (x->delivering)
        return;
    t->code = CURLE_ABORTED_BY_CALLBACK;
    sim_after(&x->timer, 0, deliver);
}

void WRAP(ufs_transfer_drop)(struct ufs_transfer *t)
{
    struct exchange *x = t ? exchange_of(t) : NULL;
    if (x && x->delivering)
        x->dropped = true;
    else if (x)
        exchange_free(x);
}
