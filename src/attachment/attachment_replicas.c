/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the attachment parameters replicas and copy (attachment_replicas.h). */
#include "attachment/attachment_replicas.h"

#include <errno.h>

#include "wire/replica.h"

int attachment_replicas_set(struct attachment_replicas *r, struct text name, struct text value)
{
    if (text_equal(name, TEXT("replicas"))) {
        if (value.n != 1 || value.p[0] < '1' || value.p[0] > (char)('0' + REPLICAS_MAX))
            return -EINVAL;
        r->count = (uint8_t)(value.p[0] - '0');
        return 1;
    }
    if (!text_equal(name, TEXT("copy")))
        return 0;
    r->later = text_equal(value, TEXT("later"));
    return r->later || text_equal(value, TEXT("now")) ? 1 : -EINVAL;
}
