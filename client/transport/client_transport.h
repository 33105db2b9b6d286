/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How bytes reach workers. The control loop decides, and leaves large copies, checksums and transfers to data loops:
 *
 *      control loop --task--> data loop --link--> worker
 *           ^                     |
 *           +------ result -------+
 *
 * Each line calls those below it.
 *
 *      client_retest.c       finds out when an avoided worker has recovered
 *      client_transfer.c     one block_read or block_write
 *      client_pace.c         how fast each worker answers, and which to avoid
 *      client_worker.c       the workers, as the master lists them; the control loop's connections
 *      client_worker_map.c   chooses the workers for a block
 *      client_link.c         the connections of data loops
 *      client_task.c         work for data loops
 *      client_shared.c       memory shared with those of this host
 *      client_generations.c  their tables of generations
 */
#pragma once

#include "client/core/client_files.h"
#include "io/loop_group.h"
#include "report/outcomes.h"
#include "wire/write_clock.h"

/* What this client has got from one worker. Any thread. */
struct client_pace {
    _Atomic bool avoided;       /* it is much slower than the others, or fails */
    _Atomic uint32_t cost;      /* ns for a KiB that it had at hand, lately; 0: not known */
    _Atomic uint64_t delivered; /* bytes, with a fixed amount for each response */
    pthread_mutex_t lock;       /* guards all below */
    struct outcomes outcomes;   /* since the last report */
    unsigned strikes, relapses;
    uint64_t bad_since_ns;        /* of the first strike */
    uint64_t changed_ns;          /* when `avoided` last changed */
    struct msg_block_read sample; /* the last read that went badly; length 0: none */
};

/* ---- client_worker.c ---- */

/* It stays at its address until the handle is closed. */
struct client_worker {
    struct curvine *cv;
    struct link by_id;
    uint64_t id;
    char *address, *socket; /* "": none */
    bool local;             /* on this host, by what it says */
    bool in, up;
    bool listed;   /* the master's map has it */
    bool retired;  /* it has left the cluster, and client_content.workers */
    uint8_t avoid; /* enum worker_avoid */
    struct client_pace pace;
    struct client_retest *retest; /* NULL: none is under way */
    uint64_t retest_ns;           /* not before */
    struct write_clock clock;
    uint32_t weight;
    struct rpc_client *tcp, *unix_socket;
    struct rpc_call tcp_ping, unix_ping;
    uint64_t socket_failed_until_ns;         /* TCP till then */
    _Atomic uint64_t keeps_nothing_until_ns; /* it is not asked about host copies till then */
    struct client_link **links;              /* by loop_choice.index, TCP then unix; made with the first */
    _Atomic uint64_t last_contact_ns;        /* when a link last had a response. Any thread, like the next two */
    _Atomic uint64_t lost_since_ns;          /* since when connections to it fail; 0: the latest did not */
    _Atomic uint64_t silent_ns;              /* when it was last given up for its silence; 0: never */
    struct client_holds holds;               /* its files that are open here */
    struct rpc_call release;
    struct client_shared *shared;  /* of the connection to its unix socket; NULL: none (yet) */
    _Atomic uint32_t *generations; /* its table, always at this address; NULL: it gave none yet */
    bool has_generations;          /* of the process that runs now; otherwise the table is zeros */
    bool shows_pages;              /* the kernel tells us which pages of its files are in memory */
    struct rpc_call memory_call;
    uint64_t memory_again_ns; /* not asked for before */
};

int client_workers_init(struct curvine *cv); /* Errors: -ENOMEM */
void client_workers_fini(struct curvine *cv);
unsigned client_workers_close(struct curvine *cv, void (*closed)(void *arg), void *arg); /* how many will be closed */
bool client_map_ready(struct curvine *cv); /* asks for it when it is not */
void client_map_refresh(struct curvine *cv);
struct client_worker *client_worker_find(struct curvine *cv, uint64_t id);
uint64_t client_near_worker(const struct curvine *cv);                           /* on this host and up; 0: none */
bool client_worker_is_local(struct client_worker *w);                            /* its unix socket is worth trying */
struct rpc_client *client_worker_conn(struct client_worker *w, bool local_only); /* NULL: none */
void client_workers_probe(struct curvine *cv);                                   /* every CLIENT_TICK_MS */
/* For a call that another replica could take over: has its worker been silent for limit_ms? One that has failed lately gets less time.
 * Ask every CLIENT_WATCH_MS. */
bool client_worker_is_silent(struct client_worker *w, const struct rpc_call *call, uint64_t sent_ns, uint32_t limit_ms);
/* The same if it is known for how long a ping has been unanswered. */
bool client_worker_is_silent_for(struct client_worker *w, uint64_t silent_ms, uint32_t limit_ms);
bool client_worker_is_suspect(const struct client_worker *w); /* it has failed lately */

