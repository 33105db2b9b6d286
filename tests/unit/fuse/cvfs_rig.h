/* SPDX-License-Identifier: Apache-2.0 */
/* The channel and the handlers of cv-fuse, on a socket in place of /dev/fuse, over a library that does what the test
 * says. */
#pragma once

#include "tests/unit/unit.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "fuse/cvfs.h"
#include "fuse/daemon/cvfs_daemon.h"
#include "tests/unit/fuse/fake_curvine.h"

#define ROOT 77 /* the inode that is mounted */

static struct cvfs_options options = {
    .threads = 2,
    .requests_max = 8,
    .write_bytes_max = 65536,
    .memory_bytes = 32 << 20,
    .entry_timeout_ms = 1000,
    .attr_timeout_ms = 1000,
    .negative_timeout_ms = 500,
    .deadline_ms = 5000,
};

static struct rig {
    struct cvfs *fs;
    int kernel; /* our end */
    _Atomic int ended;
} rig;

static inline void on_ended(void *arg, int error)
{
    atomic_fetch_add(&rig.ended, 1);
}

static struct {
    struct fuse_out_header head;
    union {
        uint8_t bytes[70000];
        struct cvfs_init_out init;
        struct fuse_entry_out entry;
        struct fuse_open_out open;
        struct fuse_attr_out attr;
        struct fuse_write_out write;
        struct {
            struct fuse_entry_out entry;
            struct fuse_open_out open;
        } create;
    };
} reply;

/* The next answer, into reply; its data's bytes. */
static inline size_t next_reply(void)
{
    struct pollfd p = {.fd = rig.kernel, .events = POLLIN};
    ck_assert_msg(poll(&p, 1, 10000) == 1, "no answer");
    ssize_t n = read(rig.kernel, &reply, sizeof(reply));
    ck_assert(n >= (ssize_t)sizeof(reply.head));
    ck_assert_uint_eq(reply.head.len, n);
    return (size_t)n - sizeof(reply.head);
}

static inline bool quiet(void)
{
    struct pollfd p = {.fd = rig.kernel, .events = POLLIN};
    return poll(&p, 1, 50) == 0;
}

static inline void send_raw(const void *p, size_t n)
{
    ck_assert_int_eq(send(rig.kernel, p, n, 0), n);
}

static uint64_t last_unique;
static bool caller_is_unseen; /* it is in another PID namespace, so any signal may be one that ends it */

static inline uint64_t ask(uint32_t opcode, uint64_t node, const void *arg, size_t arg_n, const void *more,
                           size_t more_n)
{
    static uint8_t message[70000];
    struct fuse_in_header head = {
        .len = (uint32_t)(sizeof(head) + arg_n + more_n),
        .opcode = opcode,
        .unique = last_unique += 2,
        .nodeid = node,
        .pid = caller_is_unseen ? 0 : (uint32_t)getpid(),
    };
    memcpy(message, &head, sizeof(head));
    if (arg_n)
        memcpy(message + sizeof(head), arg, arg_n);
    if (more_n)
        memcpy(message + sizeof(head) + arg_n, more, more_n);
    send_raw(message, head.len);
    return head.unique;
}

static inline void start_rig(void)
{
    int fds[2], big = 1 << 20;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds), 0);
    setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &big, sizeof(big));
    setsockopt(fds[1], SOL_SOCKET, SO_SNDBUF, &big, sizeof(big));
    rig.kernel = fds[1];
    struct cvfs_config config = {.options = &options, .fd = fds[0], .ended = on_ended};
    int state_fd cleanup(closep) = -1;
    ck_assert_int_eq(cvfs_state_new(&options, &state_fd, &config.state), 0);
    config.state->root = ROOT;
    ck_assert_int_eq(cvfs_new(&config, &rig.fs), 0);
    struct cvfs_init_in init = {
        .major = 7, .minor = 45, .max_readahead = 131072, .flags = UINT32_MAX, .flags2 = UINT32_MAX};
    ask(FUSE_INIT, 0, &init, sizeof(init), NULL, 0);
    ck_assert_int_eq(cvfs_start(rig.fs), 0);
    ck_assert_uint_eq(next_reply(), sizeof(struct cvfs_init_out));
    ck_assert_int_eq(reply.head.error, 0);
}

static inline void stop_rig(void)
{
    close(rig.kernel);
    cvfs_stop(rig.fs);
    int fd = rig.fs->config.fd;
    struct cvfs_state *state = rig.fs->state;
    rig.fs = cvfs_free(rig.fs);
    cvfs_state_free(state);
    close(fd);
}

static inline bool knows_file(struct curvine_request *q)
{
    q->result = 0;
    q->lease_ms = 300;
    q->attr = (struct curvine_attr){.inode = 1234, .mode = S_IFREG | 0644, .nlink = 1, .size = 10, .version = 5};
    q->file = (struct curvine_file *)(uintptr_t)0x1000;
    if (q->op == CURVINE_LOOKUP && (q->inode != ROOT || q->name.n != 1 || q->name.p[0] != 'f'))
        q->result = -ENOENT;
    return true;
}

static inline uint64_t open_file(uint32_t flags)
{
    struct fuse_open_in in = {.flags = flags};
    ask(FUSE_OPEN, 1234, &in, sizeof(in), NULL, 0);
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_open_out));
    return reply.open.fh;
}
