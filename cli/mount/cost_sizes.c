/* SPDX-License-Identifier: Apache-2.0 */
/* cv cost --sizes estimates the hit ratio for other cache sizes (cost_sizes.h). */
#include "cli/mount/cost_sizes.h"

#include <inttypes.h>

#include "base/error.h"
#include "cli/rpc/volumes.h"

#define QUARTERS_MAX 32
#define TODAY        4
#define SAMPLES_MIN  1000
#define NEAR_POINTS  2 /* a gain of fewer percentage points is within the error of the sample */
#define BAR_WIDTH    40

struct curve {
    uint64_t capacity, read_bytes, samples;
    uint64_t missed_bytes[QUARTERS_MAX + 1];
    bool has[QUARTERS_MAX + 1];
    uint64_t served_bytes, fetched_bytes; /* the bytes that were served and fetched this month, as measured */
};

static double hits_at(const struct curve *c, unsigned quarters)
{
    return 100 - 100 * (double)c->missed_bytes[quarters] / (double)c->read_bytes;
}

static bool is_known(const struct curve *c)
{
    return c->samples >= SAMPLES_MIN && c->read_bytes && c->has[TODAY];
}

/* Sums the workers' curves of hit ratio by cache size. Returns how many workers of the cluster have given no curve. */
static unsigned add_up(struct cli *cli, struct curvine *cv, const struct cluster_map *map, struct curve *c)
{
    struct buf body cleanup(buf_fini) = {};
    unsigned missing = 0;
    for (const struct rec_worker *w = map->workers; w < map->workers + map->count; w++) {
        struct msg_volume_list_response a = {};
        const int r = volumes_query(cv, w, &body, &a);
        if (!a.curve.points.count && (w->up || w->in)) {
            cli_say(cli, "cv cost: the curve leaves out the worker " TEXT_FMT ": %s\n", TEXT_ARG(w->address),
                    r == 0 ? "it has none" : cv_error_text(r));
            missing++;
        }
        c->capacity += a.curve.capacity;
        c->read_bytes += a.curve.read_bytes;
        c->samples += a.curve.samples;
        rec_for_each (curve_point, p, &a.curve.points)
            if (p.quarters <= QUARTERS_MAX) {
                c->missed_bytes[p.quarters] += p.missed_bytes;
                c->has[p.quarters] = true;
            }
    }
    return missing;
}

/* Adds the bytes that clients were served and that were fetched from stores, which give the measured hit rate. Only
 * clients can measure the former, since a worker does not know how much of an opened block a local program reads. */
static void add_served(struct curvine *cv, struct curve *c)
{
    const struct msg_costs request = {.head = cli_head()};
    struct buf body cleanup(buf_fini) = {};
    struct msg_costs_response response;
    if (cli_query(cv, MSG_costs, &request, &body, &response) < 0)
        return;
    rec_for_each (attachment_cost, a, &response.attachments) {
        c->served_bytes += a.savings.read_bytes;
        c->fetched_bytes += a.savings.fetched_bytes;
    }
}

static double measured_hits(const struct curve *c)
{
    return 100 - 100 * (double)min(c->fetched_bytes, c->served_bytes) / (double)c->served_bytes;
}

static int name_sources(const struct curve *c, struct buf *out)
{
    int r = 0;
    if (is_known(c))
        r = buf_printf(out,
                       "These rates come from %llu sampled reads; other sizes than today's are simulated.\n"
                       "They are too high if programs read only parts of files.\n",
                       (unsigned long long)c->samples);
    if (r == 0 && c->served_bytes)
        r = buf_printf(out, "The measured hit rate of this month is %.0f %%, if loads count as misses.\n",
                       measured_hits(c));
    return r;
}

