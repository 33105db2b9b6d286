/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and applies the owner and mode parameters of an attachment (attachment_owner.h). */
#include "attachment/attachment_owner.h"

#include <errno.h>

static int parse_number(struct text value, uint32_t base, uint64_t largest, uint32_t *ret)
{
    uint64_t n = 0;
    for (uint32_t i = 0; i < value.n; i++) {
        uint32_t digit = (uint32_t)(value.p[i] - '0');
        n = n * base + digit;
        if (digit >= base || n > largest)
            return -EINVAL;
    }
    *ret = (uint32_t)n;
    return value.n ? 1 : -EINVAL;
}

int attachment_owner_set(struct attachment_owner *o, struct text name, struct text value)
{
    int r = 0;
    if (text_equal(name, TEXT("uid"))) {
        r = parse_number(value, 10, UINT32_MAX - 1, &o->uid);
        o->has_uid = r == 1;
    } else if (text_equal(name, TEXT("gid"))) {
        r = parse_number(value, 10, UINT32_MAX - 1, &o->gid);
        o->has_gid = r == 1;
    } else if (text_equal(name, TEXT("umask"))) {
        r = parse_number(value, 8, 0777, &o->umask);
        o->has_umask = r == 1;
    } else if (text_equal(name, TEXT("file_mode")) || text_equal(name, TEXT("dir_mode"))) {
        uint32_t *mode = *name.p == 'f' ? &o->file_mode : &o->dir_mode;
        r = parse_number(value, 8, 0777, mode) == 1 && *mode ? 1 : -EINVAL;
    }
    return r;
}

uint32_t attachment_owner_mode(const struct attachment_owner *o, uint32_t mode, bool directory)
{
    if (!mode)
        mode = directory ? o->dir_mode : o->file_mode;
    if (!mode)
        mode = directory ? (o->has_umask ? 0777 : 0755) : (o->has_umask ? 0666 : 0644);
    return mode & 07777 & ~(o->has_umask ? o->umask : 0);
}
