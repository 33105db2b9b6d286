/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the differences between a store and the namespace, for MSG compare (meta_changes.h). */
#include "meta/attachment/meta_changes.h"

#include "wire/message.h"

void meta_changes_fini(struct meta_changes *c)
{
    buf_fini(&c->list);
    *c = (struct meta_changes){};
}

void meta_changes_add(struct meta_changes *c, enum store_change what, bool directory, struct text name)
{
    const struct rec_store_change one = {.what = what, .directory = directory, .name = name};
    c->counts[what]++;
    if (c->named >= COMPARE_NAMED || c->error)
        return;
    c->error = rec_store_change_append(&c->list, &one);
    c->named += c->error == 0;
}

void meta_changes_append(struct meta_changes *to, const struct meta_changes *from)
{
    const struct wire_list list = wire_list_of(&from->list, from->named);
    for (int i = 0; i < STORE_CHANGES; i++)
        to->counts[i] += from->counts[i];
    to->error = to->error ? to->error : from->error;
    rec_for_each (store_change, one, &list) {
        if (to->named >= COMPARE_NAMED || to->error)
            return;
        to->error = rec_store_change_append(&to->list, &one);
        to->named += to->error == 0;
    }
}
