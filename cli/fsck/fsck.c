/* SPDX-License-Identifier: Apache-2.0 */
/* The helpers that the steps of cv fsck share: the findings, and queries of the leader. */
#include "cli/fsck/fsck.h"

#include <errno.h>
#include <stdarg.h>

#include "base/array.h"
#include "base/bound.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"

const struct fsck_kind fsck_kinds[DAMAGE_KINDS] = {
    [DAMAGE_NONE] = {"NOT_CHECKED", FSCK_UNCHECKED, "could not be checked", NULL},
#define KIND(name, severity, problem, repair) [DAMAGE_##name] = {#name, FSCK_##severity, problem, repair},
#include "cli/fsck/fsck.def"
#undef KIND
};

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

/* ---- findings --------------------------------------------------------------------------------------------------- */

static void finding_fini(struct fsck_finding *f)
{
    free((void *)(uintptr_t)f->path);
    free((void *)(uintptr_t)f->row.name.p);
}

int fsck_findings_add(struct fsck_findings *to, struct fsck_finding f)
{
    if (array_reserve(&to->list, &to->capacity, to->count + 1, 16) < 0)
        return -ENOMEM;
    char *name cleanup(freep) = malloc(f.row.name.n + 1ul), *path cleanup(freep) = f.path ? strdup(f.path) : NULL;
    if (!name || (f.path && !path))
        return -ENOMEM;
    if (f.row.name.n)
        memcpy(name, f.row.name.p, f.row.name.n);
    f.row.name.p = take(name);
    f.path = take(path);
    to->list[to->count++] = f;
    return 0;
}

void fsck_findings_fini(struct fsck_findings *f)
{
    for (size_t i = 0; i < f->count; i++)
        finding_fini(&f->list[i]);
    free(f->list);
    *f = (struct fsck_findings){};
}

/* Orders findings for qsort(). Among the findings of one damage and inode, those with a name come first. */
static int compare_findings(const void *first, const void *second)
{
    const struct fsck_finding *a = first, *b = second;
    const int orders[] = {ORDER(a->row.damage, b->row.damage),
                          ORDER(a->row.inode.inode, b->row.inode.inode),
                          ORDER(a->worker, b->worker),
                          ORDER(b->row.parent, a->row.parent),
                          text_compare(a->row.name, b->row.name),
                          ORDER(a->block.index, b->block.index)};
    for (size_t i = 0; i < array_size(orders); i++)
        if (orders[i])
            return orders[i];
    return 0;
}

/* Returns whether f duplicates the preceding finding. One damage may be found twice: with the file's name by the walk
 * of the tree, and without it by the scan of a whole table. */
static bool is_duplicate(const struct fsck_finding *f, const struct fsck_finding *before)
{
    bool nameless_or_unchecked = !f->row.name.n || !f->row.damage;
    return compare_findings(f, before) == 0 ||
           (nameless_or_unchecked && f->row.damage == before->row.damage &&
            f->row.inode.inode == before->row.inode.inode && f->worker == before->worker);
}

void fsck_findings_sort(struct fsck_findings *f)
{
    size_t distinct = 0;
    if (f->count)
        qsort(f->list, f->count, sizeof(*f->list), compare_findings);
    for (size_t i = 0; i < f->count; i++)
        if (distinct && is_duplicate(&f->list[i], &f->list[distinct - 1]))
            finding_fini(&f->list[i]);
        else
            f->list[distinct++] = f->list[i];
    f->count = distinct;
}

void fsck_found(struct fsck *k, struct fsck_finding f, const char *format, ...)
{
    struct fsck_pass *p = &k->pass;
    va_list args;
    va_start(args, format);
    vsnprintf(f.detail, sizeof(f.detail), format, args);
    va_end(args);
    if (f.row.damage >= DAMAGE_KINDS) {
        f.row.damage = DAMAGE_NONE;
        snprintf(f.detail, sizeof(f.detail), "a newer daemon found damage that this cv does not know");
    }
    const bool saved =
        f.row.inode.flags & FSCK_SAVED && f.block.epoch && fsck_kinds[f.row.damage].severity >= FSCK_LOST;
    /* If the bucket has the whole file, do not report its block as lost. A corrupt block still counts as damage, since
     * only its repair keeps readers from it. */
    if (saved && f.row.damage != DAMAGE_DATA_CORRUPT) {
        f.row.damage = DAMAGE_NONE;
        snprintf(f.detail, sizeof(f.detail), "no worker gives it, but its bucket has all of it; do not delete it");
    }
    pthread_mutex_lock(&p->lock);
    p->has_saved |= saved;
    p->has[saved && f.row.damage && !k->repair ? FSCK_DAMAGED : fsck_kinds[f.row.damage].severity] = true;
    if (p->found.count >= bound(fsck_findings) || fsck_findings_add(&p->found, f) < 0)
        p->left_out++;
    pthread_mutex_unlock(&p->lock);
}

void fsck_found_row(struct fsck *k, const struct rec_fsck_row *row, const char *path)
{
    if (row->damage)
        fsck_found(k, (struct fsck_finding){.row = *row, .path = path}, "%s", "");
}

/* ---- the leader ------------------------------------------------------------------------------------------------- */

int fsck_stopped(const struct fsck *k)
{
    return interrupted() ? -ECANCELED : k->pass.error;
}

int fsck_scan(struct fsck *k, enum fsck_range range, uint64_t inode,
              int (*each)(struct fsck *k, const struct msg_fsck_scan_response *page, void *arg), void *arg)
{
    struct buf last cleanup(buf_fini) = {};
    struct msg_fsck_scan request = {.head = cli_head(), .range = (uint8_t)range, .inode = inode};
    int r;
    do {
        struct buf body = {};
        struct msg_fsck_scan_response page = {};
        r = fsck_stopped(k);
        if (r == 0)
            r = client_query(k->cv, MSG_fsck_scan, msg_fsck_scan_desc(), &request, 0, &body);
        if (r == 0)
            r = msg_fsck_scan_response_decode(body.p, body.n, &page);
        if (r == 0)
            r = each(k, &page, arg);
        buf_fini(&last);
        last = body;
        request.after = page.next;
    } while (r == 0 && request.after.n);
    return r;
}

static int take_self(struct fsck *k, const struct msg_fsck_scan_response *page, void *ret)
{
    *(struct rec_fsck_row *)ret = (struct rec_fsck_row){.damage = page->self.damage, .inode = page->self.inode};
    return 0;
}

int fsck_get(struct fsck *k, uint64_t inode, struct rec_fsck_row *ret)
{
    return fsck_scan(k, FSCK_ONE, inode, take_self, ret);
}

/* ---- paths ------------------------------------------------------------------------------------------------------ */

char *fsck_join(const char *directory, struct text name)
{
    char *path;
    return asprintf(&path, "%s/" TEXT_FMT, strcmp(directory, ":/") ? directory : ":", TEXT_ARG(name)) < 0 ? NULL : path;
}
