/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prints what the caller can do in our own test cluster, for tests/system/access/who-may.bats: r reads, l lists, w
 * writes, and s gets a secret. It finds its key as every program does.
 *
 *      cv-rights library DIRECTORY FILE KEY-ID     through libcurvine, which all SDKs use
 *      cv-rights worker ADDRESS INODE              at a worker, without asking a master
 */
#include <stdio.h>
#include <stdlib.h>

#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/error.h"
#include "cli/rpc/query_client.h"
#include "client/rpc/client_key.h"
#include "client/rpc/client_query.h"

#define TIMEOUT_MS 30000

static void say(char letter, bool may)
{
    if (may)
        putchar(letter);
    fflush(stdout);
}

static int count_entry(const struct curvine_dirent *entry, void *count)
{
    ++*(unsigned *)count;
    return 0;
}

static void try_library(const char *directory, const char *file, const char *key_id)
{
    struct buf body cleanup(buf_fini) = {};
    struct curvine *cv;
    struct auth_key key;
    char made[256], byte;
    unsigned entries = 0;
    if (curvine_open(&(struct curvine_options){.timeout_ms = TIMEOUT_MS}, &cv) < 0)
        return;
    snprintf(made, sizeof(made), "%s/made", directory);
    say('r', curvine_get(cv, file, &byte, 1, 0, NULL) == 1);
    say('l', curvine_list_path(cv, NULL, directory, NULL, count_entry, &entries) == 0 && entries);
    say('w', curvine_mkdir(cv, made, 0777) == 0 && curvine_rmdir(cv, made) == 0);
    say('s', client_key_fetch(cv, text_of(key_id), 0, &key) == 0 ||
                 client_query(cv, MSG_worker_attachments, msg_worker_attachments_desc(),
                              &(struct msg_worker_attachments){}, 0, &body) == 0);
    curvine_close(cv);
}

static int ask(struct query_client *client, const char *address, uint16_t type, const void *message)
{
    struct question q = {address, type, message_desc(type), message, clock_ns() + TIMEOUT_MS * NS_PER_MS};
    question_start(client, &q);
    question_wait(&q);
    buf_fini(&q.body);
    return q.result;
}

/* Both requests have no bytes. The write has no grant either, so it counts if only its content is refused. */
static void try_worker(const char *address, uint64_t inode)
{
    const struct rec_block block = {inode, .version = 1, .base_version = 1, .block_bytes = 64 << 20};
    struct query_client *client;
    if (auth_process_open(&(struct auth_ring_options){}) < 0 || query_client_new(&client) < 0)
        return;
    const bool is_admitted = ask(client, address, MSG_ping, &(struct msg_ping){}) == 0;
    say('r', is_admitted && ask(client, address, MSG_block_read, &(struct msg_block_read){block}) == 0);
    const int r = is_admitted ? ask(client, address, MSG_block_write, &(struct msg_block_write){block}) : -EACCES;
    say('w', !auth_is_refusal(r) && r != -EACCES && r != -EPERM);
    query_client_free(client);
}

int main(int argc, char **argv)
{
    if (argc == 5 && strcmp(argv[1], "library") == 0)
        try_library(argv[2], argv[3], argv[4]);
    else if (argc == 4 && strcmp(argv[1], "worker") == 0)
        try_worker(argv[2], strtoull(argv[3], NULL, 10));
    else
        return 2;
    return 0;
}
