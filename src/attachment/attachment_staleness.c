/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the attachment parameter max_staleness (attachment_staleness.h). */
#include "attachment/attachment_staleness.h"

#include <errno.h>

int parse_staleness_ms(struct text value, uint64_t *ret)
{
    char copy[32];
    if (text_equal(value, TEXT("never"))) {
        *ret = ATTACHMENT_STALENESS_NEVER;
        return 0;
    }
    if (value.n == 0 || value.n >= sizeof(copy))
        return -EINVAL;
    memcpy(copy, value.p, value.n);
    copy[value.n] = '\0';
    return parse_duration_ms(copy, ret);
}
