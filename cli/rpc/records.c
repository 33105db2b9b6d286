/* SPDX-License-Identifier: Apache-2.0 */
/* Puts, gets, lists and deletes the administrators' records at the leader (records.h). */
#include "cli/rpc/records.h"

#include "base/error.h"
#include "client/rpc/client_query.h"

static int query_leader(struct curvine *cv, uint16_t type, const void *message, struct buf *response)
{
    response->n = 0;
    return client_query(cv, type, message_desc(type), message, 0, response);
}

int cli_record_put(struct curvine *cv, struct msg_record_put m, uint64_t *ret_revision)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_record_put_response a;
    m.head = cli_head();
    int r = query_leader(cv, MSG_record_put, &m, &body);
    if (r == 0)
        r = msg_record_put_response_decode(body.p, body.n, &a);
    if (r == 0 && ret_revision)
        *ret_revision = a.revision;
    return r;
}

int cli_record_delete(struct curvine *cv, struct msg_record_delete m)
{
    struct buf body cleanup(buf_fini) = {};
    m.head = cli_head();
    return query_leader(cv, MSG_record_delete, &m, &body);
}

int cli_record_get(struct curvine *cv, enum record_kind kind, struct text key, struct buf *body, struct rec_record *ret)
{
    const struct msg_record_get m = {.head = cli_head(), .kind = (uint8_t)kind, .key = key};
    struct msg_record_get_response a;
    int r = query_leader(cv, MSG_record_get, &m, body);
    if (r == 0)
        r = msg_record_get_response_decode(body->p, body->n, &a);
    if (r == 0)
        *ret = a.record;
    return r;
}

int cli_record_list(struct curvine *cv, enum record_kind kind, struct buf *body, struct wire_list *ret)
{
    struct buf page cleanup(buf_fini) = {};
    struct msg_record_list m = {.head = cli_head(), .kind = (uint8_t)kind};
    struct msg_record_list_response a;
    uint32_t count = 0;
    body->n = 0;
    do {
        int r = query_leader(cv, MSG_record_list, &m, &page); /* m may point into `page`, and is encoded first */
        if (r == 0)
            r = msg_record_list_response_decode(page.p, page.n, &a);
        if (r == 0)
            r = buf_append(body, a.records.p, a.records.bytes);
        if (r < 0)
            return r;
        count += a.records.count;
        rec_for_each (record, record, &a.records)
            m.after = record.key;
    } while (a.more && a.records.count);
    *ret = wire_list_of(body, count);
    return 0;
}
