/* SPDX-License-Identifier: Apache-2.0 */
/* Checks periodically for keys that are about to expire, and for quotas and tables that are nearly full. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "auth/auth_ring.h"
#include "auth/auth_tls.h"
#include "base/bound.h"
#include "base/printable.h"
#include "master/core/master_path.h"
#include "master/watch/watch_internal.h"
#include "meta/format/meta_job.h"

#define NEARLY_PERCENT 90

static uint64_t percent_of(uint64_t used, uint64_t limit)
{
    return limit ? (uint64_t)((unsigned __int128)used * 100 / limit) : 0;
}

/* ---- keys ---- */

static bool lacks_issuer(const struct rec_key *k)
{
    struct auth_key secret cleanup(auth_key_wipe);
    return auth_ring_has_key(auth_process_ring()) && !auth_ring_find(auth_process_ring(), k->id, &secret);
}

static void check_key(struct master_watch *w, const struct rec_key *k, struct findings *f)
{
    const uint64_t now_ns = master_clock_wall_ns(&w->o.core->clock);
    const time_t ends = (time_t)(k->ends_ns / NS_PER_S);
    struct rec_fsck_inode top;
    char when[32];
    struct tm tm;
    strftime(when, sizeof(when), "%F %R UTC", gmtime_r(&ends, &tm));
    const bool gone = k->subtree && master_path_inode(w->o.core, &w->request, k->subtree, &top) == 0 && !top.nlink;
    const char *cause = gone                                 ? "its directory was removed"
                        : k->ends_ns && now_ns >= k->ends_ns ? "it has expired"
                        : lacks_issuer(k)                    ? "the cluster key that issued it is gone"
                                                             : NULL;
    if (cause && f->keys_unusable++ < WATCH_NAMED_MAX)
        findings_problem(f, "KEY_UNUSABLE", k->name, "%s; %s " TEXT_FMT "%s", cause,
                         gone ? "restore that, or: cv auth revoke"
                              : "revoke it, or give its clients a new one: cv auth rotate",
                         TEXT_ARG(k->name), !gone && k->ends_ns ? " --expires 90d" : "");
    if (!cause && k->ends_ns && now_ns >= auth_tls_warn_ns(k->created_ns, k->ends_ns) &&
        f->keys_expiring++ < WATCH_NAMED_MAX)
        findings_problem(f, "KEY_EXPIRES", k->name,
                         "it ends at %s; give its clients a new one: cv auth rotate %s --expires 90d", when,
                         SHELL_TEXT(k->name));
}

/* Reports the keys that are about to expire. Returns the number of keys. */
static uint64_t check_keys(struct master_watch *w, struct findings *f)
{
    struct buf copy cleanup(buf_fini) = {};
    struct rec_key key;
    uint32_t count = 0;
    master_core_read_lock(w->o.core);
    for (struct rec_record r = {}; meta_record_next(w->o.core->meta, RECORD_KEY, r.key, &r);)
        count += rec_key_decode(r.value.p, r.value.n, &key) == 0 && rec_key_append(&copy, &key) == 0;
    master_core_unlock(w->o.core);
    const struct wire_list keys = wire_list_of(&copy, count);
    rec_for_each (key, k, &keys)
        check_key(w, &k, f);
    return count;
}

/* ---- quotas ---- */

static uint64_t fullness(const struct rec_quota *q)
{
    return max(percent_of(q->bytes_used, q->bytes_limit), percent_of(q->files_used, q->files_limit));
}

static void keep_if_fuller(struct rec_quota fullest[WATCH_NAMED_MAX], const struct rec_quota *q)
{
    struct rec_quota *least = fullest;
    for (struct rec_quota *other = fullest; other < fullest + WATCH_NAMED_MAX; other++)
        least = fullness(other) < fullness(least) ? other : least;
    if (fullness(q) > fullness(least))
        *least = *q;
}

static void name_quota(struct master_watch *w, const struct rec_quota *q, struct findings *f)
{
    char path[MASTER_PATH_SIZE + 1] = ":", action[MASTER_PATH_SIZE + 128];
    if (master_path_find(w->o.core, &w->request, q->directory, &w->thread.stopping, path + 1) < 0)
        return;
    if (!path[1])
        strcpy(path, ":/");
    const bool of_bytes = percent_of(q->bytes_used, q->bytes_limit) == fullness(q);
    const uint64_t more = of_bytes ? (q->bytes_used >> 20) * 3 / 2 + 2 : q->files_used * 3 / 2 + 1;
    snprintf(action, sizeof(action),
             "%" PRIu64 " %% are used; delete files, or raise it: cv quota set %s %s %" PRIu64 "%s", fullness(q),
             SHELL(path), of_bytes ? "--bytes" : "--files", more, of_bytes ? "MiB" : "");
    findings_add(f, &(struct rec_node_info){.node = q->directory,
                                            .role = TEXT("problem"),
                                            .state = text_of(fullness(q) >= 100 ? "QUOTA_FULL" : "QUOTA_NEARLY_FULL"),
                                            .address = text_of(path),
                                            .used = fullness(q),
                                            .detail = text_of(action)});
}

static uint64_t check_quotas(struct master_watch *w, struct findings *f)
{
    const struct msg_quota_list_response *page = &w->request.response.quota_list;
    struct rec_quota fullest[WATCH_NAMED_MAX] = {};
    uint64_t count = 0;
    for (struct msg_quota_list m = {.inode = META_ROOT, .from = 1};
         m.from && !w->thread.stopping && master_core_read(w->o.core, &w->request, MSG_quota_list, &m) == 0;
         m.from = page->next) {
        count += page->quotas.count;
        rec_for_each (quota, q, &page->quotas)
            if (fullness(&q) >= NEARLY_PERCENT) {
                *(fullness(&q) >= 100 ? &f->quotas_full : &f->quotas_nearly_full) += 1;
                keep_if_fuller(fullest, &q);
            }
    }
    for (size_t i = 0; i < array_size(fullest) && fullest[i].directory; i++)
        name_quota(w, &fullest[i], f);
    return count;
}

/* ---- tables ---- */

static void check_table(struct findings *f, const char *name, uint64_t used, uint64_t limit, const char *advice)
{
    if (percent_of(used, limit) < NEARLY_PERCENT)
        return;
    f->tables_nearly_full++;
    findings_problem(f, "TABLE_NEARLY_FULL", text_of(name), "%" PRIu64 " of %" PRIu64 " are in use; %s", used, limit,
                     advice);
}

static bool is_loopback(const char *host)
{
    return strncmp(host, "127.", strlen("127.")) == 0 || strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

void watch_limits(struct master_watch *w, struct findings *f)
{
    struct meta_stats stats;
    uint64_t jobs = 0;
    master_core_read_lock(w->o.core);
    meta_stats(w->o.core->meta, &stats);
    for (struct rec_job j = {}; meta_job_next(w->o.core->meta, j.id, &j);)
        jobs += !job_has_ended(&j);
    master_core_unlock(w->o.core);
    f->open_to_network = !is_loopback(w->o.options->listen) && master_core_is_open_undeclared(w->o.core);
    check_table(f, "sessions", stats.sessions, w->o.options->sessions_max, "raise master.sessions_max");
    check_table(f, "jobs", jobs, bound(meta_jobs_open), "cancel some of: cv jobs list --active");
    check_table(f, "keys", check_keys(w, f), bound(meta_records), "revoke some of: cv auth list");
    check_table(f, "quotas", check_quotas(w, f), bound(meta_quotas), "remove some of: cv quota list");
}
