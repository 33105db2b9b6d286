/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes a job's list of paths, and applies its filters and its byte range (job_paths.h). */
#include "job/job_paths.h"

#include <fnmatch.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"

int job_paths_add(struct job_paths *p, const char *path)
{
    size_t n = strlen(path), shared = 0;
    uint8_t head[2];
    if (n >= JOB_PATH_SIZE)
        return -ENAMETOOLONG;
    while (shared < n && path[shared] == p->last[shared])
        shared++;
    put_le16(head, (uint16_t)shared);
    int r = buf_append(&p->encoded, head, sizeof(head));
    r = r ? r : buf_append(&p->encoded, path + shared, n - shared + 1);
    memcpy(p->last, path, n + 1);
    p->count++;
    return r;
}

int job_paths_next(struct text *rest, char path[JOB_PATH_SIZE])
{
    const uint32_t head = sizeof(uint16_t);
    if (!rest->n)
        return 0;
    if (rest->n <= head)
        return -CV_BAD_MESSAGE;
    const uint32_t shared = get_le16(rest->p), n = (uint32_t)strnlen(rest->p + head, rest->n - head) + 1;
    if (head + n > rest->n || shared > strlen(path) || shared + n > JOB_PATH_SIZE)
        return -CV_BAD_MESSAGE;
    memcpy(path + shared, rest->p + head, n);
    *rest = (struct text){rest->p + head + n, rest->n - head - n};
    return 1;
}

bool job_path_is_plain(const char *name)
{
    for (;;) {
        const size_t n = strcspn(name, "/");
        if (n <= 2 && strspn(name, ".") == n)
            return false;
        if (!name[n])
            return true;
        name += n + 1;
    }
}

static bool matches(struct text given, const char *name)
{
    char pattern[JOB_PATH_SIZE];
    if (!given.n)
        return false;
    const bool anchored = memchr(given.p, '/', given.n - 1), directory = given.p[given.n - 1] == '/';
    snprintf(pattern, sizeof(pattern), TEXT_FMT "%s", TEXT_ARG(given), directory ? "*" : "");
    while (fnmatch(pattern + (pattern[0] == '/'), name, FNM_PATHNAME | FNM_LEADING_DIR) != 0) {
        name = strchr(name, '/');
        if (anchored || !name)
            return false;
        name++;
    }
    return true;
}

bool job_excludes_directory(const struct rec_job_spec *spec, const char *name_with_slash)
{
    rec_for_each (job_pattern, p, &spec->patterns)
        if (p.exclude && matches(p.pattern, name_with_slash))
            return true;
    return false;
}

bool job_wants_name(const struct rec_job_spec *spec, const char *name)
{
    bool includes = false, included = false;
    rec_for_each (job_pattern, p, &spec->patterns) {
        const bool match = matches(p.pattern, name);
        if (p.exclude && match)
            return false;
        includes |= !p.exclude;
        included |= match;
    }
    return included || !includes;
}

bool job_wants_file(const struct rec_job_spec *spec, uint64_t size, uint64_t mtime_ns)
{
    return size >= spec->size_min && (!spec->size_below || size < spec->size_below) &&
           (!spec->newer_ns || (int64_t)mtime_ns >= (int64_t)spec->newer_ns) &&
           (!spec->older_ns || (int64_t)mtime_ns < (int64_t)spec->older_ns);
}

struct job_range job_range_of(const struct rec_job_spec *spec, uint64_t size)
{
    const uint64_t begin = spec->from_end ? size - min(size, spec->length) : min(size, spec->offset);
    return (struct job_range){begin, spec->length ? begin + min(size - begin, spec->length) : size};
}
