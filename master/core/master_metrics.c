/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the table of the metrics that a master exports, from master_metrics.def. */
#include "master/core/master_metrics.h"

const char *master_op_names[MASTER_OP_COUNT] = {[MASTER_OP_other] = "other"};

static void __attribute__((constructor)) name_ops(void)
{
#define LOCAL(name)           master_op_names[MASTER_OP_##name] = message_name(MSG_##name);
#define OP(name, class, once) LOCAL(name)
    META_OPS_(OP)
    MASTER_LOCAL_OPS_(LOCAL)
#undef OP
#undef LOCAL
}

enum master_op master_op_of(uint16_t type)
{
    switch (type) {
#define OP(name, class, once)                                                                                          \
    case MSG_##name: return MASTER_OP_##name;
        META_OPS_(OP)
#undef OP
#define LOCAL(name)                                                                                                    \
    case MSG_##name: return MASTER_OP_##name;
        MASTER_LOCAL_OPS_(LOCAL)
#undef LOCAL
    default: return MASTER_OP_other;
    }
}

#define BRANCH(name) #name,
const char *const master_branch_names[BRANCH_COUNT] = {WRITEBACK_BRANCHES_(BRANCH)};
#undef BRANCH

#define METRICS_DEF    "master/core/master_metrics.def"
#define METRICS_STRUCT struct master_metrics
#define GAUGES_STRUCT  struct master_gauges
static const struct metric rows[] = {
#include "conf/metric_rows.h"
};

const struct metric_set master_metric_set = {
    METRIC_SET("master", struct master_metrics, struct master_gauges, rows),
};
