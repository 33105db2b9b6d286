/* SPDX-License-Identifier: Apache-2.0 */
/* The table that maps each message type, and each request of the master itself, to the function that handles it. */
#include "meta/meta_core.h"
#include "meta/op/meta_op.h"
#include "wire/meta_flags.h"

static const struct meta_op ops[] = {
#define OP(name_, class_, once_)                                                                                       \
    {.name = #name_,                                                                                                   \
     .type = MSG_##name_,                                                                                              \
     .op_class = META_##class_,                                                                                        \
     .has_head = META_##once_ != META_HEADLESS,                                                                        \
     .once = META_##once_,                                                                                             \
     .run = op_##name_},
    META_OPS_(OP)
#undef OP
};

static const struct meta_op inner_ops[] = {
#define INNER(name_) [META_OP_##name_] = {.name = #name_, .op_class = META_APPLIER, .run = inner_##name_},
    META_INNER_OPS_(INNER)
#undef INNER
};

const struct meta_op *meta_op_find(uint16_t type)
{
    for (size_t i = 0; i < array_size(ops); i++)
        if (ops[i].type == type)
            return &ops[i];
    return NULL;
}

const struct meta_op *meta_op_inner(enum meta_inner what)
{
    assert((size_t)what < array_size(inner_ops));
    return &inner_ops[what];
}
