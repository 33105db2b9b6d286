/* SPDX-License-Identifier: Apache-2.0 */
#include "client/client_listing.h"

#include <string.h>

#include "wire/meta_flags.h"

static void ask(struct client_listing *l, struct curvine_text after)
{
    uint32_t n = min(after.n, (uint32_t)sizeof(l->after));
    if (n)
        memcpy(l->after, after.p, n);
    l->coming = (struct curvine_request){
        .op = CURVINE_READDIR, .caller = l->caller, .inode = l->inode, .name = {l->after, n}, .flags = READDIR_ATTR};
    l->asked = true;
    client_run_start(l->cv, &l->coming, &l->waiter);
}

void client_listing_init(struct client_listing *l, struct curvine *cv, const struct curvine_caller *caller,
                         uint64_t inode, struct curvine_text after)
{
    *l = (struct client_listing){.cv = cv, .caller = caller, .inode = inode};
    ask(l, after);
}

void client_listing_fini(struct client_listing *l)
{
    if (l->asked) {
        (void)client_run_wait(&l->coming, &l->waiter);
        curvine_request_free(&l->coming);
    }
    curvine_request_free(&l->page);
}

static int turn_page(struct client_listing *l)
{
    int r = client_run_wait(&l->coming, &l->waiter);
    l->asked = false;
    if (r < 0) {
        curvine_request_free(&l->coming);
        return r;
    }
    curvine_request_free(&l->page);
    l->page = l->coming;
    l->taken = 0;
    if (!l->page.end && l->page.entry_count)
        ask(l, l->page.entries[l->page.entry_count - 1].name);
    return 0;
}

int client_listing_next(struct client_listing *l, const struct curvine_dirent **ret)
{
    int r = l->taken == l->page.entry_count && l->asked ? turn_page(l) : 0;
    if (r < 0 || l->taken == l->page.entry_count)
        return r;
    *ret = &l->page.entries[l->taken++];
    return 1;
}
