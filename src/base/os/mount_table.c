/* SPDX-License-Identifier: Apache-2.0 */
/* Parses /proc/self/mountinfo, and finds the Curvine mount of a path (mount_table.h). */
#include "base/os/mount_table.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"

#define SOURCE_PREFIX "curvine:"

/* Decodes the kernel's octal escapes, such as \040, in place. */
static char *unescape(char *s)
{
    char *to = s;
    for (const char *p = s; *p;)
        if (p[0] == '\\' && isdigit((unsigned char)p[1]) && isdigit((unsigned char)p[2]) &&
            isdigit((unsigned char)p[3])) {
            *to++ = (char)((p[1] - '0') * 64 + (p[2] - '0') * 8 + (p[3] - '0'));
            p += 4;
        } else {
            *to++ = *p++;
        }
    *to = '\0';
    return s;
}

/* Parses a line such as "36 35 0:50 / /mnt/d rw,nosuid shared:7 - fuse.curvine curvine:/data rw,user_id=0". */
static bool parse(char *line, struct host_mount *m)
{
    char *tail = strstr(line, " - ");
    char *save, *field[6] = {}, *behind[3] = {};
    if (!tail)
        return false;
    *tail = '\0';
    unsigned n = 0;
    for (char *p = strtok_r(line, " ", &save); p && n < 6; p = strtok_r(NULL, " ", &save))
        field[n++] = p;
    unsigned k = 0;
    for (char *p = strtok_r(tail + 3, " \n", &save); p && k < 3; p = strtok_r(NULL, " \n", &save))
        behind[k++] = p;
    if (n < 6 || k < 2)
        return false;
    const char *minor = strchr(field[2], ':');
    m->minor = minor ? (unsigned)strtoul(minor + 1, NULL, 10) : 0;
    snprintf(m->point, sizeof(m->point), "%s", unescape(field[4]));
    snprintf(m->root, sizeof(m->root), "%s", unescape(field[3]));
    snprintf(m->options, sizeof(m->options), "%s", field[5]);
    snprintf(m->type, sizeof(m->type), "%s", behind[0]);
    snprintf(m->source, sizeof(m->source), "%s", unescape(behind[1]));
    m->ours = strcmp(m->type, MOUNT_TYPE) == 0;
    return true;
}

int mounts_each_in(const char *mountinfo, int (*each)(const struct host_mount *m, void *arg), void *arg)
{
    FILE *f = fopen(mountinfo, "re");
    char *line = NULL;
    size_t capacity = 0;
    struct host_mount m;
    int r = 0;
    if (!f)
        return -errno;
    while (r == 0 && getline(&line, &capacity, f) > 0)
        if (parse(line, &m))
            r = each(&m, arg);
    free(line);
    fclose(f);
    return r;
}

int mounts_each(int (*each)(const struct host_mount *m, void *arg), void *arg)
{
    return mounts_each_in("/proc/self/mountinfo", each, arg);
}

/* ---- the table ---- */

struct entry {
    char *point;
    char *top; /* the mounted directory of the namespace, "" for the root; NULL: not a Curvine mount */
    unsigned minor;
};

#define for_each_entry(e, t)                                                                                           \
    for (const struct entry *e = (const void *)(t)->entries.p, *end_ = e ? e + (t)->entries.n / sizeof(*e) : NULL;     \
         e != end_; e++)

/* Skips slashes and "." components. */
static const char *next_name(const char *p)
{
    while (*p == '/' || (*p == '.' && (p[1] == '/' || !p[1])))
        p++;
    return p;
}

/* Returns the rest of a path after `point`, or NULL if the path is not at or below it. */
static const char *rest_after(const char *point, const char *path)
{
    while (*(point = next_name(point))) {
        const size_t n = strcspn(point, "/");
        path = next_name(path);
        if (strncmp(point, path, n) != 0 || (path[n] && path[n] != '/'))
            return NULL;
        point += n;
        path += n;
    }
    return path;
}

/* Returns whether the ".." components of a path lead above its start. */
static bool leads_out(const char *path)
{
    int depth = 0;
    for (size_t n; depth >= 0 && (n = strcspn(path = next_name(path), "/")); path += n)
        depth += n == 2 && path[0] == '.' && path[1] == '.' ? -1 : 1;
    return depth < 0;
}

/* Finds the deepest mount above a path. Of two at one point, the later one is on top. */
static const struct entry *entry_of(const struct mount_table *t, const char *path, const char **ret_rest)
{
    const struct entry *found = NULL;
    for_each_entry(e, t)
    {
        const char *rest = rest_after(e->point, path);
        if (rest && (!found || rest >= *ret_rest)) {
            found = e;
            *ret_rest = rest;
        }
    }
    return found;
}

static int add(const struct host_mount *m, void *arg)
{
    struct mount_table *t = arg;
    const char *rest, *top = m->source + strlen(SOURCE_PREFIX);
    const bool is_ours = m->ours && strncmp(m->source, SOURCE_PREFIX "/", strlen(SOURCE_PREFIX) + 1) == 0;
    if (!is_ours && !entry_of(t, m->point, &rest))
        return 0;
    char *point cleanup(freep) = strdup(m->point), *whole cleanup(freep) = NULL;
    if (is_ours) {
        int n = (int)strlen(top);
        while (n && top[n - 1] == '/')
            n--;
        if (asprintf(&whole, "%.*s%s", n, top, strcmp(m->root, "/") ? m->root : "") < 0) {
            whole = NULL;
            return -ENOMEM;
        }
    }
    if (!point || buf_reserve(&t->entries, sizeof(struct entry)) < 0)
        return -ENOMEM;
    const struct entry e = {take(point), take(whole), m->minor};
    return buf_append(&t->entries, &e, sizeof(e));
}

int mount_table_load(struct mount_table *t)
{
    mount_table_fini(t);
    return mounts_each(add, t);
}

void mount_table_fini(struct mount_table *t)
{
    for_each_entry(e, t)
    {
        free(e->point);
        free(e->top);
    }
    buf_fini(&t->entries);
}

int mount_table_find(const struct mount_table *t, const char *local, struct mounted_path *ret)
{
    const char *rest = NULL;
    const struct entry *e = local[0] == '/' ? entry_of(t, local, &rest) : NULL;
    if (!e || !e->top || leads_out(rest))
        return 0;
    if (snprintf(ret->path, sizeof(ret->path), "%s%s", e->top, *rest ? rest : "/") >= (int)sizeof(ret->path))
        return -ENAMETOOLONG;
    ret->top_length = (uint32_t)strlen(e->top);
    ret->point_length = (uint32_t)(rest - local);
    ret->minor = e->minor;
    return 1;
}
