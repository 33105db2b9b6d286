/* SPDX-License-Identifier: Apache-2.0 */
/* cv quota check walks the tree of each quota, and compares the sums with the quota's counters. */
#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/error.h"
#include "cli/quota/quota.h"
#include "client/tree/tree_walk.h"
#include "wire/meta_flags.h"

#define TRIES 3 /* tries of a comparison, since the first walk itself may import names from a store */

enum verdict { SAME, DIFFERS, IN_USE, REPAIRED };

struct found {
    uint64_t files, bytes;
    void *linked; /* tsearch(3) tree of the visited inodes that have several names */
};

static int by_number(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Returns 1 if the walk has met this inode before, and otherwise records it and returns 0. Errors: -ENOMEM. */
static int met_before(struct found *f, uint64_t inode)
{
    uint64_t *key = malloc(sizeof(*key));
    if (!key)
        return -ENOMEM;
    *key = inode;
    uint64_t **node = tsearch(key, &f->linked, by_number);
    if (node && *node == key)
        return 0;
    free(key);
    return node ? 1 : -ENOMEM;
}

static int add(const struct tree_entry *e, void *arg)
{
    struct found *f = arg;
    int r = !S_ISDIR(e->attr.mode) && e->attr.nlink > 1 ? met_before(f, e->attr.inode) : 0;
    if (r)
        return min(r, 0);
    f->files += e->depth > 0;
    f->bytes += S_ISREG(e->attr.mode) ? e->attr.size : 0;
    return e->attr.flags & ATTR_READ_ONLY ? TREE_SKIP : 0;
}

static int compare(const struct quota_command *c, struct rec_quota *quota, struct found *found, enum verdict *ret)
{
    char where[PATH_MAX + 256], top[PATH_MAX + 2];
    struct msg_quota_get_response before, after;
    snprintf(top, sizeof(top), "%s/.", c->path); /* "/." follows a symlink at the path's end */
    *ret = IN_USE;
    for (int tries = 0; *ret == IN_USE && tries < TRIES; tries++) {
        int status = quota_wait(c, true, &before);
        if (status != CLI_OK)
            return status;
        *found = (struct found){};
        int r = tree_walk(c->cv, top, TREE_BEFORE, UINT32_MAX, add, found, where, sizeof(where));
        tdestroy(found->linked, free);
        if (r < 0)
            return cli_fail_path(c->cli, r, "add up", where);
        if ((r = quota_query(c, c->inode, &after)) < 0)
            return quota_fail(c, r, "get the quota of");
        *quota = after.quota;
        if (found->files == quota->files_used && found->bytes == quota->sizes)
            *ret = SAME;
        else if (after.settled && before.quota.files_used == quota->files_used && before.quota.sizes == quota->sizes)
            *ret = DIFFERS;
    }
    return CLI_OK;
}

static int check(const struct quota_command *c, bool repair, struct out *o, bool *ret_differs)
{
    static const char *const words[] = {
        [SAME] = "ok", [DIFFERS] = "differs", [IN_USE] = "changed meanwhile", [REPAIRED] = "repaired"};
    char shown[PATH_MAX + 1];
    struct rec_quota quota = {};
    struct found found = {};
    enum verdict verdict;
    int status = compare(c, &quota, &found, &verdict);
    if (status == CLI_OK && verdict != SAME && repair && (status = quota_change(c, QUOTA_RECOUNT, 0, 0)) == CLI_OK) {
        status = compare(c, &quota, &found, &verdict);
        verdict = verdict == DIFFERS ? DIFFERS : REPAIRED;
    }
    if (status != CLI_OK)
        return status;
    snprintf(shown, sizeof(shown), ":%s", c->path);
    out_text(o, shown);
    out_number(o, quota.sizes);
    out_number(o, found.bytes);
    out_number(o, quota.files_used);
    out_number(o, found.files);
    out_text(o, words[verdict]);
    out_colour(o, verdict == DIFFERS ? OUT_BAD : verdict == IN_USE ? OUT_WARN : OUT_GOOD);
    *ret_differs |= verdict == DIFFERS || verdict == IN_USE;
    return CLI_OK;
}

int cmd_quota_check(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"path", OUT_TEXT},          {"bytes_counted", OUT_SIZE},
        {"bytes_found", OUT_SIZE},   {"files_counted", OUT_NUMBER},
        {"files_found", OUT_NUMBER}, {"state", OUT_TEXT},
    };
    struct quota_command c cleanup(quota_fini) = {.cli = cli};
    struct quota_list l cleanup(quota_list_fini) = {};
    bool repair = cli_flag(cli, "repair"), differs = false;
    int status = quota_list_open(&c, argc, argv, &l);
    if (status != CLI_OK)
        return status;
    struct out *o = cli_flow(cli, columns, array_size(columns));
    for (size_t i = l.count;
         status == CLI_OK && i-- && out_error(o) == 0;) { /* inner quotas first: outer sums include them */
        snprintf(c.path, sizeof(c.path), "%s", l.all[i].path);
        c.inode = l.all[i].quota.directory;
        status = check(&c, repair, o, &differs);
    }
    if (status != CLI_OK) {
        cli_abandon(o);
        return status;
    }
    status = cli_print(cli, o);
    if (status == CLI_OK && differs && cli->form < OUT_AS_JSON)
        cli_say(cli, "%s\n",
                repair ? "removed files that are still open count, and a file with names in two quotas counts in one"
                       : "  try: cv quota check --repair");
    return status == CLI_OK && differs ? CLI_DEGRADED : status;
}
