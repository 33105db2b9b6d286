/* SPDX-License-Identifier: Apache-2.0 */
/* Rate-limits the workers' scans for orphaned blocks, so that they do not overload the leader. */
#include "master/workers/master_sweeps.h"

#include <stdbool.h>

#include "base/cleanup.h"
#include "base/clock.h"

#define CHECK_FAST_NS (4 * NS_PER_MS) /* if a blocks_check takes longer than this, the rates fall in proportion */
/* The workers' checks for orphaned blocks are slowed down in proportion to how long the leader takes for one. A
 * duration counts up to this limit, so that one stalled worker cannot stop the checks of all. */
#define CHECK_SLOW_NS (256 * NS_PER_MS)

void master_sweeps_note_duration(struct master_sweeps *s, uint64_t check_ns)
{
    s->check_ns = (3 * s->check_ns + min(check_ns, (uint64_t)CHECK_SLOW_NS)) / 4;
}

static uint64_t page_ns(const struct master_sweeps *s, bool written)
{
    const uint64_t fast_ns = NS_PER_S / (written ? MASTER_SWEEP_WRITTEN_PAGES_PER_S : MASTER_SWEEP_PAGES_PER_S);
    return fast_ns * max(s->check_ns, (uint64_t)CHECK_FAST_NS) / CHECK_FAST_NS;
}

uint32_t master_sweeps_grant(struct master_sweeps *s, struct master_sweeps_place *p, enum sweep_request request,
                             uint64_t now_ns, uint64_t heartbeat_ns)
{
    if (request == SWEEP_NONE)
        return 0;
    const bool written = request == SWEEP_WRITTEN;
    if (!p->pages[written]) {
        const uint64_t cost_ns = page_ns(s, written), due_ns = max(now_ns, s->free_ns[written]);
        const uint64_t unreserved_ns = heartbeat_ns - min(heartbeat_ns, due_ns - now_ns);
        const uint32_t pages = request == SWEEP_ROUTINE ? 1 : (uint32_t)max(unreserved_ns / cost_ns, UINT64_C(1));
        p->due_ns[written] = due_ns;
        p->pages[written] = pages;
        s->free_ns[written] = due_ns + pages * cost_ns;
    }
    /* If the worker's reserved time for checking blocks comes before its next heartbeat, let it check now. Otherwise
     * each worker of a small cluster would wait for one more heartbeat. */
    if (p->due_ns[written] >= now_ns + heartbeat_ns)
        return 0;
    const uint32_t pages = p->pages[written];
    p->pages[written] = 0;
    return pages;
}
