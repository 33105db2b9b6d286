/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the length and checksums of a worker's response to block_read. */
#include "client/rpc/client_read_response.h"

#include "base/bytes.h"
#include "base/error.h"
#include "base/hash.h"
#include "wire/data_flags.h"

/* Verifies the response's checksums: one for all of the data, or one for each unit of the block that it touches. */
static bool checksums_match(uint32_t offset, const struct msg_block_read_response *a, const uint8_t *p)
{
    if (!(a->flags & BLOCK_CRC_UNITS))
        return crc32c(0, p, a->length) == a->crc;
    uint32_t done = 0, unit = 0;
    while (done < a->length) {
        uint32_t n = min(CLIENT_UNIT_BYTES - (offset + done) % CLIENT_UNIT_BYTES, a->length - done);
        if ((unit + 1) * 4 > a->crcs.n || crc32c(0, p + done, n) != get_le32(a->crcs.p + (size_t)4 * unit))
            return false;
        done += n;
        unit++;
    }
    return true;
}

int client_read_check_response(const struct rpc_frame *frame, uint32_t offset, uint32_t n,
                               struct msg_block_read_response *ret)
{
    int r = msg_block_read_response_decode(frame->body, frame->header.body_len, ret);
    if (r < 0)
        return r;
    if (ret->length != frame->header.data_len || ret->length > n)
        return -CV_BAD_MESSAGE;
    return checksums_match(offset, ret, frame->data) ? 0 : -CV_BAD_CHECKSUM;
}
