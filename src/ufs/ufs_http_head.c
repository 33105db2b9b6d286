/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the header lines of an HTTP response into the results of its request. */
#include "ufs/ufs_http_head.h"

#include <curl/curl.h>
#include <stdio.h>
#include <strings.h>

#include "base/clock.h"
#include "base/os/this_cluster.h"

static bool header_value(const char *line, size_t n, const char *name, struct text *ret)
{
    size_t k = strlen(name);
    if (n <= k || strncasecmp(line, name, k) != 0 || line[k] != ':')
        return false;
    const char *p = line + k + 1, *end = line + n;
    while (p < end && (*p == ' ' || *p == '"'))
        p++;
    while (end > p && (end[-1] == '\r' || end[-1] == '\n' || end[-1] == '"' || end[-1] == ' '))
        end--;
    *ret = (struct text){p, (uint32_t)(end - p)};
    return true;
}

static void copy_text(char *to, size_t size, struct text from)
{
    snprintf(to, size, TEXT_FMT, TEXT_ARG(from));
}

static void give_header(struct ufs_http_request *q, const char *line, size_t n)
{
    const char *colon = memchr(line, ':', n), *end = line + n;
    if (!colon || !q->header)
        return;
    const char *p = colon + 1;
    while (p < end && *p == ' ')
        p++;
    while (end > p && (unsigned char)end[-1] <= ' ')
        end--;
    q->header(q, (struct text){line, (uint32_t)(colon - line)}, (struct text){p, (uint32_t)(end - p)});
}

static void read_line(struct ufs_http_request *q, const char *line, size_t n)
{
    struct text v;
    char number[64];
    give_header(q, line, n);
    if (header_value(line, n, "etag", &v)) {
        q->weak_etag = v.n > 2 && v.p[0] == 'W' && v.p[1] == '/';
        if (q->weak_etag)
            v = (struct text){v.p + 2 + (v.p[2] == '"'), v.n - 2 - (v.p[2] == '"')};
        copy_text(q->etag, sizeof(q->etag), v);
    } else if (header_value(line, n, "last-modified", &v)) {
        copy_text(number, sizeof(number), v);
        time_t t = curl_getdate(number, NULL);
        q->mtime_ns = t > 0 ? (uint64_t)t * NS_PER_S : 0;
    } else if (header_value(line, n, "content-length", &v)) {
        copy_text(number, sizeof(number), v);
        q->length = strtoll(number, NULL, 10);
    } else if (header_value(line, n, "content-range", &v)) {
        copy_text(number, sizeof(number), v);
        unsigned long long start, total;
        const char *slash = strchr(number, '/');
        if (sscanf(number, "bytes %llu-", &start) == 1)
            q->range_start = (int64_t)start;
        if (slash && sscanf(slash, "/%llu", &total) == 1)
            q->range_total = (int64_t)total;
    } else if (header_value(line, n, "retry-after", &v)) {
        copy_text(number, sizeof(number), v);
        q->retry_after_ms = (uint32_t)min(strtoul(number, NULL, 10), 3600ul) * 1000;
    } else if (header_value(line, n, "x-amz-bucket-region", &v)) {
        copy_text(q->region, sizeof(q->region), v);
    } else if (header_value(line, n, CLUSTER_HEADER, &v)) {
        q->of_gateway = true;
    } else if (header_value(line, n, "date", &v)) {
        copy_text(number, sizeof(number), v);
        q->date_s = max((int64_t)curl_getdate(number, NULL), (int64_t)0);
    }
}

void ufs_http_head_read(struct ufs_http_request *q, const struct buf *head)
{
    for (size_t at = 0, n; at < head->n; at += n) {
        const char *line = (const char *)head->p + at, *end = memchr(line, '\n', head->n - at);
        n = end ? (size_t)(end + 1 - line) : head->n - at;
        read_line(q, line, n);
    }
}
