/* SPDX-License-Identifier: Apache-2.0 */
/* cv raft compare checks that the logs of the running journals are equal. It splits the logs into ranges ("pieces"),
 * and requests each journal's digest of each range (journal/driver/journal_digest.h). Where the digests differ, a
 * binary search finds the first different entry. One journal forwards all requests, so journals without a master are
 * included. */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "base/data/search.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"

#define COMPARE_MS 600000
#define ONE_MS     15000 /* the timeout of one request; the forwarding journal waits 8 s */
#define PIECE      1024  /* entries in one digest: DIGEST_ENTRIES_MAX of the journal */

/* One member's log. */
struct copy {
    const struct raft_view_member *member;
    char reason[300];     /* why the log is not compared, or "" */
    uint64_t first, last; /* the entries that the member has and knows to be committed */
    bool takes_part;      /* this log has the range being compared, and has returned the digests below */
    uint64_t covered, damaged;
    char digest[20], before[20];
};

struct compare {
    struct cli *cli;
    struct cluster_view view;
    uint64_t deadline_ns;
    struct copy copies[RAFT_VIEW_MEMBERS];
    uint32_t count;
    uint64_t from, to;   /* the requested range */
    uint64_t low, high;  /* the compared range */
    uint64_t difference; /* the first entry that differs; 0: none found */
    bool earlier;        /* the logs differ at or before `difference`, in their truncated part */
};

/* ---- requests --------------------------------------------------------------------------------------------------- */

static void copy_text(const json_t *o, const char *key, char *out, size_t size)
{
    const char *s = json_string_value(json_object_get(o, key));
    snprintf(out, size, "%s", s ? s : "");
}

static uint64_t number(const json_t *o, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(o, key));
}

/* Requests the digest of from..to in this log. With from 0, requests only the log's bounds. Errors include -ENOENT:
 * the log was truncated during the comparison. */
static int request_digest(struct compare *c, struct copy *k, uint64_t from, uint64_t to)
{
    struct buf text cleanup(buf_fini) = {};
    struct msg_raft_admin m = {
        .head = cli_head(), .command = TEXT("digest"), .node = k->member->id, .from = from, .to = max(to, (uint64_t)1)};
    uint64_t deadline_ns = min(c->deadline_ns, clock_ns() + ONE_MS * NS_PER_MS);
    int r = cluster_view_query_journal(&c->view, c->view.voters.leader_master, &m, deadline_ns, &text);
    json_t *said = r == 0 ? json_loads((const char *)text.p, 0, NULL) : NULL;
    if (r == 0 && !said)
        r = -CV_BAD_MESSAGE;
    if (r < 0) {
        snprintf(k->reason, sizeof(k->reason), "%s", text.n > 1 ? (const char *)text.p : cv_error_text(r));
        return r;
    }
    k->first = number(said, "first");
    k->last = min(number(said, "last"), number(said, "commit"));
    k->covered = number(said, "covered");
    k->damaged = number(said, "damaged");
    copy_text(said, "digest", k->digest, sizeof(k->digest));
    copy_text(said, "before", k->before, sizeof(k->before));
    json_decref(said);
    return 0;
}

static bool has(const struct copy *k, uint64_t index)
{
    return !*k->reason && k->first <= index && index <= k->last;
}

/* Queries all logs that have these entries. Returns how many responded. */
static uint32_t query_all(struct compare *c, uint64_t from, uint64_t to)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        struct copy *k = &c->copies[i];
        k->takes_part = has(k, from) && has(k, to) && request_digest(c, k, from, to) == 0;
        if (!k->takes_part && *k->reason && k->first > from)
            k->reason[0] = '\0'; /* no failure: the member has just truncated this range, and joins a later one */
        n += k->takes_part;
    }
    return n;
}

/* ---- comparing -------------------------------------------------------------------------------------------------- */

static bool same(const struct copy *a, const struct copy *b)
{
    return a->damaged == 0 && b->damaged == 0 && a->covered == b->covered && strcmp(a->digest, b->digest) == 0;
}

static const struct copy *first_participant(const struct compare *c)
{
    for (uint32_t i = 0; i < c->count; i++)
        if (c->copies[i].takes_part)
            return &c->copies[i];
    return NULL;
}

static bool all_same(const struct compare *c)
{
    const struct copy *one = first_participant(c);
    for (uint32_t i = 0; i < c->count; i++)
        if (c->copies[i].takes_part && !same(one, &c->copies[i]))
            return false;
    return true;
}

static bool all_before_same(const struct compare *c)
{
    const struct copy *one = first_participant(c);
    for (uint32_t i = 0; i < c->count; i++)
        if (c->copies[i].takes_part && strcmp(one->before, c->copies[i].before) != 0)
            return false;
    return true;
}

