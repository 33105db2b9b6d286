/* SPDX-License-Identifier: Apache-2.0 */
/* Aggregates operation latencies and the busiest inodes over a sliding window, for cv top. */
#include "master/top/top_window.h"

#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "report/times.h"

#define WORD_BYTES 32
#define LAYERS_MAX 16

struct top_op {
    struct top_op *next;
    struct text layer, name;
    char words[2][WORD_BYTES];
    struct times slots[TOP_SLOTS], window;
};

#define for_each_op(op, win)                                                                                           \
    for (uint32_t bucket_ = 0; bucket_ < TOP_OP_BUCKETS; bucket_++)                                                    \
        for (const struct top_op *op = (win)->ops[bucket_]; op; op = op->next)

void top_window_init(struct top_window *win, uint64_t now_ns)
{
    *win = (struct top_window){};
    for (uint32_t i = 0; i < TOP_SLOTS; i++)
        win->began_ns[i] = now_ns;
}

void top_window_fini(struct top_window *win)
{
    for (uint32_t i = 0; i < TOP_OP_BUCKETS; i++)
        for (struct top_op *op; (op = win->ops[i]);) {
            win->ops[i] = op->next;
            free(op);
        }
    free(take(win->heat));
}

static struct top_op *op_of(struct top_window *win, struct text layer, struct text name)
{
    struct top_op **bucket = &win->ops[hash_bytes(layer.n, name.p, name.n) % TOP_OP_BUCKETS], *op;
    for (op = *bucket; op; op = op->next)
        if (text_equal(op->name, name) && text_equal(op->layer, layer))
            return op;
    if (layer.n > WORD_BYTES || name.n > WORD_BYTES || win->op_count >= bound(top_ops))
        return NULL;
    if (!(op = calloc(1, sizeof(*op))))
        return NULL;
    op->layer = (struct text){memcpy(op->words[0], layer.p, layer.n), layer.n};
    op->name = (struct text){memcpy(op->words[1], name.p, name.n), name.n};
    op->next = *bucket;
    win->op_count++;
    return *bucket = op;
}

void top_window_op(struct top_window *win, struct row row)
{
    struct top_op *op = op_of(win, row_text(row, F_layer), row_text(row, F_name));
    if (op)
        times_add_packed(&op->slots[win->filling], row);
}

static struct heat *heat_of(const struct top_window *win, uint32_t slot)
{
    return win->heat + slot * bound(top_hot);
}

void top_window_heat(struct top_window *win, struct row row)
{
    const struct heat h = heat_unpack(row);
    if (win->heat || (win->heat = calloc((TOP_SLOTS + 1) * bound(top_hot), sizeof(h))))
        heat_count(heat_of(win, win->filling), (uint32_t)bound(top_hot), &h);
}

void top_window_tick(struct top_window *win, uint64_t now_ns)
{
    uint32_t full = win->filling, oldest = (full + 1) % TOP_SLOTS;
    for (uint32_t i = 0; i < TOP_OP_BUCKETS; i++)
        for (struct top_op **at = &win->ops[i], *op; (op = *at);) {
            times_add(&op->window, &op->slots[full]);
            times_subtract(&op->window, &op->slots[oldest]);
            op->slots[oldest] = (struct times){};
            if (op->window.count) {
                at = &op->next;
                continue;
            }
            *at = op->next;
            free(op);
            win->op_count--;
        }
    if (win->heat)
        memset(heat_of(win, oldest), 0, bound(top_hot) * sizeof(*win->heat));
    win->filling = oldest;
    win->began_ns[oldest] = now_ns;
}

uint64_t top_window_span_ns(const struct top_window *win)
{
    /* Return at least a second, because one report covers that much however young the window is. */
    return max(win->began_ns[win->filling] - win->began_ns[(win->filling + 1) % TOP_SLOTS], (uint64_t)NS_PER_S);
}

uint64_t top_window_age_ms(const struct top_window *win, uint64_t now_ns)
{
    return (now_ns - win->began_ns[win->filling]) / NS_PER_MS;
}

struct layer {
    struct text name;
    uint64_t spent_ns;
};

static uint64_t *spent_in(struct layer layers[LAYERS_MAX], struct text name)
{
    struct layer *l = layers;
    while (l < layers + LAYERS_MAX - 1 && l->name.p && !text_equal(l->name, name))
        l++;
    l->name = name;
    return &l->spent_ns;
}

/* Writes a row for each operation. Its share of the time is relative to all operations of the same software layer,
 * because one request passes several layers. */
void top_window_write_ops(const struct top_window *win, uint64_t now_ns, struct rows *w)
{
    struct layer layers[LAYERS_MAX] = {};
    for_each_op (op, win)
        *spent_in(layers, op->layer) += op->window.spent_ns;
    for_each_op (op, win) {
        if (!op->window.count)
            continue;
        rows_add(w, ROW_OP);
        rows_text(w, F_layer, op->layer);
        rows_text(w, F_name, op->name);
        rows_number(w, F_ops, field_rate(F_ops, op->window.count, top_window_span_ns(win)));
        rows_number(w, F_busy, field_rate(F_busy, op->window.spent_ns, top_window_span_ns(win)));
        times_describe(&op->window, w);
        rows_number(w, F_share, field_share(op->window.spent_ns, *spent_in(layers, op->layer)));
        rows_number(w, F_age, top_window_age_ms(win, now_ns));
    }
}

uint32_t top_window_hot(struct top_window *win, const struct heat **ret)
{
    uint32_t n = (uint32_t)bound(top_hot);
    if (!win->heat)
        return 0;
    struct heat *sum = memset(heat_of(win, TOP_SLOTS), 0, n * sizeof(*sum));
    for (uint32_t slot = 0; slot < TOP_SLOTS; slot++)
        for (uint32_t i = 0; slot != win->filling && i < n; i++)
            heat_count(sum, n, &heat_of(win, slot)[i]);
    *ret = sum;
    return heat_sort(sum, n);
}
