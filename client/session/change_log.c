/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the ring buffer of changes that a mount has acknowledged and that no majority of masters has yet: see
 * change_log.h. */
#include <assert.h>
#include <string.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "client/session/change_log.h"

#define MESSAGE_BYTES (256u << 10)

size_t change_log_size(void)
{
    return sizeof(struct change_log) + bound(own_log_bytes);
}

void change_log_init(struct change_log *l)
{
    *l = (struct change_log){.capacity = bound(own_log_bytes)};
}

void change_log_add(struct change_log *l, const struct buf *record)
{
    assert(change_log_used(l) + record->n <= l->capacity);
    size_t at = l->tail % l->capacity, first = min(record->n, l->capacity - at);
    memcpy(l->bytes + at, record->p, first);
    memcpy(l->bytes, record->p + first, record->n - first);
    l->tail += record->n;
    atomic_store_explicit(&l->last, get_le64(record->p + sizeof(uint32_t)), memory_order_release);
}

static void copy_out(const struct change_log *l, uint64_t from, uint8_t *to, size_t n)
{
    size_t at = from % l->capacity, first = min(n, l->capacity - at);
    memcpy(to, l->bytes + at, first);
    memcpy(to + first, l->bytes, n - first);
}

/* Returns the end of the record at `at`. A record begins with its length and its number. */
static uint64_t record_end(const struct change_log *l, uint64_t at, uint64_t *ret_number)
{
    uint8_t start[sizeof(uint32_t) + sizeof(uint64_t)];
    copy_out(l, at, start, sizeof(start));
    *ret_number = get_le64(start + sizeof(uint32_t));
    return at + sizeof(uint32_t) + get_le32(start);
}

static int copy_oldest(const struct change_log *l, uint64_t most, struct buf *to, struct wire_list *ret)
{
    uint64_t end = l->head, number;
    uint32_t count = 0;
    for (; end < l->tail && count < most && end - l->head < MESSAGE_BYTES; count++)
        end = record_end(l, end, &number);
    to->n = 0;
    int r = buf_reserve(to, end - l->head + 1);
    if (r < 0)
        return r;
    to->n = end - l->head;
    copy_out(l, l->head, to->p, to->n);
    *ret = wire_list_of(to, count);
    return 0;
}

int change_log_oldest(const struct change_log *l, struct buf *to, struct wire_list *ret)
{
    return copy_oldest(l, bound(own_message_changes), to, ret);
}

int change_log_all(const struct change_log *l, struct buf *to, struct wire_list *ret)
{
    assert(l->capacity <= MESSAGE_BYTES);
    return copy_oldest(l, UINT64_MAX, to, ret);
}

uint64_t change_log_drop(struct change_log *l, uint64_t number)
{
    uint64_t count = 0;
    for (; l->head < l->tail; count++) {
        uint64_t oldest, end = record_end(l, l->head, &oldest);
        if (oldest > number)
            break;
        l->head = end;
    }
    return count;
}

uint64_t change_log_reset(struct change_log *l, uint64_t session)
{
    l->session = 0;
    uint64_t lost = change_log_drop(l, UINT64_MAX);
    l->last = 0;
    for (uint32_t i = 0; i < CHANGE_LOG_ROOTS; i++)
        atomic_store_explicit(&l->roots[i], 0, memory_order_relaxed);
    l->session = session;
    return lost;
}

void change_log_recover(struct change_log *l, uint64_t session)
{
    if (l->session != session)
        change_log_reset(l, session);
    for (uint64_t at = l->head, number; at < l->tail;) {
        at = record_end(l, at, &number);
        l->last = max((uint64_t)l->last, number);
    }
}
