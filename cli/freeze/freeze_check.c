/* SPDX-License-Identifier: Apache-2.0 */
/* cv freeze --check finds the frozen files that are lost, or that only the cache still has. It lists the store to find
 * the objects that have changed, and reads only their files. */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/printable.h"
#include "cli/freeze/freeze.h"
#include "cli/progress/interrupt.h"
#include "wire/meta_flags.h"

#define READ_BYTES (1u << 20)

struct check {
    struct freeze_comparison comparison;
    struct freeze_set *set;
    pthread_mutex_t lock; /* guards out */
    struct out *out;
    uint64_t lost, cached;
};

/* Reads a whole file. Returns 1 if it has content. */
static int read_all(struct curvine *cv, const char *path)
{
    void *bytes cleanup(freep) = malloc(READ_BYTES);
    struct curvine_attr attr;
    struct curvine_file *file;
    int64_t n = bytes ? curvine_stat(cv, path, 0, &attr) : -ENOMEM;
    if (n < 0 || !S_ISREG(attr.mode) || !attr.size || (n = curvine_file_open(cv, path, O_RDONLY, 0, &file)) < 0)
        return (int)n;
    for (uint64_t at = 0; (n = interrupted() ? -ECANCELED : curvine_pread(file, bytes, READ_BYTES, at)) > 0;)
        at += (uint64_t)n;
    curvine_file_close(file);
    return (int)n ?: 1;
}

static void check_object(struct freeze_comparison *comparison, const struct rec_store_change *change, const char *path)
{
    struct check *c = container_of(comparison, struct check, comparison);
    char shown[PATH_MAX + 1];
    const int r = change->what == STORE_ADDED ? 0 : read_all(c->set->cv, path);
    /* Ignore an added object and an empty file. If the freeze uses object versions (FREEZE_VERSIONS), also ignore a
     * changed file that can still be read: the store has kept its old version, which a listing does not show. */
    if (r == 0 || (r > 0 && c->set->attachment.freeze.versions == FREEZE_VERSIONS))
        return;
    if (r < 0 && r != -CV_STALE_IDENTITY)
        return progress_fail(comparison->progress, r, path, NULL);
    snprintf(shown, sizeof(shown), ":%s", path);
    pthread_mutex_lock(&c->lock);
    out_text(c->out, r < 0 ? "lost" : "only cached");
    out_text(c->out, shown);
    ++*(r < 0 ? &c->lost : &c->cached);
    pthread_mutex_unlock(&c->lock);
}

static int summarize(const struct check *c, uint64_t unread)
{
    struct freeze_set *s = c->set;
    cli_say(s->cli, "the digest is right; of %llu files, %llu are lost and %llu only cached\n",
            (unsigned long long)s->attachment.freeze.files, (unsigned long long)c->lost, (unsigned long long)c->cached);
    if (unread)
        cli_say(s->cli, "%llu more have changed in the store, and were not read\n  try: cv load -r :%s\n",
                (unsigned long long)unread, SHELL(s->path));
    if (c->cached)
        cli_say(s->cli, "  to keep what is cached: cv pin -r :%s\n", SHELL(s->path));
    return c->lost || unread ? CLI_FAILED : c->cached ? CLI_DEGRADED : CLI_OK;
}

int freeze_check(struct freeze_set *s)
{
    static const struct out_column columns[] = {{"state", OUT_TEXT}, {"path", OUT_TEXT}};
    struct progress progress;
    struct freeze_digest digest;
    struct check c = {{.progress = &progress, .each = check_object}, s, PTHREAD_MUTEX_INITIALIZER};
    int r = freeze_digest(s, &digest);
    if (r < 0)
        return freeze_set_fail(s, r, "check", digest.where);
    if (!text_equal(s->attachment.freeze.digest, (struct text){(const char *)digest.sum, sizeof(digest.sum)}))
        return cli_fail(s->cli, -CV_BAD_CHECKSUM, "cv fsck", "the names of ':%s' no longer have their digest", s->path);
    c.out = out_table(columns, array_size(columns));
    progress_start(&progress, s->cli, "check", stderr);
    progress_expect(&progress, digest.files, digest.bytes);
    progress_counted(&progress);
    r = freeze_compare(s, &c.comparison);
    progress_stop(&progress);
    if (r < 0) {
        out_free(c.out);
        return freeze_set_fail(s, r, "check", c.comparison.where);
    }
    return cli_print(s->cli, c.out) ?: summarize(&c, c.comparison.unnamed_losses + progress.failed);
}
