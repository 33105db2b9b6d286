/* SPDX-License-Identifier: Apache-2.0 */
/* A setting is NAME=VALUE as a user typed it. A message about a wrong one leaves out the value, which may be a secret. */
#pragma once

#include <string.h>

#include "base/text.h"

/* Returns the NAME. It also ends at a colon or a blank, which users type in place of '='. */
static inline struct text setting_name(const char *setting)
{
    return (struct text){setting, (uint32_t)strcspn(setting, "=: \t")};
}
