/* SPDX-License-Identifier: Apache-2.0 */
/* cv fsck: prints the plan before a repair, and the result. */
#include <errno.h>
#include <poll.h>

#include "base/error.h"
#include "cli/fsck/fsck.h"
#include "cli/progress/interrupt.h"
#include "conf/common_options.h"

#define POLL_MS 100

static const char *const severities[] = {
    [FSCK_HARMLESS] = "harmless", [FSCK_DAMAGED] = "damaged", [FSCK_LOST] = "lost", [FSCK_UNCHECKED] = "unchecked"};

static struct out *table_of(const struct fsck *k, const struct fsck_findings *all, bool planned_only)
{
    static const struct out_column columns[] = {
        {"kind", OUT_TEXT},    {"severity", OUT_TEXT, .wide = true}, {"path", OUT_TEXT},
        {"inode", OUT_NUMBER}, {"worker", OUT_TEXT, .wide = true},   {"problem", OUT_TEXT},
        {"repair", OUT_TEXT},
    };
    struct out *o = out_table(columns, array_size(columns));
    for (size_t i = 0; i < all->count; i++) {
        const struct fsck_finding *f = &all->list[i];
        const struct fsck_kind *kind = &fsck_kinds[f->row.damage];
        char text[128 + sizeof(f->detail)];
        if (planned_only && !fsck_plan_of(k, f))
            continue;
        out_text(o, kind->name);
        out_colour(o, kind->severity == FSCK_LOST ? OUT_BAD : kind->severity == FSCK_HARMLESS ? OUT_DIM : OUT_WARN);
        out_text(o, severities[kind->severity]);
        out_text(o, f->path);
        out_number_if(o, f->row.inode.inode, f->row.inode.inode);
        out_id(o, f->worker);
        snprintf(text, sizeof(text), "%s%s%s", kind->problem, *f->detail ? ": " : "", f->detail);
        out_text(o, text);
        snprintf(text, sizeof(text), "failed: %s",
                 f->result == -ESTALE ? "it has changed meanwhile" : cv_error_text(f->result));
        out_text(o, f->result < 0 ? text : fsck_plan_of(k, f));
    }
    return o;
}

/* ---- the plan --------------------------------------------------------------------------------------------------- */

static void warn_of_copies(struct fsck *k)
{
    const struct config *config;
    bool metadata = false;
    for (size_t i = 0; i < k->pass.found.count; i++)
        metadata |= k->pass.found.list[i].row.damage > DAMAGE_MEMORY_DIFFERS && !k->pass.found.list[i].worker;
    if (!metadata || k->repaired.count || cli_config(k->cli, &config) < 0)
        return;
    const struct cluster_options *cluster = config_options(config, cluster);
    if (cluster->masters.n > 1)
        cli_say(k->cli, "This changes all masters, but only the leader was checked. Another one may be whole.\n"
                        "  try first: cv raft transfer, then check again; if that is clean, replace the old leader\n");
}

/* Reads the user's confirmation. It polls stdin, because Ctrl-C only sets a flag and would not end a plain read. */
static bool read_yes(void)
{
    char response[16];
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    while (!interrupted() && poll(&input, 1, POLL_MS) <= 0)
        ;
    return !interrupted() && fgets(response, sizeof(response), stdin) &&
           (strcasecmp(response, "y\n") == 0 || strcasecmp(response, "yes\n") == 0);
}

bool fsck_confirm(struct fsck *k)
{
    struct out *plan cleanup(out_free_p) = table_of(k, &k->pass.found, true);
    fprintf(stderr, "%s:\n", k->repaired.count ? "plan for what the next pass has found" : "plan");
    if (out_print(plan, stderr, OUT_TABLE, false) < 0)
        return false;
    warn_of_copies(k);
    if (k->yes)
        return fputc('\n', stderr) != EOF;
    if (!isatty(STDIN_FILENO)) {
        fprintf(stderr, "nothing was changed: there is no terminal to ask; add --yes\n\n");
        return false;
    }
    fprintf(stderr, "Carry it out? [y/N] ");
    return read_yes();
}

/* ---- the result ------------------------------------------------------------------------------------------------- */

static const char *action_of(const struct fsck *k)
{
    const bool *has = k->pass.has;
    if (has[FSCK_DAMAGED])
        return k->repair && k->yes ? "run this again; if the damage stays: cv support" : "run this again with --repair";
    if (k->pass.has_saved)
        return "close the files that their bucket has; if write-back is paused: cv sync resume; then run this again";
    if (has[FSCK_LOST])
        return k->delete_lost ? "write these files again from a copy, or delete them: cv fs rm"
                              : "write these files again from a copy, or give them up with --repair --delete-lost";
    return has[FSCK_UNCHECKED] ? "cv health" : NULL;
}

int fsck_report(struct fsck *k)
{
    const struct fsck_pass *p = &k->pass;
    const char *action = action_of(k);
    const struct out_column columns[] = {
        {"path", OUT_TEXT},
        {"status", OUT_TEXT},
        {"action", OUT_TEXT, .wide = !action},
        {"directories", OUT_NUMBER},
        {"files", OUT_NUMBER},
        {"data_read", OUT_SIZE},
        {"compared_with_bucket", OUT_SIZE},
        {"findings_left_out", OUT_NUMBER, .wide = !p->left_out},
    };
    bool for_scripts = k->cli->form == OUT_AS_JSON || k->cli->form == OUT_AS_YAML;
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, k->path);
    out_text(o, p->has[FSCK_DAMAGED] || p->has[FSCK_LOST] ? "damaged"
                : p->has[FSCK_UNCHECKED]                  ? "incomplete"
                : k->repaired.count                       ? "repaired"
                                                          : "clean");
    out_colour(o, action ? OUT_BAD : OUT_GOOD);
    out_text(o, action ? cli_typed(k->cli, action) : NULL);
    out_number(o, p->directories);
    out_number(o, p->files);
    out_number(o, p->checked_bytes);
    out_number(o, p->compared_bytes);
    out_number(o, p->left_out);
    if (k->repaired.count || for_scripts)
        out_nest(o, "repaired", table_of(k, &k->repaired, false));
    if (p->found.count || for_scripts)
        out_nest(o, "findings", table_of(k, &p->found, false));
    int status = cli_print(k->cli, o);
    return status == CLI_OK && action ? CLI_DEGRADED : status;
}
