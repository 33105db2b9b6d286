/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the layer that moves file content between the client and the workers. The control loop decides, and leaves
 * large copies, checksums and transfers to data loops:
 *
 *      control loop --task--> data loop --link--> worker
 *           ^                     |
 *           +------ result -------+
 *
 * Each file calls only those below it.
 *
 *      client_retest.c       finds out when an avoided worker has recovered
 *      client_transfer.c     one block_read or block_write
 *      client_pace.c         how fast each worker responds, and which to avoid
 *      client_worker.c       the workers, as the master lists them; the control loop's connections
 *      client_worker_map.c   chooses the workers for a block
 *      client_link.c         the connections of data loops
 *      client_task.c         work for data loops
 *      client_shared.c       memory shared with the workers of this host
 *      client_generations.c  their tables of generations
 */
#pragma once

#include "client/core/client_files.h"
#include "io/loop_group.h"
#include "report/outcomes.h"
#include "wire/write_clock.h"

/* One worker's speed and failures, as this client has seen them. Any thread. */
struct client_pace {
    _Atomic bool avoided;       /* the worker is much slower than the others, or fails */
    _Atomic uint32_t cost;      /* recent ns per KiB of data that the worker had cached; 0: not known */
    _Atomic uint64_t delivered; /* the bytes that the worker has delivered, plus a fixed amount for each response */
    pthread_mutex_t lock;       /* guards the fields below */
    struct outcomes outcomes;   /* the outcomes of requests since the last report */
    unsigned strikes, relapses;
    uint64_t bad_since_ns;        /* when the current series of slow or failed reads began */
    uint64_t changed_ns;          /* when `avoided` last changed */
    struct msg_block_read sample; /* the last slow or failed read; length 0: none */
};

/* ---- client_worker.c ---- */

/* A worker as this client knows it. A worker stays at the same address in memory until the handle is closed. */
struct client_worker {
    struct curvine *cv;
    struct link by_id;
    uint64_t id;
    char *address, *socket; /* the TCP address and the unix socket; "": none */
    bool local;             /* the worker reports the boot id of this host */
    bool in, up;
    bool listed;   /* the master's map has the worker */
    bool retired;  /* the worker has left the cluster, and was removed from client_content.workers */
    uint8_t avoid; /* enum worker_avoid */
    struct client_pace pace;
    struct client_retest *retest; /* NULL: no retest is running */
    uint64_t retest_ns;           /* the earliest time for the next retest */
    struct write_clock clock;
    uint32_t weight;
    struct rpc_client *tcp, *unix_socket;
    struct rpc_call tcp_ping, unix_ping;
    uint64_t socket_failed_until_ns; /* TCP is used instead of the unix socket until this time */
    /* The worker is not asked to keep copies of remote blocks until this time. */
    _Atomic uint64_t keeps_nothing_until_ns;
    /* The data loops' links by loop_choice.index, TCP then unix; allocated with the first link. */
    struct client_link **links;
    _Atomic uint64_t last_contact_ns; /* when a link last had a response. Any thread may use the atomic fields */
    _Atomic uint64_t lost_since_ns;   /* since when connections to the worker fail; 0: the latest succeeded */
    _Atomic uint64_t silent_ns;       /* when we last gave up on the worker for its silence; 0: never */
    struct client_holds holds;        /* the worker's files that are open here */
    struct rpc_call release;
    struct client_shared *shared; /* memory shared over the worker's unix socket; NULL: none (yet) */
    /* The worker's shared table of block generations, at a fixed address; NULL: none yet. */
    _Atomic uint32_t *generations;
    bool has_generations; /* the table is that of the running worker; otherwise it is zeros */
    bool shows_pages;     /* the kernel reports which pages of the worker's files are in memory */
    struct rpc_call memory_call;
    uint64_t memory_again_ns; /* shared memory is not requested before this time */
};

