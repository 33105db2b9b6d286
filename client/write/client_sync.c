/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes fsync durable in clusters or attachments where a master acknowledges changes before a majority of masters has
 * them (ack modes local and applied). fsync then sends MSG_sync, whose response comes when a majority has everything
 * that was acknowledged before. The responses that open and renew a session say whether any master acknowledges early,
 * and that holds for one lease. If none does, fsync sends nothing.
 *
 * Changes that were acknowledged early may be lost with their leader. The generation in later responses then differs,
 * and the next fsync reports the possible loss once: for each file that was written, and for directories.
 */
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/rpc/client_query.h"
#include "client/write/client_writer.h"

bool client_acks_early(const struct curvine *cv)
{
    return cv->acks_early || cv->lost || cv->has_log || client_has_provisional(cv) ||
           clock_ns() >= cv->acks_known_until_ns;
}

void client_changes_lost(struct curvine *cv)
{
    cv->lost = cv->changes > cv->synced;
    client_inode_for_each (in, cv) {
        in->writer->unsure |= in->writer->unsynced;
        client_files_note(in);
    }
    if (cv->resume.state)
        cv->resume.state->changes_lost |= cv->lost;
}

void client_acks_update(struct curvine *cv, bool early, uint64_t generation, uint64_t sent_ns)
{
    bool another = cv->generation && generation && generation != cv->generation;
    if (another && (cv->acks_early || early)) {
        client_changes_lost(cv);
        if (cv->lost)
            log_warn(0, "a change of leader: what was answered just before it may be lost, the next fsync says so");
    }
    cv->generation = generation ? generation : cv->generation;
    cv->acks_early = early;
    if (sent_ns)
        cv->acks_known_until_ns = sent_ns + cv->lease_ms * NS_PER_MS;
}

int client_sync_decode(struct client_call *call, const void *body, uint32_t n)
{
    struct curvine *cv = call->cv;
    struct msg_sync_response a;
    int r = msg_sync_response_decode(body, n, &a);
    if (r < 0)
        return r;
    client_acks_update(cv, a.early, a.generation, 0);
    cv->synced = max(cv->synced, call->changes);
    if (!cv->lost)
        return 0;
    cv->lost = false;
    cv->losses_reported++;
    return -CV_ACK_LOST;
}

uint64_t client_losses_reported(const struct curvine *cv)
{
    return cv->losses_reported;
}