/* Finds the first entry in from..to that differs. Afterwards, c->copies have the responses for that entry alone. */
static void find_first(struct compare *c, uint64_t from, uint64_t to)
{
    const uint64_t low = from + search_first(i, to - from, (query_all(c, from, from + i), !all_same(c)));
    c->difference = low;
    query_all(c, low, low);
}

/* Chooses the next range to compare, which begins at `from`. Returns its last entry, which every log that has `from`
 * also has. Returns 0 if fewer than two logs have `from`. *ret_next is the start of the following range. */
static uint64_t next_range(const struct compare *c, uint64_t from, uint64_t *ret_next)
{
    uint64_t end = min(c->to, from + PIECE - 1), later = UINT64_MAX;
    uint32_t n = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct copy *k = &c->copies[i];
        if (has(k, from)) {
            end = min(end, k->last);
            n++;
        } else if (!*k->reason && k->first > from) {
            later = min(later, k->first);
        }
    }
    *ret_next = n > 1 ? end + 1 : later;
    return n > 1 ? end : 0;
}

static void compare_all(struct compare *c)
{
    uint64_t next, end;
    for (uint64_t at = c->from; at <= c->to && clock_ns() < c->deadline_ns; at = next) {
        end = next_range(c, at, &next);
        if (!end && next > c->to)
            return;
        if (!end || query_all(c, at, end) < 2)
            continue;
        c->low = c->low ? c->low : at;
        if (!all_same(c)) {
            find_first(c, at, end);
            c->high = c->difference;
            return;
        }
        c->high = end;
        if (!all_before_same(c)) {
            c->difference = at - 1;
            c->earlier = true;
            return;
        }
    }
}

/* ---- output ----------------------------------------------------------------------------------------------------- */

static bool agrees(const struct compare *c, const struct copy *a, const struct copy *b)
{
    return c->earlier ? strcmp(a->before, b->before) == 0 : same(a, b);
}

/* Counts the logs of the last query that agree with this one, including itself. */
static uint32_t count_agreeing(const struct compare *c, const struct copy *k)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < c->count; i++)
        n += &c->copies[i] == k || (c->copies[i].takes_part && agrees(c, k, &c->copies[i]));
    return n;
}

static uint32_t count_participants(const struct compare *c)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < c->count; i++)
        n += c->copies[i].takes_part;
    return n;
}

/* Returns the verdict on one member's log. The majority of the compared logs counts as right, since a minority cannot
 * commit an entry. */
static const char *verdict(const struct compare *c, const struct copy *k)
{
    if (*k->reason)
        return "not compared";
    if (!c->difference)
        return k->last < c->low || k->first > c->high ? "nothing in common" : "same";
    if (!k->takes_part)
        return "does not have it";
    if (k->damaged)
        return "DAMAGED";
    return 2 * count_agreeing(c, k) > count_participants(c) ? "as most" : "DIFFERS";
}

static struct out *nodes_table(const struct compare *c)
{
    static const struct out_column columns[] = {{"node", OUT_TEXT},    {"address", OUT_TEXT},
                                                {"first", OUT_NUMBER}, {"last", OUT_NUMBER},
                                                {"log", OUT_TEXT},     {"digest", OUT_TEXT, .wide = true},
                                                {"reason", OUT_TEXT}};
    struct out *o = out_table(columns, array_size(columns));
    for (uint32_t i = 0; i < c->count; i++) {
        const struct copy *k = &c->copies[i];
        const char *word = verdict(c, k);
        bool bad = strcmp(word, "DIFFERS") == 0 || strcmp(word, "DAMAGED") == 0;
        char node[17];
        out_text(o, raft_node_text(k->member->id, node));
        out_text(o, k->member->address);
        if (k->last) {
            out_number(o, k->first);
            out_number(o, k->last);
        } else {
            out_text(o, NULL);
            out_text(o, NULL);
        }
        out_text(o, word);
        out_colour(o, bad ? OUT_BAD : *k->reason ? OUT_WARN : OUT_GOOD);
        out_text(o, c->difference && k->takes_part && !k->damaged ? k->digest : NULL);
        out_text(o, *k->reason ? k->reason : NULL);
    }
    return o;
}

/* Gives advice on a difference. The wrong log is known only if it is damaged, or if a majority of the compared logs
 * agrees. */
