/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers of the cv quota commands: they resolve the directory, and query and show its quota (quota.h). */
#include "cli/quota/quota.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/rpc/client_query.h"

#define PAUSE_MAX_US 200000u
#define SAY_EVERY_NS (5 * NS_PER_S)

const struct out_column quota_columns[QUOTA_COLUMNS] = {
    {"path", OUT_TEXT},          {"bytes_limit", OUT_SIZE},  {"bytes_used", OUT_SIZE},
    {"files_limit", OUT_NUMBER}, {"files_used", OUT_NUMBER}, {"state", OUT_TEXT},
};

int quota_open(struct quota_command *c, const char *argument)
{
    struct curvine_attr attr;
    int status = cli_any_path(c->cli, argument, c->path, sizeof(c->path));
    if (status == CLI_OK)
        status = cli_connect(c->cli, &c->cv);
    if (status != CLI_OK)
        return status;
    for (size_t n = strlen(c->path); n > 1 && c->path[n - 1] == '/';)
        c->path[--n] = '\0';
    int r = curvine_stat(c->cv, c->path, CURVINE_FOLLOW, &attr);
    if (r < 0 || !S_ISDIR(attr.mode))
        return cli_fail_path(c->cli, r < 0 ? r : -ENOTDIR, "find the directory", c->path);
    c->inode = attr.inode;
    return CLI_OK;
}

void quota_fini(struct quota_command *c)
{
    curvine_close(c->cv);
}

int quota_fail(const struct quota_command *c, int r, const char *what)
{
    const char *hint = NULL;
    if (r == -CV_NO_QUOTA)
        hint = "cv quota list shows the directories that have one";
    else if (r == -EPERM)
        hint = "run it as root, or with a key of the role admin";
    else if (r == -CV_OUTSIDE_SUBTREE)
        hint = "the quota on the top of a key's subtree needs a key for a directory above it";
    else if (r == -CV_READ_ONLY_MOUNT)
        hint = "to limit what is cached of it: cv mount update :/PATH --cache-share N%";
    return cli_fail(c->cli, r, hint, "%s :%s", what, c->path);
}

int quota_query(const struct quota_command *c, uint64_t directory, struct msg_quota_get_response *ret)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_quota_get m = {cli_head(), directory};
    int r = client_query(c->cv, MSG_quota_get, msg_quota_get_desc(), &m, 0, &body);
    return r < 0 ? r : msg_quota_get_response_decode(body.p, body.n, ret);
}

int quota_change(const struct quota_command *c, uint32_t flags, uint64_t bytes_limit, uint64_t files_limit)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_quota_set m = {cli_head(), c->inode, flags, bytes_limit, files_limit, text_of(c->path)};
    int r = client_query(c->cv, MSG_quota_set, msg_quota_set_desc(), &m, 0, &body);
    return r < 0 ? quota_fail(c, r, flags == QUOTA_REMOVE ? "remove the quota of" : "set the quota of") : CLI_OK;
}

int quota_wait(const struct quota_command *c, bool all, struct msg_quota_get_response *ret)
{
    uint64_t say_ns = clock_ns() + NS_PER_S;
    for (unsigned pause_us = 1000;; pause_us = min(2 * pause_us, PAUSE_MAX_US)) {
        int r = quota_query(c, c->inode, ret);
        if (r < 0)
            return quota_fail(c, r, "get the quota of");
        if (all ? ret->settled : !ret->quota.counting)
            return CLI_OK;
        if (clock_ns() >= say_ns) {
            cli_say(c->cli, "counting :%s: %" PRIu64 " files so far; the leader continues after Ctrl-C\n", c->path,
                    ret->quota.files_used);
            say_ns = clock_ns() + SAY_EVERY_NS;
        }
        usleep(pause_us);
    }
}

void quota_row(struct out *o, const char *path, const struct rec_quota *q)
{
    char shown[PATH_MAX + 1];
    const bool full =
        (q->bytes_limit && q->bytes_used >= q->bytes_limit) || (q->files_limit && q->files_used >= q->files_limit);
    snprintf(shown, sizeof(shown), ":%s", path);
    out_text(o, shown);
    out_number_if(o, q->bytes_limit, q->bytes_limit);
    out_number(o, q->bytes_used);
    out_number_if(o, q->files_limit, q->files_limit);
    out_number(o, q->files_used);
    out_text(o, q->counting ? "counting" : full ? "full" : "ok");
    out_colour(o, q->counting ? OUT_WARN : full ? OUT_BAD : OUT_GOOD);
}
