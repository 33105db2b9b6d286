/* SPDX-License-Identifier: Apache-2.0 */
/* Parses index pages and manifests (http_index.h). In a manifest, lines that are whole URLs are skipped, and blanks
 * around a path are ignored. */
#include "ufs/http/http_index.h"

#include <errno.h>

#include "base/cleanup.h"
#include "ufs/ufs_url.h"

#define BLANKS         " \t\r\n"
#define SUM_DIGITS_MIN 32
#define LINE_BYTES_MAX 16384 /* the longest line of a manifest, and the longest link */

static bool skip(char **p, const char *prefix)
{
    bool has = strncmp(*p, prefix, strlen(prefix)) == 0;
    *p += has ? strlen(prefix) : 0;
    return has;
}

static int emit_first_name(const char *path, const struct http_names *out)
{
    size_t n = strcspn(path, "/");
    if (n <= 2 && strspn(path, ".") == n)
        return 0;
    return out->each(out->arg, (struct text){path, (uint32_t)n}, path[n] == '/');
}

static void resolve_references(char *s)
{
    static const char *const known[][2] = {{"&amp;", "&"}, {"&#38;", "&"},   {"&#39;", "'"}, {"&#x27;", "'"},
                                           {"&#43;", "+"}, {"&quot;", "\""}, {"&lt;", "<"},  {"&gt;", ">"}};
    char *to = s;
    while (*s) {
        size_t i = *s == '&' ? 0 : array_size(known);
        while (i < array_size(known) && !skip(&s, known[i][0]))
            i++;
        const char *c = i < array_size(known) ? known[i][1] : s++;
        *to++ = *c;
    }
    *to = '\0';
}

/* Emits the name that a link leads to. `url` is decoded. Links with a query are skipped, since they only sort the
 * page. */
static int emit_link(char *link, const char *url, const struct http_names *out)
{
    resolve_references(link);
    link[strcspn(link, "#")] = '\0';
    if (strchr(link, '?') || strlen(link) > LINE_BYTES_MAX)
        return 0;
    bool has_scheme = link[strcspn(link, ":/")] == ':';
    size_t n = url_decode(link, strlen(link));
    link[n] = '\0';
    const char *host = strstr(url, "//");
    const char *above = has_scheme ? url : *link == '/' && host ? strchrnul(host + 2, '/') : "";
    if (strlen(link) != n || !skip(&link, above))
        return 0;
    skip(&link, "./");
    const char *slash = strchr(link, '/');
    return slash && slash[1] ? 0 : emit_first_name(link, out);
}

/* Returns the value of href in the text of a tag, or NULL. */
static char *link_of(char *tag)
{
    char *p = (*tag == 'a' || *tag == 'A') && strspn(tag + 1, BLANKS) ? strcasestr(tag, "href") : NULL;
    if (!p)
        return NULL;
    p += strlen("href");
    p += strspn(p, BLANKS "=");
    const char *ends = skip(&p, "\"") ? "\"" : skip(&p, "'") ? "'" : BLANKS ">";
    p[strcspn(p, ends)] = '\0';
    return p;
}

int http_index_names(char *page, const char *url, const struct http_names *out)
{
    char *plain cleanup(freep) = strdup(url);
    if (!plain)
        return -ENOMEM;
    plain[url_decode(plain, strlen(plain))] = '\0';
    int r = 0;
    strsep(&page, "<");
    while (r >= 0 && page) {
        char *link = link_of(strsep(&page, "<"));
        r = link ? emit_link(link, plain, out) : 0;
    }
    return r;
}

/* Extracts the path from "SHA256 (PATH) = SUM", as BSD's tools and sha256sum --tag write it. */
static char *untag(char *line)
{
    char *open = line + strspn(line, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-"),
         *close = strrchr(line, ')');
    char *sum = close;
    if (open == line || !skip(&open, " (") || !close || !skip(&sum, ") = ") || strlen(sum) < SUM_DIGITS_MIN ||
        sum[strspn(sum, "0123456789abcdefABCDEF")])
        return line;
    *close = '\0';
    return open;
}

static char *path_of(char *line)
{
    char *after_sum = line + strspn(line, "0123456789abcdefABCDEF");
    if (after_sum - line >= SUM_DIGITS_MIN && (skip(&after_sum, "  ") || skip(&after_sum, " *")))
        line = after_sum;
    if (!skip(&line, "./"))
        skip(&line, "/");
    return line;
}

/* Emits the name in a line of a manifest. Blanks around a line may come from an editor, or belong to a file's name.
 * Both names are emitted, and a HEAD shows which exists. */
static int emit_line(char *line, const char *directory, const struct http_names *out)
{
    char *exact = path_of(line), *start = line + strspn(line, BLANKS), *end = start + strlen(start);
    while (end > start && strchr(BLANKS, end[-1]))
        end--;
    const bool padded = end > start && (start > line || *end);
    int r = padded && skip(&exact, directory) && !strchr(exact, '/') ? emit_first_name(exact, out) : 0;
    *end = '\0';
    start = path_of(untag(start));
    if (skip(&start, "http://") || skip(&start, "https://")) /* skip a whole URL, which may lead to any server */
        return r;
    return r >= 0 && skip(&start, directory) ? emit_first_name(start, out) : r;
}

int http_manifest_names(char *manifest, const char *directory, const struct http_names *out)
{
    if (skip(&manifest, "\xff\xfe") || skip(&manifest, "\xfe\xff"))
        return -EILSEQ;
    skip(&manifest, "\xef\xbb\xbf");
    int r = 0;
    while (r >= 0 && manifest) {
        char *line = strsep(&manifest, "\r\n");
        r = strlen(line) > LINE_BYTES_MAX ? -ENAMETOOLONG : emit_line(line, directory, out);
    }
    return r;
}
