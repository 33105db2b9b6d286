/* SPDX-License-Identifier: Apache-2.0 */
/* Parses an attachment's write-back parameters. Also recognizes the keys of marker files, such as _SUCCESS, and
 * write-back's temporary keys (attachment_writeback.h). */
#include "attachment/attachment_writeback.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <strings.h>

#include "attachment/special_name.h"
#include "base/cleanup.h"
#include "wire/message.h"
#include "wire/writeback_flags.h"

#define SECOND_MS 1000ull
#define HOUR_MS   (3600 * SECOND_MS)

static bool take_duration(const char *value, uint64_t most_ms, uint64_t *ret)
{
    return parse_duration_ms(value, ret) == 0 && *ret >= SECOND_MS && *ret <= most_ms;
}

static bool take_choice(const char *value, const char *off, const char *on, bool *ret)
{
    *ret = strcmp(value, on) == 0;
    return *ret || strcmp(value, off) == 0;
}

static unsigned slashes_in(const char *s)
{
    unsigned count = 0;
    for (; *s; s++)
        count += *s == '/';
    return count;
}

/* Removes the first pattern from a comma-separated list, and copies it to `out`. Returns false if the pattern can match
 * no name. */
static bool next_pattern(struct text *list, char out[NAME_MAX + 1])
{
    const char *comma = memchr(list->p, ',', list->n), *first = list->p;
    uint32_t n = comma ? (uint32_t)(comma - first) : list->n, taken = n + (comma != NULL);
    *list = (struct text){first + taken, list->n - taken};
    if (!n || n > NAME_MAX || memchr(first, 0, n))
        return false;
    *(char *)mempcpy(out, first, n) = '\0';
    return out[0] != '/' && out[n - 1] != '/' && !strstr(out, "//") && slashes_in(out) < MARKER_NAMES_MAX;
}

static bool take_patterns(struct text value, struct text *ret)
{
    char pattern[NAME_MAX + 1];
    for (struct text left = value; left.n;)
        if (!next_pattern(&left, pattern))
            return false;
    *ret = value;
    return true;
}

/* The suffixes of a key that patterns are matched against. ends[n] is the file's name with the n directories above it,
 * or NULL if the key has fewer. */
struct key_ends {
    const char *ends[MARKER_NAMES_MAX];
    char text[MARKER_NAMES_MAX * (NAME_MAX + 1)];
};

static void key_ends_init(struct key_ends *k, struct text key)
{
    const uint32_t n = min(key.n, (uint32_t)sizeof(k->text) - 1), skipped = key.n - n;
    unsigned found = 0;
    memset(k->ends, 0, sizeof(k->ends));
    *(char *)mempcpy(k->text, key.p + skipped, n) = '\0';
    for (uint32_t at = n; at-- && found < MARKER_NAMES_MAX;)
        if (skipped + at == 0 || key.p[skipped + at - 1] == '/')
            k->ends[found++] = k->text + at;
}

/* Returns how many bytes at the end of the key match the pattern, or 0. */
static size_t match(const struct key_ends *k, const char *pattern)
{
    const char *end = k->ends[slashes_in(pattern)];
    return end && fnmatch(pattern, end, FNM_PATHNAME) == 0 ? strlen(end) : 0;
}

bool attachment_key_is_marker(const struct attachment_writeback *m, struct text key, struct text *ret_scope)
{
    char pattern[NAME_MAX + 1];
    struct key_ends k;
    size_t longest = 0;
    if (!key.n || key.p[key.n - 1] == '/')
        return false;
    key_ends_init(&k, key);
    for (const struct special_name *s = special_names; s->pattern; s++)
        if (s->kind == SPECIAL_MARKER)
            longest = max(longest, match(&k, s->pattern));
    for (struct text left = m->markers; left.n;)
        if (next_pattern(&left, pattern))
            longest = max(longest, match(&k, pattern));
    if (longest && ret_scope)
        *ret_scope = (struct text){key.p, key.n - (uint32_t)longest};
    return longest;
}

