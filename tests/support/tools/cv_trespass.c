/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks our own test cluster for things by number, as no path would. It finds the cluster and its key as every program
 * does, and prints "ok" or the name of the error.
 *
 *      cv-trespass getattr|open INODE      of the leader
 *      cv-trespass layout INODE            keep its layout in the file LAYOUT
 *      cv-trespass read|write              block 0 of that written file, at its worker
 *      cv-trespass peek WORKER INODE...    read no bytes of each, on one connection
 *      cv-trespass session                 print the number of its session, and stay
 *      cv-trespass close SESSION
 *      cv-trespass buckets                 the attachments with their secrets, as a worker would
 *      cv-trespass gateway ID PATH         fetch that key, print its secret, and make a directory with it
 */
#include <fcntl.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/api/client_api.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_key.h"

static struct curvine *cv;
static struct buf body;

static int ask(uint16_t type, const void *message)
{
    return client_query(cv, type, message_desc(type), message, 0, &body);
}

static int save_answer(const char *path, uint16_t type, const void *message)
{
    int r = ask(type, message);
    int fd cleanup(closep) = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    return r < 0 || write(fd, body.p, body.n) == (ssize_t)body.n ? r : -EIO;
}

static int use_block(bool writes)
{
    uint8_t saved[4096];
    struct msg_layout_response a;
    struct rec_extent e;
    int fd cleanup(closep) = open("LAYOUT", O_RDONLY | O_CLOEXEC);
    ssize_t n = read(fd, saved, sizeof(saved));
    if (n <= 0 || msg_layout_response_decode(saved, (size_t)n, &a) < 0 ||
        !wire_list_next(rec_extent_desc(), &a.layout.extents, &e))
        return -EINVAL;
    const struct rec_block b = {a.attr.inode,
                                0,
                                e.version,
                                e.epoch,
                                e.valid_length,
                                .block_bytes = 1u << a.layout.block_shift,
                                .file_bytes = a.attr.size};
    uint64_t worker = get_le64(e.replicas.p);
    if (writes)
        return client_query_worker(cv, worker, MSG_block_write, msg_block_write_desc(),
                                   &(struct msg_block_write){b, 0, crc32c(0, "x", 1)}, "x", 1, 0, &body);
    return client_query_worker(cv, worker, MSG_block_read, msg_block_read_desc(), &(struct msg_block_read){b, 0, 100},
                               NULL, 0, 0, &body);
}

static int peek(uint64_t worker, char **inodes)
{
    int r = 0;
    for (; r == 0 && *inodes; inodes++) {
        const struct msg_block_read m = {
            {strtoull(*inodes, NULL, 10), .version = 1, .base_version = 1, .block_bytes = 64 << 20}};
        r = client_query_worker(cv, worker, MSG_block_read, msg_block_read_desc(), &m, NULL, 0, 0, &body);
    }
    return r;
}

static int act_for(const char *id, const char *path)
{
    struct auth_key key;
    struct curvine *theirs = NULL;
    char text[AUTH_KEY_TEXT];
    int r = client_key_fetch(cv, text_of(id), 0, &key);
    if (r == 0)
        printf("%s\n", auth_key_format(&key, text));
    r = r ? r : curvine_open(&(struct curvine_options){.key = text}, &theirs);
    r = r ? r : curvine_mkdir(theirs, path, 0755);
    curvine_close(theirs);
    return r;
}

static int run(const char *what, char **arguments)
{
    uint64_t number = arguments[0] ? strtoull(arguments[0], NULL, 10) : 0;
    const struct rec_op_head head = {.session = cv->session};
    if (strcmp(what, "getattr") == 0)
        return ask(MSG_getattr, &(struct msg_getattr){.inode = number});
    if (strcmp(what, "open") == 0)
        return ask(MSG_open, &(struct msg_open){head, number, O_RDONLY});
    if (strcmp(what, "layout") == 0)
        return save_answer("LAYOUT", MSG_layout, &(struct msg_layout){.inode = number});
    if (strcmp(what, "read") == 0 || strcmp(what, "write") == 0)
        return use_block(*what == 'w');
    if (strcmp(what, "peek") == 0 && arguments[0])
        return peek(strtoull(arguments[0], NULL, 16), arguments + 1);
    if (strcmp(what, "close") == 0)
        return client_query(cv, MSG_session_close, msg_session_close_desc(), &(struct msg_session_close){number}, 1000,
                            &body);
    if (strcmp(what, "buckets") == 0)
        return ask(MSG_worker_attachments, &(struct msg_worker_attachments){});
    if (strcmp(what, "gateway") == 0 && arguments[0] && arguments[1])
        return act_for(arguments[0], arguments[1]);
    if (strcmp(what, "session") != 0)
        return -EINVAL;
    printf("%" PRIu64 "\n", cv->session);
    fflush(stdout);
    return pause();
}

int main(int argc, char **argv)
{
    int r = argc < 2 ? -EINVAL : curvine_open(NULL, &cv);
    r = r ? r : run(argv[1], argv + 2);
    curvine_close(cv);
    buf_fini(&body);
    printf("%s\n", r ? cv_error_name(r) : "ok");
    return r != 0;
}
