/* SPDX-License-Identifier: Apache-2.0 */
/* Lists a directory page by page, and requests the next page ahead: see tree/client_listing.h. */
#include "client/tree/client_listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "client/api/client_api.h"

struct listing_pages {
    struct curvine_request current, coming;
    uint32_t taken; /* entries of `current` that were returned */
    bool requested; /* the request for the page `coming` is in flight */
    struct client_waiter waiter;
    char after[CLIENT_NAME_SIZE]; /* the name after which `coming` begins */
};

static void request_page(struct client_listing *l, struct curvine_text after, uint32_t max)
{
    struct listing_pages *p = l->pages;
    uint32_t n = min(after.n, (uint32_t)sizeof(p->after));
    memcpy(p->after, after.p, n);
    p->coming = (struct curvine_request){.op = CURVINE_READDIR,
                                         .caller = l->caller,
                                         .inode = l->inode,
                                         .name = {p->after, n},
                                         .max = max,
                                         .flags = CURVINE_LIST_ATTRS | l->flags};
    p->requested = true;
    client_run_start(l->cv, &p->coming, &p->waiter);
}

void client_listing_fini(struct client_listing *l)
{
    struct listing_pages *p = take(l->pages);
    if (!p)
        return;
    if (p->requested) {
        (void)client_run_wait(&p->coming, &p->waiter);
        curvine_request_free(&p->coming);
    }
    curvine_request_free(&p->current);
    free(p);
}

static int next_page(struct client_listing *l)
{
    struct listing_pages *p = l->pages;
    if (!p->requested)
        request_page(l, (struct curvine_text){l->name, (uint32_t)strlen(l->name)}, l->page_max);
    int r = client_run_wait(&p->coming, &p->waiter);
    p->requested = false;
    if (r < 0) {
        curvine_request_free(&p->coming);
        return r;
    }
    curvine_request_free(&p->current);
    p->current = p->coming;
    p->taken = 0;
    if (!l->page_max && !p->current.end && p->current.entry_count)
        request_page(l, p->current.entries[p->current.entry_count - 1].name, 0);
    return 0;
}

void client_listing_begin(struct client_listing *l, uint32_t max)
{
    assert(!l->pages && !*l->name);
    if ((l->pages = calloc(1, sizeof(*l->pages))))
        request_page(l, (struct curvine_text){"", 0}, min(max, l->page_max ?: max));
}

uint32_t client_listing_at_hand(const struct client_listing *l)
{
    return l->pages->current.entry_count - l->pages->taken;
}

int client_listing_next(struct client_listing *l)
{
    if (!l->pages && !(l->pages = calloc(1, sizeof(*l->pages))))
        return -ENOMEM;
    struct listing_pages *p = l->pages;
    int r = p->taken == p->current.entry_count && !p->current.end ? next_page(l) : 0;
    if (r < 0 || p->taken == p->current.entry_count)
        return r;
    l->tag = !(l->flags & CURVINE_LIST_TAGS) ? "" : p->taken ? l->tag + strlen(l->tag) + 1 : p->current.data.p;
    l->entry = &p->current.entries[p->taken++];
    l->attr = &l->entry->attr;
    if (l->entry->name.n >= sizeof(l->name))
        return -CV_BAD_MESSAGE;
    *(char *)mempcpy(l->name, l->entry->name.p, l->entry->name.n) = '\0';
    return 1;
}