/* ---- client_worker_map.c: any thread ---- */

#define CLIENT_SUSPECT_MS 10000 /* after a failure; by then the master has found the worker down, if it is */

/* The workers at one moment. It never changes: the control loop replaces it. */
struct client_worker_map {
    _Atomic unsigned refs;
    unsigned count;
    struct client_map_entry {
        struct client_worker *worker;
        bool local;
        uint8_t avoid;
    } * entries;                   /* in the order of the members */
    struct place_member members[]; /* sorted by id */
};

int client_worker_map_publish(struct client_content *c); /* on the control loop, from c->workers. Errors: -ENOMEM */
/* The newest one, with a reference; NULL: none yet. The control loop may use client_content.worker_map without one. */
struct client_worker_map *client_worker_map_get(struct client_content *c);
void client_worker_map_unref(struct client_worker_map *m);                        /* NULL is fine */
unsigned client_worker_map_place(const struct client_worker_map *m, uint64_t id); /* in entries, of one that is in it */
struct client_worker *client_worker_map_find(const struct client_worker_map *m, uint64_t id); /* NULL: not in it */

/* Whom to ask for a block, best first: sound workers, then those that the master advises against, then those that are slow or have
 * failed here, then those that are down. replicas: of a written block; among sound ones, that of this host comes first. Without any,
 * the block is a store's, and each group is in the block's own order. It takes no lock and changes nothing. m may be NULL. */
unsigned client_worker_map_choose(const struct client_worker_map *m, uint64_t inode, uint32_t block,
                                  const uint64_t *replicas, unsigned replica_count, uint64_t ret[CLIENT_OWNERS_MAX]);

/* ---- client_pace.c: any thread ---- */

enum client_outcome {
    OUTCOME_RESPONDED, /* it says nothing of the worker's speed */
    OUTCOME_FAST,
    OUTCOME_SLOW,
    OUTCOME_FAILED,
    OUTCOME_UNKNOWN, /* cancelled, or a store may have caused it */
};

/* Taken when a request is sent. */
struct client_pace_mark {
    uint64_t sent_ns, delivered;
};

struct client_pace_mark client_pace_mark(const struct client_worker *w);
/* A request has ended with this result. read: NULL if it was none. answer: of a read that has succeeded. */
enum client_outcome client_pace_note(struct client_worker *w, struct client_pace_mark mark,
                                     const struct msg_block_read *read, int result,
                                     const struct msg_block_read_response *response);
/* Is a read that still waits slow already, if the worker has the data at hand? */
bool client_pace_is_overdue(struct client_worker *w, struct client_pace_mark mark, uint32_t bytes);
/* We stop waiting for a request, which is OUTCOME_SLOW or OUTCOME_FAILED. After a read, the worker is avoided from now on. */
void client_pace_give_up(struct client_worker *w, const struct msg_block_read *read, enum client_outcome outcome);
void client_pace_recovered(struct client_worker *w); /* ends the avoidance, unless it has lasted too briefly */
void client_pace_report(struct curvine *cv, struct rows *rows); /* on the control loop */

/* ---- client_retest.c ---- */

void client_workers_retest(struct curvine *cv); /* every CLIENT_TICK_MS */

/* ---- client_generations.c ---- */

int client_generations_map(struct client_worker *w, int fd); /* Errors: -ENOMEM */
void client_generations_forget(struct client_worker *w);     /* it may be another process */
void client_generations_fini(struct client_worker *w);

/* ---- client_shared.c ---- */

/* A part of it for one piece; no memory: none. */
struct client_shared_slot {
    struct client_shared *memory;
    uint32_t number;
    bool no_response; /* a write from it has ended without a response */
};

/* True: n bytes may go by the slot on this connection. False: they follow the message. */
bool client_shared_take(struct client_worker *w, struct rpc_client *conn, uint32_t n, struct client_shared_slot *ret);
bool client_shared_is_full(const struct client_worker *w);           /* it has some, and no free slot; NULL is fine */
uint8_t *client_shared_bytes(const struct client_shared_slot *slot); /* CLIENT_IO_MAX of them */
/* True: the worker can read data, which is in the slot, by this connection. */
bool client_shared_shows(const struct client_worker *w, const struct rpc_client *conn,
                         const struct client_shared_slot *slot, const uint8_t *data, uint32_t *ret_offset);
/* The call has ended. answered: by the worker, so nobody reads the slot any more. Does nothing when none was taken. */
void client_shared_give_back(struct client_shared_slot *slot, bool responded);
void client_shared_leave(struct client_worker *w); /* the connection is over, or will be */
bool client_shared_tick(struct curvine *cv);       /* true: idle ones are still to be emptied */

