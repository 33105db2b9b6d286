/* SPDX-License-Identifier: Apache-2.0 */
/* A periodic check that passes the daemons' clock readings to the majority vote on the cluster's time. */
#include "master/processes/master_process_list.h"
#include "master/watch/watch_internal.h"

void watch_clocks(struct master_watch *w, struct findings *f)
{
    struct buf readings cleanup(buf_fini) = {};
    if (master_process_list_clocks(w->o.process_list, clock_ns(), &readings) == 0)
        master_clock_vote(&w->o.core->clock, (void *)readings.p, readings.n / sizeof(struct clock_reading));
}
