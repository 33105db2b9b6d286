/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and frees the state of the open files of a handle. */
#include <errno.h>
#include <stdlib.h>

#include "client/cache/client_stamp.h"
#include "client/content/client_content.h"
#include "client/rpc/client_query.h"

#define DEFAULT_MEMORY (128ull << 20)
/* Once workers have fetched this much for us, the next close of a file is reported to them at once. */
#define REPORT_BYTES (1u << 20)

/* Tells the workers at once which of their files we have closed, if they have fetched much for us. A worker cannot free
 * a file's space before that report. If a fast reader left it to the periodic tick, its fetches would displace
 * frequently read data instead. */
static void report_closed_files(struct curvine *cv)
{
    if (cv->content->fetched_bytes < REPORT_BYTES || cv->state == CLIENT_CLOSING)
        return;
    cv->content->fetched_bytes = 0;
    client_backings_sweep(cv);
}

static void release(struct client_inode *in)
{
    client_layout_set_missed(in, false);
    client_chunks_free(in);
    client_blocks_free(in);
    client_writer_free(in);
    report_closed_files(in->cv);
}

static const struct client_inode_ops inode_ops = {.init = client_writer_new,
                                                  .adopt = client_lights_adopt,
                                                  .advance = client_writer_advance,
                                                  .reopened = client_writer_reopened,
                                                  .marked = client_pieces_send,
                                                  .sync = client_sync_ahead,
                                                  .lost = client_error,
                                                  .release = release};

void client_workers_let_go(struct curvine *cv)
{
    struct client_content *c = cv->content;
    client_blocks_let_go(cv);
    for (unsigned i = 0; i < c->worker_count; i++) {
        struct client_worker *w = c->workers[i];
        client_holds_forget(&w->holds);
        client_shared_leave(w);
        if (w->unix_socket)
            rpc_client_close(take(w->unix_socket), NULL, NULL);
    }
}

void client_content_report_closed(struct curvine *cv)
{
    client_backings_sweep(cv);
}

void client_allow_help(struct curvine *cv)
{
    cv->content->tasks.loops_help = true;
}

void client_limit_memory(struct curvine *cv, uint64_t write_bytes, uint64_t mapped_bytes)
{
    cv->content->write_bytes_max = write_bytes;
    client_pages_limit(&cv->content->pages, mapped_bytes);
}

int client_content_init(struct curvine *cv)
{
    struct client_content *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    cv->content = c;
    c->cv = cv;
    c->ops = &inode_ops;
    loop_timer_init(&c->tick, client_content_tick);
    c->write_bytes_max = UINT64_MAX;
    client_pages_init(&c->pages);
    client_rwlock_init(&c->endings);
    client_rwlock_init(&c->inodes_lock);
    client_routes_init(&c->routes);
    int r = client_tasks_init(cv);
    if (!cv->options.memory_bytes)
        cv->options.memory_bytes = DEFAULT_MEMORY;
    c->memory_bytes = cv->options.memory_bytes;
    struct list *lists[] = {&c->all_inodes, &c->blocks, &c->chunks, &c->write_waiters, &c->finalize_order.held};
    for (size_t i = 0; i < array_size(lists); i++)
        list_init(lists[i]);
    return r ?: link_table_init(&c->inodes) ?: client_workers_init(cv) ?: client_lights_init(cv);
}

/* Frees the content state after the loop has ended, when nothing is in flight. Files that were not closed are freed
 * too. */
void client_content_fini(struct curvine *cv)
{
    struct client_content *c = cv->content;
    if (!c)
        return;
    client_tasks_fini(cv);
    client_lights_fini(cv);
    client_routes_fini(&c->routes);
    client_inode_for_each (in, cv) {
        while (!list_empty(&in->open_files))
            client_file_free(list_entry(in->open_files.next, struct curvine_file, link));
        client_sync_forget(in);
        client_chunks_forget(in);
    }
    link_table_fini(&c->inodes);
    client_workers_fini(cv);
    (void)client_bytes_tick(cv, UINT64_MAX);
    pthread_rwlock_destroy(&c->endings);
    pthread_rwlock_destroy(&c->inodes_lock);
    free(c);
    cv->content = NULL;
}