int client_workers_init(struct curvine *cv); /* Errors: -ENOMEM */
void client_workers_fini(struct curvine *cv);
/* Returns how many calls of closed() follow. */
unsigned client_workers_close(struct curvine *cv, void (*closed)(void *arg), void *arg);
bool client_map_ready(struct curvine *cv); /* false: the map is now being requested */
void client_map_refresh(struct curvine *cv);
struct client_worker *client_worker_find(struct curvine *cv, uint64_t id);
uint64_t client_near_worker(const struct curvine *cv); /* a worker on this host that is up; 0: none */
bool client_worker_is_local(struct client_worker *w);  /* returns whether the worker's unix socket is worth trying */
struct rpc_client *client_worker_conn(struct client_worker *w, bool local_only); /* NULL: no connection */
void client_workers_probe(struct curvine *cv);                                   /* call every CLIENT_TICK_MS */
/* Returns whether a call's worker has been silent for limit_ms, so that another replica should take over. A worker
 * that has failed lately gets less time. Call every CLIENT_WATCH_MS. */
bool client_worker_is_silent(struct client_worker *w, const struct rpc_call *call, uint64_t sent_ns, uint32_t limit_ms);
/* As client_worker_is_silent(), if the caller knows for how long a ping has had no response. */
bool client_worker_is_silent_for(struct client_worker *w, uint64_t silent_ms, uint32_t limit_ms);
bool client_worker_is_suspect(const struct client_worker *w); /* returns whether the worker has failed lately */

/* ---- client_worker_map.c: any thread ---- */

/* How long a worker counts as suspect after a failure. By then the master has noticed if it is down. */
#define CLIENT_SUSPECT_MS 10000

/* A snapshot of the workers. It never changes: the control loop replaces it. */
struct client_worker_map {
    _Atomic unsigned refs;
    unsigned count;
    struct client_map_entry {
        struct client_worker *worker;
        bool local;
        uint8_t avoid;
    } * entries;                   /* one entry for each worker, in the order of `members` */
    struct place_member members[]; /* sorted by id */
};

int client_worker_map_publish(struct client_content *c); /* on the control loop, from c->workers. Errors: -ENOMEM */
/* The newest map, with a reference; NULL: none yet. The control loop may use client_content.worker_map directly. */
struct client_worker_map *client_worker_map_get(struct client_content *c);
void client_worker_map_unref(struct client_worker_map *m); /* NULL is fine */
/* The worker's index in entries; id must be there. */
unsigned client_worker_map_place(const struct client_worker_map *m, uint64_t id);
/* Returns the worker with this id, or NULL if the map lacks it. */
struct client_worker *client_worker_map_find(const struct client_worker_map *m, uint64_t id);

/* Lists the workers to try for a block, best first: sound workers, then those that the master advises against, then
 * those that are slow or have failed here, then those that are down. replicas: those of a written block; among sound
 * ones, that of this host comes first. Without replicas the block comes from a store, and each group is in the block's
 * placement order. It takes no lock and changes nothing. m may be NULL. */
unsigned client_worker_map_choose(const struct client_worker_map *m, uint64_t inode, uint32_t block,
                                  const uint64_t *replicas, unsigned replica_count, uint64_t ret[CLIENT_OWNERS_MAX]);

/* ---- client_pace.c: any thread ---- */

enum client_outcome {
    OUTCOME_RESPONDED, /* the worker has responded, but the response says nothing about its speed */
    OUTCOME_FAST,
    OUTCOME_SLOW,
    OUTCOME_FAILED,
    OUTCOME_UNKNOWN, /* the request was cancelled, or a store may have caused the result */
};

/* The time and the worker's count of delivered bytes when a request is sent. Its speed is measured from them. */
struct client_pace_mark {
    uint64_t sent_ns, delivered;
};

