/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs du --teams shows the space and the traffic of each directory to which an access key is restricted (teams.h). */
#include "cli/fs/teams.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "attachment/store_usage.h"
#include "base/error.h"
#include "cli/rpc/paths.h"
#include "cli/rpc/records.h"
#include "wire/operate.h"

struct teams {
    struct curvine *cv;
    struct msg_costs_response costs;
    int (*add_up)(void *arg, const char *path, struct team_space *ret);
    void *arg;
    struct out *out;
};

static int by_subtree(const void *first, const void *second)
{
    const struct rec_key *a = first, *b = second;
    return a->subtree != b->subtree ? (a->subtree > b->subtree) - (a->subtree < b->subtree)
                                    : text_compare(a->name, b->name);
}

/* Sums the requests of the attachments in the team's directory. */
static uint64_t requests_within(const struct teams *t, struct text path)
{
    uint64_t requests = 0;
    rec_for_each (attachment_cost, a, &t->costs.attachments) {
        const union store_usage usage = store_usage_unpack(a.usage);
        if (path_is_within(a.path, path))
            requests += store_usage_requests(&usage, UFS_VERBS, OUTCOMES);
    }
    return requests;
}

static int query_traffic(const struct teams *t, uint64_t subtree, struct rec_traffic *ret)
{
    struct buf body cleanup(buf_fini) = {};
    struct rec_record record = {};
    uint8_t key[sizeof(subtree)];
    int r = cli_record_get(t->cv, RECORD_TRAFFIC, record_key_of_id(subtree, key), &body, &record);
    return r == -ENOENT ? 0 : r ?: rec_traffic_decode(record.value.p, record.value.n, ret);
}

static int add_team(const struct teams *t, const struct rec_key *keys, uint32_t count)
{
    struct buf body cleanup(buf_fini) = {}, names cleanup(buf_fini) = {};
    struct msg_quota_get_response quota = {};
    struct rec_traffic traffic = {};
    struct team_space space = {};
    char path[PATH_MAX];
    int r = cli_path_of(t->cv, keys->subtree, path, sizeof(path));
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    r = cli_query(t->cv, MSG_quota_get, &(struct msg_quota_get){cli_head(), keys->subtree}, &body, &quota);
    if (r == 0 || r == -CV_NO_QUOTA)
        r = query_traffic(t, keys->subtree, &traffic) ?: t->add_up(t->arg, path + 1, &space);
    for (uint32_t i = 0; r == 0 && i < count; i++)
        r = buf_printf(&names, "%s" TEXT_FMT, i ? "," : "", TEXT_ARG(keys[i].name));
    if (r < 0)
        return r;
    out_text(t->out, path);
    out_text(t->out, (const char *)names.p);
    out_number(t->out, space.files);
    out_number(t->out, space.bytes);
    out_number_if(t->out, quota.quota.bytes_limit, quota.quota.bytes_limit);
    out_number(t->out, space.cached);
    out_number(t->out, traffic.read);
    out_number(t->out, traffic.written);
    out_number(t->out, traffic.fetched);
    out_number(t->out, traffic.requests + requests_within(t, text_of(path + 1)));
    return 0;
}

int teams_show(struct cli *cli, struct curvine *cv, int (*add_up)(void *arg, const char *path, struct team_space *ret),
               void *arg)
{
    static const struct out_column columns[] = {{"path", OUT_TEXT},      {"keys", OUT_TEXT},    {"files", OUT_NUMBER},
                                                {"bytes", OUT_SIZE},     {"quota", OUT_SIZE},   {"cached", OUT_SIZE},
                                                {"read", OUT_SIZE},      {"written", OUT_SIZE}, {"fetched", OUT_SIZE},
                                                {"requests", OUT_NUMBER}};
    struct buf body cleanup(buf_fini) = {}, costs cleanup(buf_fini) = {};
    struct out *o cleanup(out_free_p) = out_table(columns, array_size(columns));
    struct teams t = {cv, .add_up = add_up, .arg = arg, .out = o};
    struct wire_list records = {};
    uint32_t count = 0;
    int r = cli_record_list(cv, RECORD_KEY, &body, &records)
                ?: cli_query(cv, MSG_costs, &(struct msg_costs){}, &costs, &t.costs);
    struct rec_key *keys cleanup(freep) = r < 0 ? NULL : calloc(records.count + 1ul, sizeof(*keys));
    if (!keys)
        return cli_fail(cli, r ?: -ENOMEM, NULL, "list the teams");
    rec_for_each (record, record, &records)
        count += rec_key_decode(record.value.p, record.value.n, &keys[count]) == 0 && keys[count].subtree;
    qsort(keys, count, sizeof(*keys), by_subtree);
    for (uint32_t first = 0, end = 0; r == 0 && first < count; first = end) {
        while (end < count && keys[end].subtree == keys[first].subtree)
            end++;
        r = add_team(&t, keys + first, end - first);
    }
    return r < 0 ? cli_fail(cli, r, NULL, "add up what the teams use") : cli_print(cli, take(o));
}