/* Returns the smallest cache size, in quarters of the capacity, whose hit ratio is near the best. */
static unsigned enough_quarters(const struct curve *c)
{
    unsigned best = TODAY, enough = 1;
    for (unsigned q = 1; q <= QUARTERS_MAX; q++)
        best = c->has[q] && hits_at(c, q) > hits_at(c, best) ? q : best;
    while (!c->has[enough] || hits_at(c, enough) + NEAR_POINTS < hits_at(c, best))
        enough++;
    return enough;
}

static int advise(const struct curve *c, struct buf *out)
{
    char size[16];
    if (!is_known(c))
        return buf_printf(out, "There is too little traffic to tell: %" PRIu64 " sampled reads, of %d that it takes.",
                          c->samples, SAMPLES_MIN);
    const unsigned q = enough_quarters(c);
    format_size(c->capacity / 4 * (q > TODAY ? q - TODAY : TODAY - q), size, sizeof(size));
    if (q > TODAY)
        return buf_printf(out, "%s more would raise hits from %.0f %% to %.0f %%.", size, hits_at(c, TODAY),
                          hits_at(c, q));
    int r = buf_printf(out, "More space would hardly raise hits from %.0f %%.", hits_at(c, TODAY));
    return r < 0 || q == TODAY ? r : buf_printf(out, " With %s less they would be %.0f %%.", size, hits_at(c, q));
}

static struct out *table_of(const struct curve *c)
{
    static const struct out_column columns[] = {
        {"size", OUT_SIZE}, {"factor", OUT_JSON}, {"hit_percent", OUT_JSON, .heading = "hits"}};
    struct out *o = out_table(columns, array_size(columns));
    char shown[BAR_WIDTH + 16];
    for (unsigned q = 1; is_known(c) && q <= QUARTERS_MAX; q++) {
        if (!c->has[q])
            continue;
        const double hits = hits_at(c, q);
        const int bar = (int)(hits * BAR_WIDTH / 100 + 0.5);
        out_number(o, c->capacity / 4 * q);
        snprintf(shown, sizeof(shown), "%g", q / 4.0);
        out_json(o, q == TODAY ? "today" : shown, json_real(q / 4.0));
        snprintf(shown, sizeof(shown), "%3.0f %% %.*s", hits, bar, "########################################");
        out_json(o, shown, json_real(hits));
    }
    return o;
}

static int print(struct cli *cli, const struct curve *c, struct buf *advice)
{
    static const struct out_column columns[] = {{"capacity", OUT_SIZE},
                                                {"read", OUT_SIZE},
                                                {"samples", OUT_NUMBER},
                                                {"advice", OUT_TEXT},
                                                {"measured_hit_percent", OUT_JSON}};
    if (cli->form < OUT_AS_JSON) {
        const int r = name_sources(c, advice);
        if (r < 0)
            return cli_fail(cli, r, NULL, "print the hit rates");
        const int status = is_known(c) ? cli_print(cli, table_of(c)) : CLI_OK;
        return status == CLI_OK ? cli_write(cli, advice) : status;
    }
    struct out *o = out_record(columns, array_size(columns));
    out_number(o, c->capacity);
    out_number(o, c->read_bytes);
    out_number(o, c->samples);
    out_text_of(o, (struct text){(const char *)advice->p, (uint32_t)advice->n - 1});
    out_json(o, "", c->served_bytes ? json_real(measured_hits(c)) : json_null());
    out_nest(o, "sizes", table_of(c));
    return cli_print(cli, o);
}

int cost_sizes_show(struct cli *cli, struct curvine *cv)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    struct buf advice cleanup(buf_fini) = {};
    struct curve c = {};
    int r = cli_worker_space(cli, cv, &map);
    const unsigned missing = r < 0 ? 0 : add_up(cli, cv, &map, &c);
    if (r < 0 || (r = advise(&c, &advice) ?: buf_printf(&advice, "\n")) < 0)
        return cli_fail(cli, r, NULL, "ask the workers for their hits");
    add_served(cv, &c);
    const int status = print(cli, &c, &advice);
    return status == CLI_OK && missing ? CLI_DEGRADED : status;
}