struct client_pace_mark client_pace_mark(const struct client_worker *w);
/* Notes the result of a request. read: NULL if it was no read. response: that of a successful read. */
enum client_outcome client_pace_note(struct client_worker *w, struct client_pace_mark mark,
                                     const struct msg_block_read *read, int result,
                                     const struct msg_block_read_response *response);
/* Would a read that is still waiting already count as slow, if the worker has the data cached? */
bool client_pace_is_overdue(struct client_worker *w, struct client_pace_mark mark, uint32_t bytes);
/* Notes that we stop waiting for a request. outcome: OUTCOME_SLOW or OUTCOME_FAILED. After a read, the worker is
 * avoided from now on. */
void client_pace_give_up(struct client_worker *w, const struct msg_block_read *read, enum client_outcome outcome);
void client_pace_recovered(struct client_worker *w); /* ends the avoidance, unless it has lasted too briefly */
void client_pace_report(struct curvine *cv, struct rows *rows); /* on the control loop */

/* ---- client_retest.c ---- */

void client_workers_retest(struct curvine *cv); /* call every CLIENT_TICK_MS */

/* ---- client_generations.c ---- */

int client_generations_map(struct client_worker *w, int fd); /* Errors: -ENOMEM */
void client_generations_forget(struct client_worker *w);     /* call when the worker may have restarted */
void client_generations_fini(struct client_worker *w);

/* ---- client_shared.c ---- */

/* A slot of memory that is shared with a worker, for the data of one write message. memory NULL: no slot. */
struct client_shared_slot {
    struct client_shared *memory;
    uint32_t number;
    bool no_response; /* a write from the slot has ended without a response */
};

/* Takes a slot for a write of n bytes on this connection. False: the bytes have to follow the message. */
bool client_shared_take(struct client_worker *w, struct rpc_client *conn, uint32_t n, struct client_shared_slot *ret);
bool client_shared_is_full(const struct client_worker *w); /* w shares memory and has no free slot; NULL is fine */
uint8_t *client_shared_bytes(const struct client_shared_slot *slot); /* returns the slot's CLIENT_IO_MAX bytes */
/* Returns whether the worker can read `data`, which lies in the slot, through the memory of this connection.
 * *ret_offset is then its offset in that memory. */
bool client_shared_shows(const struct client_worker *w, const struct rpc_client *conn,
                         const struct client_shared_slot *slot, const uint8_t *data, uint32_t *ret_offset);
/* Frees the slot when its call has ended. responded: the worker has responded, so it no longer reads the slot. Does
 * nothing if no slot was taken. */
void client_shared_give_back(struct client_shared_slot *slot, bool responded);
/* Abandons the shared memory; call it when the connection has ended, or will end. */
void client_shared_leave(struct client_worker *w);
bool client_shared_tick(struct curvine *cv); /* true: idle slots still hold pages */

/* ---- client_task.c ---- */

/* Work for another thread. From its start until done(), the task and all that it points at belong to another thread. */
struct client_task {
    void (*run)(struct client_task *t);  /* runs on the other thread, and calls client_task_end(), now or later */
    void (*done)(struct client_task *t); /* runs on the control loop. NULL: the task does not come back */
    struct curvine *cv;
    struct loop_choice at; /* the task's data loop; loop NULL: the task runs on a thread without a loop */
    struct loop_job job;
};

int client_tasks_init(struct curvine *cv);                                         /* Errors: -EINVAL, logged */
bool client_tasks_close(struct curvine *cv, void (*closed)(void *arg), void *arg); /* true: closed() follows */
void client_tasks_fini(struct curvine *cv);
bool client_task_pays(const struct curvine *cv, uint64_t bytes);

uint32_t client_task_loops(struct curvine *cv); /* starts as many loops as the load needs; returns how many run */
/* Chooses a data loop, which the next client_task_start_at() must get. w: the task's worker, or NULL. */
struct loop_choice client_task_place(struct curvine *cv, const struct client_worker *w);
void client_task_start_at(struct curvine *cv, struct client_task *t, struct loop_choice at);
/* Starts a task that ends inside run(). If another thread is doing the control loop's work just now, that thread
 * runs the task, which saves a wake-up. */