/* ---- client_task.c ---- */

/* From its start until done(), the task and all that it points at belong to another thread. */
struct client_task {
    void (*run)(struct client_task *t);  /* there. It calls client_task_end(), now or later */
    void (*done)(struct client_task *t); /* on the control loop. NULL: it does not come back */
    struct curvine *cv;
    struct loop_choice at; /* loop NULL: it runs on a thread that has none */
    struct loop_job job;
};

int client_tasks_init(struct curvine *cv);                                         /* Errors: -EINVAL, logged */
bool client_tasks_close(struct curvine *cv, void (*closed)(void *arg), void *arg); /* true: closed() follows */
void client_tasks_fini(struct curvine *cv);
bool client_task_pays(const struct curvine *cv, uint64_t bytes);

uint32_t client_task_loops(struct curvine *cv); /* start as many as the load needs, and return how many run */
/* A data loop, which the next client_task_start_at() must get. w: the worker that it will talk to, or NULL. */
struct loop_choice client_task_place(struct curvine *cv, const struct client_worker *w);
void client_task_start_at(struct curvine *cv, struct client_task *t, struct loop_choice at);
/* For one that ends inside run(). A thread that stands in for the control loop runs it itself, and so saves a wake-up. */
void client_task_start(struct curvine *cv, struct client_task *t);
/* The same, but the caller of a request calls run(). */
void client_task_leave(struct curvine *cv, struct client_task *t);
void client_task_end(struct client_task *t);

/* ---- client_link.c ---- */

struct client_link;

struct rpc_client *client_connect(struct loop *loop, struct client_worker *w, const char *address,
                                  bool local); /* NULL: logged */
/* On the connection's loop. A worker that is slow (a disk, a store) still answers pings. One that does not is stopped, or its host is
 * gone. So ping after this much silence, and close the connection after a long one. */
void client_probe(const struct client_worker *w, struct rpc_client *conn, struct rpc_call *ping, uint32_t after_ms);

/* local: by its unix socket, and only for reads by message. NULL: no memory. */
struct client_link *client_link_get(struct client_worker *w, struct loop_choice at, bool local);
void client_links_close(struct client_worker *w);            /* their transfers end */
uint64_t client_link_silent_ms(const struct client_link *l); /* any thread, like the next */
struct loop *client_link_loop(const struct client_link *l);
/* On its data loop: before and after a call. */
struct rpc_client *client_link_use(struct client_link *l);
void client_link_used(struct client_link *l, bool responded);

/* ---- client_transfer.c ---- */

/* All zero before its first use. Its memory is in use until done(), also after a cancellation. */
struct client_transfer {
    /* Never from inside. result: as of rpc_call.done, or -CV_BAD_CHECKSUM. */
    void (*done)(struct client_transfer *t, int result);
    bool responded; /* the result is the worker's */
    enum client_outcome outcome;
    union {
        struct msg_block_read_response read; /* without crcs */
        struct msg_block_write_response write;
    } response;

    /* Private. */
    struct rpc_call rpc;
    struct rpc_pinned_buffers pinned;
    struct client_task task, cancel;
    struct client_worker *worker;
    struct client_link *link; /* NULL: the control loop sends it */
    union {
        struct msg_block_read read;
        struct msg_block_write write;
    } message;
    struct client_payload {
        const uint8_t *p;
        uint32_t n;
        bool summed;                           /* the message has its CRC */
        const struct client_shared_slot *slot; /* where it is, or is to be copied; NULL: it follows the message */
        bool in_slot;
    } payload;
    struct client_pace_mark mark;
    uint64_t deadline_ns;
    int result;
    uint8_t away; /* of its two tasks */
    bool cancelled;
};

/* conn: of client_worker_conn(). A read fills all m->length bytes, with zeros after the end of the block. */
void client_transfer_read(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn,
                          const struct msg_block_read *m, uint8_t *into, uint64_t deadline_ns);
void client_transfer_write(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn,
                           const struct msg_block_write *m, struct client_payload payload, uint64_t deadline_ns);
/* A message without data in the place of a write. */
void client_transfer_call(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn, uint16_t type,
                          const struct wire_desc *desc, const void *record, uint64_t deadline_ns);
bool client_transfer_busy(const struct client_transfer *t);
void client_transfer_cancel(struct client_transfer *t); /* an idle one is fine */
bool client_transfer_is_silent(struct client_transfer *t, uint64_t sent_ns,
                               uint32_t limit_ms); /* client_worker_is_silent() */
/* For a read of a written block that another replica could take over. True: the worker is now avoided. */
bool client_transfer_is_overdue(struct client_transfer *t);