static void advise(const struct compare *c, char *out, size_t size)
{
    const struct copy *odd = NULL;
    bool most = false;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct copy *k = &c->copies[i];
        const char *word = verdict(c, k);
        most |= strcmp(word, "as most") == 0;
        if (strcmp(word, "DAMAGED") == 0 || (strcmp(word, "DIFFERS") == 0 && !odd))
            odd = k;
    }
    char node[17] = "NODE";
    if (odd && (most || odd->damaged))
        snprintf(out, size,
                 "%s (%s) must not vote on: stop cv-journal there, keep a copy of its directory, cv-journal rejoin, "
                 "then cv raft replace %s %s",
                 raft_node_text(odd->member->id, node), odd->member->address, SHELL(node), SHELL(odd->member->address));
    else
        snprintf(out, size,
                 "no majority agrees: stop them all, copy their directories, then cv-journal compare DIR DIR");
}

static int print(struct compare *c)
{
    static const struct out_column columns[] = {
        {"status", OUT_TEXT}, {"action", OUT_TEXT},     {"cluster", OUT_TEXT},           {"from", OUT_NUMBER},
        {"to", OUT_NUMBER},   {"compared", OUT_NUMBER}, {"first_difference", OUT_NUMBER}};
    uint32_t missing = 0;
    char status[100], action[400] = "";
    for (uint32_t i = 0; i < c->count; i++)
        missing += strcmp(verdict(c, &c->copies[i]), "same") != 0;
    bool late = clock_ns() >= c->deadline_ns;
    if (c->difference) {
        snprintf(status, sizeof(status), "DIFFERENT %s entry %" PRIu64, c->earlier ? "at or before" : "from",
                 c->difference);
        advise(c, action, sizeof(action));
    } else if (!c->low) {
        snprintf(status, sizeof(status), "NOT COMPARED: no two logs that answer have entries of this range");
        snprintf(action, sizeof(action), "another range (--from, --to), or see who answers: cv raft status");
    } else if (late) {
        snprintf(status, sizeof(status), "SAME up to entry %" PRIu64 ", then the time was up", c->high);
        snprintf(action, sizeof(action), "continue: cv raft compare --from %" PRIu64 " --timeout 1h", c->high + 1);
    } else if (missing) {
        snprintf(status, sizeof(status), "SAME, but %u of %u not compared", missing, c->count);
        snprintf(action, sizeof(action), "see their state: cv raft status");
    } else {
        snprintf(status, sizeof(status), "SAME");
    }
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, status);
    out_colour(o, c->difference ? OUT_BAD : *action ? OUT_WARN : OUT_GOOD);
    out_text(o, *action ? cli_typed(c->cli, action) : NULL);
    out_text(o, *c->view.voters.cluster ? c->view.voters.cluster : NULL);
    out_number(o, c->low);
    out_number(o, c->high);
    out_number(o, c->low ? c->high - c->low + 1 : 0);
    if (c->difference)
        out_number(o, c->difference);
    else
        out_text(o, NULL);
    out_nest(o, "nodes", nodes_table(c));
    int r = cli_print(c->cli, o);
    return r != CLI_OK ? r : c->difference ? CLI_FAILED : *action ? CLI_DEGRADED : CLI_OK;
}

/* ---- the command ------------------------------------------------------------------------------------------------ */

static bool parse_index(const char *s, uint64_t *ret)
{
    char *end;
    errno = 0;
    *ret = strtoull(s, &end, 10);
    return errno == 0 && end != s && !*end && *s != '-' && *ret > 0;
}

static void compare_end(struct compare *c)
{
    cluster_view_fini(&c->view);
}

int cmd_raft_compare(struct cli *cli, int argc, char **argv)
{
    struct compare c cleanup(compare_end) = {.cli = cli, .from = 1, .to = UINT64_MAX - PIECE};
    for_each_flag (f, cli, "from to")
        if (!parse_index(f->value, flag_is(f, "from") ? &c.from : &c.to))
            return cli_usage(cli, "'%s' is not the number of an entry", f->value);
    if (c.from > c.to)
        return cli_usage(cli, "--from is behind --to");
    c.to = min(c.to, UINT64_MAX - PIECE);
    c.deadline_ns = clock_ns() + cli_timeout_ms(cli, COMPARE_MS) * NS_PER_MS;
    int status = cluster_view_open(cli, &c.view);
    if (status != CLI_OK)
        return status;
    int r = cluster_view_poll_voters(&c.view, c.deadline_ns);
    if (r < 0)
        return cluster_view_fail_voters(cli, &c.view, r);
    for (uint32_t i = 0; i < c.view.voters.count; i++) {
        c.copies[i].member = &c.view.voters.members[i];
        (void)request_digest(&c, &c.copies[i], 0, 0);
    }
    c.count = c.view.voters.count;
    compare_all(&c);
    return print(&c);
}
