/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the keys of hf:// and the names of repositories (hub_key.h). */
#include "ufs/hub/hub_key.h"

#include <fnmatch.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "ufs/ufs_text.h"

#define SEPARATOR "--"

/* Removes the prefix `start` from the text, if it is there. */
static bool skip(struct text *t, const char *start)
{
    const uint32_t n = (uint32_t)strlen(start);
    if (t->n < n || memcmp(t->p, start, n) != 0)
        return false;
    *t = (struct text){t->p + n, t->n - n};
    return true;
}

/* Returns the text before the separator, and advances *rest past the separator. */
static struct text split(struct text *rest, const char *separator)
{
    const char *at = rest->n ? memmem(rest->p, rest->n, separator, strlen(separator)) : NULL;
    const struct text first = {rest->p, at ? (uint32_t)(at - rest->p) : rest->n};
    const uint32_t taken = first.n + (uint32_t)strlen(separator);
    *rest = at ? (struct text){rest->p + taken, rest->n - taken} : TEXT("");
    return first;
}

static bool consists_of(struct text t, const char *letters)
{
    for (uint32_t i = 0; i < t.n; i++)
        if (!t.p[i] || !strchr(letters, t.p[i]))
            return false;
    return true;
}

bool hub_is_digest(struct text t, uint32_t digits)
{
    return t.n == digits && consists_of(t, "0123456789abcdef");
}

static bool is_name(struct text t)
{
    return t.n && t.n <= HUB_NAME_MAX && consists_of(t, UFS_ALPHANUMERIC "-_.") && !strchr("-.", t.p[0]) &&
           !strchr("-.", t.p[t.n - 1]) && !memmem(t.p, t.n, SEPARATOR, strlen(SEPARATOR));
}

static bool take_name(struct text name, const char *separator, struct hub_repository *r)
{
    const uint32_t all = name.n;
    const struct text first = split(&name, separator);
    if (!is_name(first) || (first.n < all && !is_name(name)))
        return false;
    snprintf(r->name, sizeof(r->name), TEXT_FMT "%s" TEXT_FMT, TEXT_ARG(first), name.n ? "/" : "", TEXT_ARG(name));
    return true;
}

bool hub_repository_parse(struct text name, struct hub_repository *ret)
{
    ret->dataset = skip(&name, HUB_DATASET_PREFIX);
    return take_name(name, "/", ret);
}

int hub_repository_folder(const struct hub_repository *r, struct buf *out)
{
    struct text name = text_of(r->name);
    const struct text first = split(&name, "/");
    return buf_printf(out, "%s" SEPARATOR TEXT_FMT "%s" TEXT_FMT, r->dataset ? "datasets" : "models", TEXT_ARG(first),
                      name.n ? SEPARATOR : "", TEXT_ARG(name));
}

bool hub_repository_of_folder(struct text folder, struct hub_repository *ret)
{
    ret->dataset = skip(&folder, "datasets" SEPARATOR);
    return (ret->dataset || skip(&folder, "models" SEPARATOR)) && take_name(folder, SEPARATOR, ret);
}

bool hub_repository_is_allowed(const struct hub_repository *r, const char *patterns)
{
    for (struct text rest = text_of(patterns); rest.n;) {
        struct text one = split(&rest, ",");
        char pattern[sizeof(r->name)];
        while (skip(&one, " "))
            ;
        if (skip(&one, HUB_DATASET_PREFIX) != r->dataset || one.n >= sizeof(pattern))
            continue;
        snprintf(pattern, sizeof(pattern), TEXT_FMT, TEXT_ARG(one));
        if (fnmatch(pattern, r->name, FNM_PATHNAME | FNM_CASEFOLD) == 0)
            return true;
    }
    return !*patterns;
}

/* Classifies a name below refs. Git allows no ref that begins with a dot. The Hub keeps pull requests and
 * conversions in directories. */
static enum hub_part part_of_ref(struct text name)
{
    static const char *const directories[] = {"", "refs", "refs/pr", "refs/convert"};
    for (size_t i = 0; i < array_size(directories); i++)
        if (text_equal(name, text_of(directories[i])))
            return HUB_REFS;
    return *name.p == '.' || memchr(name.p, 0, name.n) ? HUB_NOTHING : HUB_REF;
}

static bool is_record(struct text what)
{
    return hub_is_digest(what, HUB_COMMIT_DIGITS) || text_equal(what, TEXT(HUB_RECORD_REFS)) ||
           text_equal(what, TEXT(HUB_RECORD_ALL_REFS)) || text_equal(what, TEXT(HUB_RECORD_DENIAL));
}

struct hub_key hub_key_parse(struct text key)
{
    struct hub_key k = {.revision = TEXT(""), .path = TEXT("")};
    key.n -= key.n && key.p[key.n - 1] == '/';
    if (!key.n) {
        k.part = HUB_TOP;
        return k;
    }
    const struct text folder = split(&key, "/");
    if (text_equal(folder, TEXT(HUB_RECORDS_FOLDER))) {
        k.part = key.n ? HUB_NOTHING : HUB_RECORDS;
        if (hub_repository_of_folder(split(&key, "@"), &k.repository) && is_record(key))
            k.part = HUB_RECORD;
        k.revision = key;
        return k;
    }
    if (!hub_repository_of_folder(folder, &k.repository))
        return k;
    const struct text second = split(&key, "/");
    if (!second.n) {
        k.part = key.n ? HUB_NOTHING : HUB_REPOSITORY;
    } else if (text_equal(second, TEXT("refs"))) {
        k.part = part_of_ref(key);
        k.revision = key;
    } else if (text_equal(second, TEXT("snapshots"))) {
        k.part = key.n ? HUB_CONTENT : HUB_SNAPSHOTS;
        k.revision = split(&key, "/");
        k.path = key;
        if (k.part == HUB_CONTENT && !hub_is_digest(k.revision, HUB_COMMIT_DIGITS))
            k.part = HUB_NOTHING;
    }
    return k;
}
