/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's in-memory list of the processes that check in. */
#include "master/processes/master_process_list.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/list.h"
#include "master/core/master_clock.h"
#include "rpc/rpc_hello.h"
#include "wire/membership.h"

/* Each process lengthens the check-in interval by this, so the leader gets at most 100 check-ins a second. */
#define MS_PER_PROCESS    10u
#define SILENT_AFTER_MS   5000u /* a process counts as silent when its check-in is this late */
#define PROCESS_BYTES_MAX 16384

struct process_list_entry {
    struct list link;
    uint64_t due_ns;    /* the process counts as silent after this time */
    struct buf process; /* the encoded rec_process */
    uint64_t certificate_due_ns;
    uint8_t role;
    bool is_own;
    uint64_t host;       /* a hash of the host's name */
    int64_t clock_ns[2]; /* the process's clock minus clock_ns(), at the last two check-ins */
    uint64_t readings;
};

struct master_process_list {
    pthread_mutex_t lock; /* guards all below, and the entries */
    struct list entries;
    _Atomic uint32_t count;
};

int master_process_list_new(struct master_process_list **ret)
{
    struct master_process_list *r = calloc(1, sizeof(*r));
    if (!r)
        return -ENOMEM;
    pthread_mutex_init(&r->lock, NULL);
    list_init(&r->entries);
    *ret = r;
    return 0;
}

struct master_process_list *master_process_list_free(struct master_process_list *r)
{
    if (!r)
        return NULL;
    assert(list_empty(&r->entries));
    pthread_mutex_destroy(&r->lock);
    free(r);
    return NULL;
}

uint32_t master_process_list_interval_ms(struct master_process_list *r)
{
    return max(CHECK_IN_MS, r->count * MS_PER_PROCESS);
}

int master_process_list_check_in(struct master_process_list *r, struct process_list_entry **entry,
                                 const struct msg_check_in *m, uint64_t now_ns)
{
    if (wire_size(rec_process_desc(), &m->self) > PROCESS_BYTES_MAX)
        return -CV_BAD_MESSAGE;
    struct process_list_entry *e = *entry ? *entry : calloc(1, sizeof(*e));
    if (!e)
        return -ENOMEM;
    pthread_mutex_lock(&r->lock);
    if (!*entry) {
        list_init(&e->link);
        list_push_back(&r->entries, &e->link);
        r->count++;
        *entry = e;
    }
    e->due_ns = now_ns + (master_process_list_interval_ms(r) + SILENT_AFTER_MS) * NS_PER_MS;
    e->process.n = 0;
    e->role = m->self.role;
    e->is_own = m->self.role == RPC_MASTER && m->self.pid == (uint32_t)getpid();
    e->host = hash_bytes(0, m->self.host.p, m->self.host.n);
    if (m->wall_ns && m->wall_ns < INT64_MAX / 2)
        e->clock_ns[e->readings++ % array_size(e->clock_ns)] = (int64_t)(m->wall_ns - now_ns);
    e->certificate_due_ns = m->self.certificate_due_ns;
    int result = rec_process_encode(&m->self, &e->process);
    pthread_mutex_unlock(&r->lock);
    return result;
}

void master_process_list_leave(struct master_process_list *r, struct process_list_entry *entry)
{
    if (!entry)
        return;
    pthread_mutex_lock(&r->lock);
    list_remove(&entry->link);
    r->count--;
    pthread_mutex_unlock(&r->lock);
    buf_fini(&entry->process);
    free(entry);
}

int master_process_list_processes(struct master_process_list *r, uint8_t role, uint64_t now_ns, struct buf *texts,
                                  struct wire_list *ret)
{
    uint32_t count = 0;
    int result = 0;
    pthread_mutex_lock(&r->lock);
    for (struct list *link = r->entries.next; result == 0 && link != &r->entries; link = link->next) {
        const struct process_list_entry *e = list_entry(link, struct process_list_entry, link);
        if (role && e->role != role)
            continue;
        count++;
        struct rec_process p;
        (void)rec_process_decode(e->process.p, e->process.n, &p); /* cannot fail: we encoded it */
        p.state = now_ns > e->due_ns ? PROCESS_SILENT : PROCESS_PRESENT;
        result = rec_process_append(texts, &p);
    }
    *ret = wire_list_of(texts, count);
    pthread_mutex_unlock(&r->lock);
    return result;
}

/* Of a process's last two clock readings, this uses the one that is further ahead, because a delayed check-in looks
 * like a slow clock. */
int master_process_list_clocks(struct master_process_list *r, uint64_t now_ns, struct buf *readings)
{
    int result = 0;
    bool has_own = false;
    pthread_mutex_lock(&r->lock);
    list_for_each (link, &r->entries) {
        const struct process_list_entry *e = list_entry(link, struct process_list_entry, link);
        if (e->readings < array_size(e->clock_ns) || now_ns > e->due_ns)
            continue;
        const struct clock_reading reading = {e->host, max(e->clock_ns[0], e->clock_ns[1])};
        has_own |= e->is_own;
        result = result ?: buf_append(readings, &reading, sizeof(reading));
    }
    pthread_mutex_unlock(&r->lock);
    return result ?: has_own ? 0 : -EAGAIN;
}

static int add_certificate(const struct process_list_entry *e, bool ended, struct buf *list)
{
    time_t ends = (time_t)(e->certificate_due_ns / NS_PER_S);
    char when[32], detail[200];
    struct rec_process p;
    struct tm tm;
    (void)rec_process_decode(e->process.p, e->process.n, &p); /* cannot fail: we encoded it */
    strftime(when, sizeof(when), "%F %R UTC", gmtime_r(&ends, &tm));
    snprintf(detail, sizeof(detail),
             "it %s valid until %s; replace the file %s of process %u there, or %scluster.tls_ca if that ends then",
             ended ? "was" : "is", when, p.role == PROCESS_GATEWAY ? "gateway.tls_cert" : "cluster.tls_cert", p.pid,
             p.role == PROCESS_GATEWAY ? "cluster.tls_cert or " : "");
    return rec_node_info_append(
        list, &(struct rec_node_info){.node = p.id,
                                      .role = TEXT("problem"),
                                      .state = text_of(ended ? "CERTIFICATE_EXPIRED" : "CERTIFICATE_EXPIRES"),
                                      .address = p.host,
                                      .detail = text_of(detail)});
}

uint32_t master_process_list_certificates(struct master_process_list *r, bool ended, struct buf *list)
{
    uint32_t count = 0;
    pthread_mutex_lock(&r->lock);
    list_for_each (link, &r->entries) {
        const struct process_list_entry *e = list_entry(link, struct process_list_entry, link);
        count += e->certificate_due_ns && ended == (e->certificate_due_ns <= clock_wall_ns()) &&
                 (!list || add_certificate(e, ended, list) == 0);
    }
    pthread_mutex_unlock(&r->lock);
    return count;
}
