/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the cluster's list of files that have lost data (lost.h). */
#include "cli/rpc/lost.h"

#include <errno.h>

#include "base/bytes.h"
#include "base/error.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"

bool cli_is_saved(struct curvine *cv, uint64_t inode)
{
    const struct msg_object request = {.head = cli_head(), .inode = inode};
    struct buf body cleanup(buf_fini) = {};
    struct msg_object_response a;
    return client_query(cv, MSG_object, msg_object_desc(), &request, 0, &body) == 0 &&
           msg_object_response_decode(body.p, body.n, &a) == 0 && a.saved;
}

int cli_lost_add(struct curvine *cv, uint64_t inode, uint32_t block)
{
    struct buf value cleanup(buf_fini) = {};
    uint8_t key[sizeof(inode)];
    put_be64(key, inode);
    int r = rec_lost_file_encode(&(struct rec_lost_file){.block = block}, &value);
    const struct msg_record_put m = {.kind = RECORD_LOST,
                                     .key = {(const char *)key, sizeof(key)},
                                     .value = {(const char *)value.p, (uint32_t)value.n},
                                     .if_revision = RECORD_ABSENT,
                                     .note = TEXT("a file has lost data")};
    if (r == 0)
        r = cli_record_put(cv, m, NULL);
    return r == -CV_CONFLICT || r == -CV_TABLE_FULL ? 0 : r;
}

int cli_lost_remove(struct curvine *cv, uint64_t inode, uint64_t revision)
{
    uint8_t key[sizeof(inode)];
    put_be64(key, inode);
    const struct msg_record_delete m = {.kind = RECORD_LOST,
                                        .key = {(const char *)key, sizeof(key)},
                                        .if_revision = revision,
                                        .note = TEXT("a file is whole again")};
    int r = cli_record_delete(cv, m);
    return r == -CV_CONFLICT || r == -ENOENT ? 0 : r;
}