void client_task_start(struct curvine *cv, struct client_task *t);
/* As client_task_start(), but posts nothing: the thread that waits for the request calls run(). */
void client_task_leave(struct curvine *cv, struct client_task *t);
void client_task_end(struct client_task *t);

/* ---- client_link.c ---- */

struct client_link;

struct rpc_client *client_connect(struct loop *loop, struct client_worker *w, const char *address,
                                  bool local); /* NULL: an error, which is logged */
/* Pings a worker after after_ms of silence, and closes the connection after a long silence. A worker that is slow
 * because of a disk or a store still responds to pings. One that does not is stopped, or its host is gone. Call it
 * on the connection's loop. */
void client_probe(const struct client_worker *w, struct rpc_client *conn, struct rpc_call *ping, uint32_t after_ms);

/* Finds or creates the link of a data loop to a worker. local: the link uses the worker's unix socket, and only for
 * reads by message. NULL: no memory. */
struct client_link *client_link_get(struct client_worker *w, struct loop_choice at, bool local);
void client_links_close(struct client_worker *w);            /* the transfers on the links end */
uint64_t client_link_silent_ms(const struct client_link *l); /* any thread */
struct loop *client_link_loop(const struct client_link *l);
/* Call these on the link's data loop, before and after a call. */
struct rpc_client *client_link_use(struct client_link *l);
void client_link_used(struct client_link *l, bool responded);

/* ---- client_transfer.c ---- */

/* One block_read or block_write. It is all zero before its first use. Its memory is in use until done(), also after a
 * cancellation. */
struct client_transfer {
    /* Never runs inside the starting call. result: as for rpc_call.done, or -CV_BAD_CHECKSUM. */
    void (*done)(struct client_transfer *t, int result);
    bool responded; /* the result came from the worker */
    enum client_outcome outcome;
    union {
        struct msg_block_read_response read; /* the response to a read, without its crcs */
        struct msg_block_write_response write;
    } response;

    /* The fields below are private to client_transfer.c. */
    struct rpc_call rpc;
    struct rpc_pinned_buffers pinned;
    struct client_task task, cancel;
    struct client_worker *worker;
    struct client_link *link; /* the data loop's link; NULL: the control loop sends the message */
    union {
        struct msg_block_read read;
        struct msg_block_write write;
    } message;
    struct client_payload {
        const uint8_t *p;
        uint32_t n;
        bool summed;                           /* the message has its CRC */
        const struct client_shared_slot *slot; /* where the data is, or is to be copied; NULL: it follows the message */
        bool in_slot;
    } payload;
    struct client_pace_mark mark;
    uint64_t deadline_ns;
    int result;
    uint8_t away; /* how many of the transfer's two tasks are on other threads */
    bool cancelled;
};

/* Starts a block_read. conn: from client_worker_conn(). The read fills all m->length bytes, with zeros after the end of
 * the block. */
void client_transfer_read(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn,
                          const struct msg_block_read *m, uint8_t *into, uint64_t deadline_ns);
void client_transfer_write(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn,
                           const struct msg_block_write *m, struct client_payload payload, uint64_t deadline_ns);
/* Sends a message without data in the place of a write. */
void client_transfer_call(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn, uint16_t type,
                          const struct wire_desc *desc, const void *record, uint64_t deadline_ns);
bool client_transfer_busy(const struct client_transfer *t);
void client_transfer_cancel(struct client_transfer *t); /* an idle transfer is fine */
bool client_transfer_is_silent(struct client_transfer *t, uint64_t sent_ns,
                               uint32_t limit_ms); /* as client_worker_is_silent() */
/* Returns whether a read of a written block is overdue, where another replica could take over. If so, the worker is now
 * avoided. */
bool client_transfer_is_overdue(struct client_transfer *t);
