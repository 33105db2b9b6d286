/* SPDX-License-Identifier: Apache-2.0 */
/* Takes an attachment through the states of a freeze, for cv freeze. Each iteration reads the state, and takes the next
 * step. The command first begins a new round of listings of the store, so that the frozen content is not older than the
 * command. If another command then begins a later round, both commands work on that round. */
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "base/random.h"
#include "cli/freeze/freeze.h"
#include "cli/progress/interrupt.h"

#define ROUNDS_MAX 3

struct steps {
    struct freeze_set *set;
    const struct freeze_wish *wish;
    struct progress progress;
    uint64_t token; /* the token of the last round of listings that we began */
    unsigned rounds;
    struct freeze_comparison comparison;
    struct freeze_digest digest;
};

/* The results of a step, besides 0 and errors. */
enum { IS_FROZEN = 1, KEEPS_CHANGING, OTHER_DIGEST, NO_ETAG, WAS_THAWED, WAS_REFUSED };

static int begin_round(struct steps *t)
{
    if (t->rounds++ == ROUNDS_MAX)
        return KEEPS_CHANGING;
    const struct rec_freeze to = {.state = FREEZE_LISTING,
                                  .versions = t->wish->no_versions ? FREEZE_NO_VERSIONS : FREEZE_HISTORY,
                                  .as_of_ns = t->wish->as_of_ns,
                                  .token = random_u64() | 1};
    *t->set->reason = '\0';
    const int r = freeze_set_step(t->set, &to);
    if (r == 0)
        t->token = to.token;
    return r < 0 && r != -CV_FROZEN && *t->set->reason ? WAS_REFUSED : r;
}

static int compare(struct steps *t, bool takes)
{
    t->comparison = (struct freeze_comparison){.takes = takes, .progress = &t->progress};
    return freeze_compare(t->set, &t->comparison);
}

static int import_all(struct steps *t, const struct rec_freeze *now)
{
    if (now->versions == FREEZE_HISTORY)
        sleep(FREEZE_WAIT_S);
    t->progress.files = t->progress.files_total = t->progress.bytes = t->progress.bytes_total = 0;
    t->progress.counted = false;
    const int r = compare(t, true);
    progress_counted(&t->progress);
    return r ?: freeze_set_step(t->set, &(struct rec_freeze){.state = FREEZE_CLOSED, .token = now->token});
}

static int prove_and_freeze(struct steps *t, const struct rec_freeze *now)
{
    char text[FREEZE_DIGEST_SIZE];
    struct freeze_digest *d = &t->digest;
    int r = compare(t, false);
    if (r == 0 && t->comparison.differences) {
        if (t->rounds < ROUNDS_MAX)
            progress_note(&t->progress, "':%s' has changed meanwhile, listing again", t->comparison.where);
        return begin_round(t);
    }
    if (r < 0)
        return r;
    r = freeze_digest(t->set, d);
    if (r < 0) {
        memcpy(t->comparison.where, d->where, sizeof(d->where));
        return r == -EAGAIN ? begin_round(t) : r == -ENODATA ? NO_ETAG : r;
    }
    if (t->wish->digest && strcmp(freeze_digest_format(d->sum, text), t->wish->digest) != 0)
        return OTHER_DIGEST;
    if (d->without_version)
        snprintf(t->set->reason, sizeof(t->set->reason), "%llu of its objects are older than the store's versioning",
                 (unsigned long long)d->without_version);
    return freeze_set_step(t->set, &(struct rec_freeze){.state = FREEZE_FROZEN,
                                                        .versions = d->without_version ? FREEZE_VERSIONS_LACKING : 0,
                                                        .token = now->token,
                                                        .files = d->files,
                                                        .bytes = d->bytes,
                                                        .digest = {(const char *)d->sum, sizeof(d->sum)}});
}

static int next_step(struct steps *t)
{
    const int r = interrupted() ? -ECANCELED : freeze_set_read(t->set);
    const struct rec_freeze now = t->set->attachment.freeze;
    if (r < 0)
        return r;
    if (now.state == FREEZE_FROZEN)
        return IS_FROZEN;
    if (!t->token)
        return begin_round(t);
    if (now.state == FREEZE_THAWED)
        return WAS_THAWED;
    return now.state == FREEZE_LISTING ? import_all(t, &now) : prove_and_freeze(t, &now);
}

