/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the workers for their volumes, and prints them for cv fs df --volumes (volumes.h). */
#include "cli/rpc/volumes.h"

#include "attachment/tier.h"
#include "base/error.h"
#include "client/rpc/client_query.h"

int volumes_query(struct curvine *cv, const struct rec_worker *w, struct buf *body,
                  struct msg_volume_list_response *ret)
{
    body->n = 0;
    int r = w->up ? client_query_worker(cv, w->worker, MSG_volume_list, msg_volume_list_desc(),
                                        &(struct msg_volume_list){w->worker}, NULL, 0, 0, body)
                  : -CV_UNREACHABLE;
    return r ?: msg_volume_list_response_decode(body->p, body->n, ret);
}

unsigned volumes_tiers(struct curvine *cv, const struct cluster_map *map, unsigned enough, bool *ret_all)
{
    struct buf body cleanup(buf_fini) = {};
    unsigned tiers = 0;
    *ret_all = true;
    for (unsigned i = 0; i < map->count && !(tiers & enough); i++) {
        struct msg_volume_list_response a = {};
        *ret_all &= volumes_query(cv, &map->workers[i], &body, &a) == 0 || !map->workers[i].up;
        rec_for_each (volume, v, &a.volumes)
            tiers |= v.tier < TIERS && text_equal(v.state, TEXT(VOLUME_STATE_SERVING)) ? 1u << v.tier : 0;
    }
    return tiers;
}

uint64_t volumes_free_space(const struct rec_worker *w)
{
    const uint64_t most = w->capacity - w->capacity / 16;
    return min(w->free_space, most - min(most, w->dirty));
}

void volumes_out_space(struct out *o, const struct rec_space *s, bool knows_trash)
{
    out_number_if(o, s->known, s->cached);
    out_number_if(o, s->known, s->pinned);
    out_number_if(o, s->known, s->upload);
    out_number_if(o, s->known, s->scratch);
    out_number_if(o, s->known && knows_trash, s->trash);
    out_number_if(o, s->known, s->free);
}

static void add_row(struct out *o, const struct rec_worker *w, const struct rec_volume *v)
{
    bool works = v->path.n && !text_equal(v->state, TEXT(VOLUME_STATE_FAILED));
    out_id(o, w->worker);
    out_text_of(o, w->address);
    out_text(o, v->path.n ? tier_name((enum tier)v->tier) : NULL);
    out_text_of(o, v->state);
    out_number_if(o, works, v->capacity);
    out_number_if(o, works, v->used);
    out_number_if(o, v->counted, v->dirty);
    out_text_of(o, v->path);
    out_text_of(o, v->reason);
}

int volumes_show(struct cli *cli, struct curvine *cv, const struct cluster_map *map)
{
    static const struct out_column columns[] = {
        {"worker", OUT_TEXT, .wide = true},
        {"address", OUT_TEXT},
        {"tier", OUT_TEXT},
        {"state", OUT_TEXT},
        {"capacity", OUT_SIZE},
        {"used", OUT_SIZE},
        {"only_here", OUT_SIZE, .heading = "unsaved"},
        {"path", OUT_TEXT},
        {"reason", OUT_TEXT},
    };
    struct out *o = out_table(columns, array_size(columns));
    struct buf body cleanup(buf_fini) = {};
    bool degraded = false;
    for (const struct rec_worker *w = map->workers; w < map->workers + map->count; w++) {
        struct msg_volume_list_response a = {};
        int r = volumes_query(cv, w, &body, &a);
        const char *why = !w->up ? "the worker is down" : cv_error_text(r);
        if (r < 0)
            add_row(o, w, &(struct rec_volume){.state = TEXT("unknown"), .reason = text_of(why)});
        degraded |= r < 0;
        rec_for_each (volume, v, &a.volumes) {
            add_row(o, w, &v);
            degraded |= v.reason.n != 0;
        }
    }
    int status = cli_print(cli, o);
    return status == CLI_OK && degraded ? CLI_DEGRADED : status;
}
