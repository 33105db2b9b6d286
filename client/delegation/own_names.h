/* SPDX-License-Identifier: Apache-2.0 */
/* The names of one directory, in bytewise order: a treap (Aragon and Seidel 1989). */
#pragma once

#include "base/text.h"

struct own_name {
    struct own_name *side[2]; /* before and after it */
    struct own_node *node;
    uint32_t priority;
    uint8_t n;
    char text[];
};

static inline struct text own_name_text(const struct own_name *e)
{
    return (struct text){e->text, e->n};
}

/* NULL: there is none. */
struct own_name *own_names_find(struct own_name *root, struct text name);
struct own_name *own_names_after(struct own_name *root, struct text name);

void own_names_add(struct own_name **root, struct own_name *e);
void own_names_remove(struct own_name **root, struct own_name *e);
