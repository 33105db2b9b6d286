/* SPDX-License-Identifier: Apache-2.0 */
/* Calls that use their caller's memory, against a peer that stops in the middle of a frame. */
#include "tests/unit/io/loop_test.h"

#include <stdlib.h>
#include <sys/mman.h>

#include "rpc/rpc_client.h"
#include "tests/unit/rpc/raw_frame.h"

#define BYTES (4u << 20) /* more than a socket holds */

static struct rpc_client *client;
static struct rpc_call call;
static struct rpc_pinned_buffers loan;
static _Atomic int result;
static uint8_t *memory, content[BYTES], got[BYTES];
static int peer;

static void on_done(struct rpc_call *c, int r, const struct rpc_frame *f)
{
    ck_assert(r < 0 || !loan.into || f->data == memory);
    result = r;
}

static int start_call(void *lends)
{
    result = 1;
    call = (struct rpc_call){.done = on_done, .pinned = &loan};
    loan = (struct rpc_pinned_buffers){.into = lends ? NULL : memory, .into_n = BYTES - 1};
    rpc_client_call_body(client, &call, MSG_block_read, 0, NULL, 0, memory, lends ? BYTES : 0, UINT64_MAX);
    return 0;
}

static int cancel_call(void *arg)
{
    rpc_client_cancel(&call);
    return 0;
}

static void put(const void *p, size_t n)
{
    ck_assert_int_eq(send(peer, p, n, MSG_NOSIGNAL), n);
}

/* Take the next request, and send all of its answer but the data. */
static void answer(const struct buf *body, uint32_t data_n)
{
    struct frame_header h;
    uint8_t head[FRAME_HEADER_SIZE];
    do
        ck_assert(raw_frame(peer, &h, got, sizeof(got), ENDS_MS));
    while (h.flags & FRAME_CANCEL);
    h = (struct frame_header){.type = h.type | 0x8000,
                              .flags = FRAME_RESPONSE,
                              .request_id = h.request_id,
                              .body_len = (uint32_t)body->n,
                              .body_crc = crc32c(0, body->p, body->n),
                              .data_len = data_n};
    frame_encode(&h, head);
    put(head, sizeof(head));
    if (body->n)
        put(body->p, body->n);
}

static void begin(struct loop *loop, void *lends)
{
    char text[160];
    struct net_address address;
    struct msg_hello hello;
    struct msg_hello_response welcome = {};
    struct buf body cleanup(buf_fini) = {};
    const struct rpc_self self = {.role = RPC_CLIENT, .program = "test"};
    int listener cleanup(closep) = -1;
    memory = mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    for (uint32_t i = 0; i < BYTES; i += 251)
        content[i] = (uint8_t)i;
    if (lends)
        memcpy(memory, content, BYTES);
    snprintf(text, sizeof(text), "unix:%s/s", unit_tempdir());
    ck_ok(net_parse(text, 0, &address));
    ck_ok(net_listen(&address, 0600, &listener));
    ck_ok(rpc_client_new(loop, &(struct rpc_client_options){.address = text, .self = self}, &client));
    ck_ok(loop_start(loop));
    loop_call(loop, start_call, lends);
    until((peer = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0);
    rpc_hello_fill(&self, &hello);
    ck_ok(rpc_hello_check(&self, &hello, &welcome));
    ck_ok(msg_hello_response_encode(&welcome, &body));
    answer(&body, 0);
}

static void on_closed(void *loop)
{
    loop_stop(loop);
}

static int close_client(void *loop)
{
    rpc_client_close(client, on_closed, loop);
    return 0;
}

static void expect_result(int expected)
{
    until(result != 1);
    ck_error(result, expected);
}

static void cancel_and_take_the_memory(struct loop *loop)
{
    loop_call(loop, cancel_call, NULL);
    expect_result(-CV_CANCELLED);
    ck_ok(mprotect(memory, BYTES, PROT_NONE));
}

/* The same connection still works. */
static void end(struct loop *loop)
{
    memory = calloc(1, BYTES);
    loop_call(loop, start_call, NULL);
    answer(&(struct buf){}, BYTES - 1);
    put(content, BYTES - 1);
    expect_result(0);
    ck_assert(memcmp(memory, content, BYTES - 1) == 0);
    loop_call(loop, start_call, NULL);
    answer(&(struct buf){}, BYTES - 1);
    put(content, BYTES / 2);
    close(peer);
    expect_result(-CV_CLOSED);
    free(memory);
    loop_call(loop, close_client, loop);
    ck_ok(loop_join(loop));
}

LOOP_TEST(a_cancelled_call_gives_its_memory_back_in_the_middle_of_its_response)
{
    begin(loop, NULL);
    answer(&(struct buf){}, BYTES / 2);
    put(content, BYTES / 4);
    cancel_and_take_the_memory(loop);
    put(content, BYTES / 4);
    end(loop);
}

LOOP_TEST(a_cancelled_call_gives_its_memory_back_in_the_middle_of_its_request)
{
    begin(loop, loop);
    ck_assert_int_eq(recv(peer, got, 1, MSG_PEEK), 1);
    cancel_and_take_the_memory(loop);
    answer(&(struct buf){}, 0);
    ck_assert(memcmp(got, content, BYTES) == 0);
    end(loop);
}

LOOP_TEST(an_answer_that_does_not_fit_touches_nothing)
{
    begin(loop, NULL);
    ck_ok(mprotect(memory, BYTES, PROT_NONE));
    answer(&(struct buf){}, BYTES);
    put(content, BYTES);
    expect_result(-CV_BAD_MESSAGE);
    end(loop);
}