static int report(struct steps *t, int r)
{
    struct freeze_set *s = t->set;
    const char *where = *t->comparison.where ? t->comparison.where : s->path;
    char text[FREEZE_DIGEST_SIZE];
    switch (r) {
    case KEEPS_CHANGING:
        return cli_fail(
            s->cli, -CV_STALE_IDENTITY, "stop the programs that write there, or turn on the bucket's versioning",
            "freeze ':%s': in %d rounds no two listings agreed, last about ':%s'", s->path, ROUNDS_MAX, where);
    case OTHER_DIGEST:
        cli_say(s->cli, "cv freeze: the store's objects have the digest %s, not %s\n",
                freeze_digest_format(t->digest.sum, text), t->wish->digest);
        return CLI_FAILED;
    case NO_ETAG:
        return cli_fail(s->cli, -EOPNOTSUPP, "copy the data set to a bucket with cv copy, and freeze that",
                        "freeze ':%s': it has no ETag, so a change could pass unnoticed", where);
    case WAS_THAWED: cli_say(s->cli, "cv freeze: somebody has thawed ':%s' meanwhile\n", s->path); return CLI_FAILED;
    case WAS_REFUSED: cli_say(s->cli, "cv freeze: cannot freeze ':%s': %s\n", s->path, s->reason); return CLI_FAILED;
    case -ECANCELED: cli_say(s->cli, "interrupted\n"); return CLI_FAILED;
    default: return freeze_set_fail(s, r, "freeze", where);
    }
}

/* Undoes an unfinished freeze, so that it is not mistaken for a complete one. If another command has begun the current
 * round of listings, the freeze is left to that command. */
static void undo(struct steps *t, int status)
{
    struct freeze_set *s = t->set;
    int r = status == CLI_UNREACHABLE ? -CV_UNREACHABLE : freeze_set_read(s);
    if (r == 0 && s->attachment.freeze.state)
        r = t->token ? freeze_set_step(s, &(struct rec_freeze){.token = t->token}) : -CV_CONFLICT;
    if (r == 0 && t->wish->detaches)
        freeze_set_detach(s);
    else if (r < 0 && r != -ENOENT && t->token)
        cli_say(s->cli, "':%s' may be half frozen\n  try: cv freeze :%s, or cv thaw :%s\n", s->path, SHELL(s->path),
                SHELL(s->path));
}

static void report_omissions(const struct steps *t)
{
    const struct freeze_set *s = t->set;
    const uint64_t as_of_ns = s->attachment.freeze.as_of_ns, newest_ns = t->comparison.newest_ns;
    if (t->comparison.left_out)
        cli_say(s->cli, "%llu left out: links, devices or names that are too long cannot be shown here\n",
                (unsigned long long)t->comparison.left_out);
    if (!t->wish->as_of_ns && newest_ns && newest_ns >= as_of_ns)
        cli_say(s->cli,
                "the set lacks changes that the store dates up to %llu s after the set's time\n"
                "  if nobody wrote during this command, the store's clocks differ: wait that long, then thaw and "
                "freeze again\n",
                (unsigned long long)((newest_ns - as_of_ns) / NS_PER_S + 1));
}

int freeze_steps(struct freeze_set *s, const struct freeze_wish *wish)
{
    struct steps t = {s, wish};
    int r;
    progress_start(&t.progress, s->cli, "freeze", stderr);
    t.progress.leaves = "it may be half frozen: repeat the command, or run cv thaw";
    interrupt_hold(true);
    /* -CV_CONFLICT and -CV_FROZEN mean that another command has changed the state first, so try the next step. */
    while ((r = next_step(&t)) == 0 || r == -CV_CONFLICT || r == -CV_FROZEN)
        continue;
    progress_stop(&t.progress);
    const int status = r == IS_FROZEN ? CLI_OK : report(&t, r);
    if (status != CLI_OK)
        undo(&t, status);
    else
        report_omissions(&t);
    interrupt_hold(false);
    return status;
}
