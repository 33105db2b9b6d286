/* SPDX-License-Identifier: Apache-2.0 */
/* Warns of changes that have not reached their bucket (unsaved.h). */
#include "cli/rpc/unsaved.h"

#include <inttypes.h>

#include "attachment/attachment_writeback.h"
#include "base/error.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"

void cli_say_unsaved(struct cli *cli, const char *path, const char *advice)
{
    struct cluster_view view cleanup(cluster_view_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct msg_writeback_status_response a = {};
    char size[24];
    bool any = false;
    (void)cluster_view_glance(cli, &view);
    int r = cluster_view_query(&view, MSG_writeback_status, &(struct msg_writeback_status){cli_head()}, &body);
    if (r == 0)
        r = msg_writeback_status_response_decode(body.p, body.n, &a);
    if (r < 0)
        cli_say(cli, "no leader answers, so it is unknown whether all changes are in their buckets: cv sync status\n");
    rec_for_each (writeback_attachment, m, &a.attachments) {
        if (!attachment_has_unsaved(&m, text_of(path + 1)))
            continue;
        cli_say(cli, "unsaved in :" TEXT_FMT ": %" PRIu64 " change%s (%s) that " TEXT_FMT " lacks%s\n",
                TEXT_ARG(m.path), m.pending, m.pending == 1 ? "" : "s",
                format_size(m.pending_bytes, size, sizeof(size)), TEXT_ARG(m.uri),
                m.paused    ? "; write-back is paused: cv sync resume"
                : m.blocked ? "; some are blocked: cv sync errors"
                            : "");
        any = true;
    }
    if (any)
        cli_say(cli, "  %s\n", advice);
}
