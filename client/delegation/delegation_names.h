/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the names of one delegated directory in bytewise order, in a treap (Aragon and Seidel 1989). */
#pragma once

#include "base/text.h"

struct delegation_name {
    struct delegation_name *side[2]; /* the subtrees of smaller and of larger names */
    struct delegation_node *node;
    uint32_t priority;
    uint8_t n;
    char text[];
};

static inline struct text delegation_name_text(const struct delegation_name *e)
{
    return (struct text){e->text, e->n};
}

/* Returns the entry with this name, or NULL. */
struct delegation_name *delegation_names_find(struct delegation_name *root, struct text name);
struct delegation_name *delegation_names_after(struct delegation_name *root, struct text name);

void delegation_names_add(struct delegation_name **root, struct delegation_name *e);
void delegation_names_remove(struct delegation_name **root, struct delegation_name *e);
