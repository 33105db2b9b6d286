/* SPDX-License-Identifier: Apache-2.0 */
/* Finds, adds and removes the names of one delegated directory, in a treap: see delegation_names.h. */
#include "client/delegation/delegation_names.h"

struct delegation_name *delegation_names_find(struct delegation_name *root, struct text name)
{
    for (int order; root && (order = text_compare(name, delegation_name_text(root))) != 0;)
        root = root->side[order > 0];
    return root;
}

struct delegation_name *delegation_names_after(struct delegation_name *root, struct text name)
{
    struct delegation_name *found = NULL;
    while (root) {
        bool is_after = !name.n || text_compare(delegation_name_text(root), name) > 0;
        found = is_after ? root : found;
        root = root->side[!is_after];
    }
    return found;
}

static bool comes_after(const struct delegation_name *a, const struct delegation_name *b)
{
    return text_compare(delegation_name_text(a), delegation_name_text(b)) > 0;
}

/* Inserts e where its priority puts it. The subtree that was there is split between the two sides of e. */
void delegation_names_add(struct delegation_name **root, struct delegation_name *e)
{
    while (*root && (*root)->priority > e->priority)
        root = &(*root)->side[comes_after(e, *root)];
    struct delegation_name *rest = *root, **ends[2] = {&e->side[0], &e->side[1]};
    *root = e;
    while (rest) {
        bool side = comes_after(rest, e);
        *ends[side] = rest;
        ends[side] = &rest->side[!side];
        rest = *ends[side];
    }
    *ends[0] = *ends[1] = NULL;
}

/* Removes e, and merges its two subtrees into its place. */
void delegation_names_remove(struct delegation_name **root, struct delegation_name *e)
{
    while (*root != e)
        root = &(*root)->side[comes_after(e, *root)];
    struct delegation_name *rest[2] = {e->side[0], e->side[1]};
    while (rest[0] && rest[1]) {
        bool side = rest[1]->priority > rest[0]->priority;
        *root = rest[side];
        root = &rest[side]->side[!side];
        rest[side] = *root;
    }
    *root = rest[0] ? rest[0] : rest[1];
}