static const char *skip_any(const char *at, const char *end, const char *set)
{
    while (at < end && *at && strchr(set, *at))
        at++;
    return at;
}

/* Returns whether the text has the form of the rest of a temporary key, after WRITEBACK_STAGING: the attachment's
 * creation time in hex, '-', and an inode number. writeback_item_staging() builds such keys. */
static bool ends_staging_name(const char *at, const char *end)
{
    const char *dash = skip_any(at, end, "0123456789abcdef");
    if (dash == at || dash == end || *dash != '-' || (at = skip_any(dash + 1, end, "0123456789")) == dash + 1)
        return false;
    at += end - at >= 2 && memcmp(at, ".d", 2) == 0 ? 2 : 0;
    return at == end || *at == '/';
}

bool attachment_key_is_staging(struct text key)
{
    const size_t n = strlen(WRITEBACK_STAGING);
    if (key.n <= n)
        return false;
    const char *end = key.p + key.n;
    for (const char *at = key.p; (at = memmem(at, (size_t)(end - at), WRITEBACK_STAGING, n)); at += n)
        if ((at == key.p || at[-1] == '/') && ends_staging_name(at + n, end))
            return true;
    return false;
}

int attachment_writeback_set(struct attachment_writeback *m, struct text name, struct text value,
                             const char **ret_expected)
{
    char s[32] = "";
    const char *expected;
    if (value.n && value.n < sizeof(s))
        memcpy(s, value.p, value.n);
    if (text_equal(name, TEXT("part_size")) && parse_size(s, &m->part_bytes) < 0)
        m->part_bytes = 0;
    if (text_equal(name, TEXT("max_dirty")))
        expected = parse_size(s, &m->max_dirty_bytes) == 0 && m->max_dirty_bytes ? NULL : "a size such as 100GiB";
    else if (text_equal(name, TEXT("max_dirty_age")))
        expected = take_duration(s, 365 * 24 * HOUR_MS, &m->max_dirty_age_ms) ? NULL : "a duration from 1s to 365d";
    else if (text_equal(name, TEXT("fence")))
        expected = take_duration(s, HOUR_MS, &m->fence_ms) ? NULL : "a duration from 1s to 1h";
    else if (text_equal(name, TEXT("conflict")))
        expected = take_choice(s, "fail", "last-wins", &m->last_wins) ? NULL : "fail or last-wins";
    else if (text_equal(name, TEXT("fsync")))
        expected = take_choice(s, "cache", "bucket", &m->fsync_bucket) ? NULL : "cache or bucket";
    else if (text_equal(name, TEXT("attributes")))
        expected = take_choice(s, "metadata", "none", &m->no_attributes) ? NULL : "metadata or none";
    else if (text_equal(name, TEXT("markers")))
        expected = take_patterns(value, &m->markers)
                       ? NULL
                       : "names or patterns after two directories at most, such as DONE,*.ready,commits/*";
    else
        return 0;
    if (ret_expected)
        *ret_expected = expected;
    return expected ? -EINVAL : 1;
}

bool attachment_has_unsaved(const struct rec_writeback_attachment *a, struct text path)
{
    struct text upper = path.n < a->path.n ? path : a->path, lower = path.n < a->path.n ? a->path : path;
    while (upper.n && upper.p[upper.n - 1] == '/')
        upper.n--;
    return a->pending &&
           (!upper.n || (memcmp(upper.p, lower.p, upper.n) == 0 && (lower.n == upper.n || lower.p[upper.n] == '/')));
}

bool attachment_has_directories(struct text uri)
{
    static const char *const schemes[] = {"file:", "hdfs:", "webhdfs:", "swebhdfs:"};
    for (size_t i = 0; i < array_size(schemes); i++)
        if (uri.n >= strlen(schemes[i]) && strncasecmp(uri.p, schemes[i], strlen(schemes[i])) == 0)
            return true;
    return false;
}

bool attachment_is_bucket(struct text uri)
{
    return uri.n > 4 && strncasecmp(uri.p, "http", 4) != 0 && strncasecmp(uri.p, "hf:", 3) != 0 &&
           !attachment_has_directories(uri);
}
