/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the kernel's version. Use this only for advice to users, and for bugs that no call reveals. Vendors add
 * features to old versions, so code that needs a feature tries it instead. */
#pragma once

#include <stdbool.h>
#include <stdlib.h>
#include <sys/utsname.h>

static inline bool kernel_is_at_least(unsigned long major, unsigned long minor)
{
    struct utsname u;
    char *end;
    if (uname(&u) < 0)
        return true;
    const unsigned long found = strtoul(u.release, &end, 10);
    return found != major ? found > major : *end == '.' && strtoul(end + 1, NULL, 10) >= minor;
}
