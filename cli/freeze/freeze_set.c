/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and changes the freeze state of an attachment at the leader (freeze.h). */
#include "base/error.h"
#include "cli/freeze/freeze.h"
#include "client/rpc/client_query.h"

/* The timeout for one change of the freeze state. The leader queries the store up to four times, and reports no
 * progress in between. */
#define STEP_MS (3 * CLI_STORE_MS)

void freeze_set_fini(struct freeze_set *s)
{
    buf_fini(&s->list);
    curvine_close(s->cv);
}

int freeze_set_read(struct freeze_set *s)
{
    struct msg_attachment_list_response list;
    s->list.n = 0;
    s->attachment = (struct rec_attachment){};
    const int r = cli_attachment_list(s->cv, &s->list, &list);
    if (r < 0)
        return r;
    s->attachments = list.attachments;
    rec_for_each (attachment, m, &list.attachments)
        if (text_equal(m.path, text_of(s->path)))
            s->attachment = m;
    return s->attachment.attachment ? 0 : -ENOENT;
}

int freeze_set_step(struct freeze_set *s, const struct rec_freeze *to)
{
    const struct msg_attachment_update m = {
        .head = cli_head(), .attachment = s->attachment.attachment, .freezes = 1, .freeze = *to};
    struct msg_attachment_update_response response;
    struct buf body cleanup(buf_fini) = {};
    int r = client_query(s->cv, MSG_attachment_update, msg_attachment_update_desc(), &m,
                         cli_timeout_ms(s->cli, STEP_MS), &body);
    if (r < 0 || (r = msg_attachment_update_response_decode(body.p, body.n, &response)) < 0)
        return r;
    if (to->state == FREEZE_LISTING)
        snprintf(s->reason, sizeof(s->reason), TEXT_FMT, TEXT_ARG(response.reason));
    return -(int)response.error;
}

void freeze_set_detach(struct freeze_set *s)
{
    const struct msg_attachment_remove m = {cli_head(), s->attachment.attachment};
    struct buf none cleanup(buf_fini) = {};
    const int r = client_query(s->cv, MSG_attachment_remove, msg_attachment_remove_desc(), &m, 0, &none);
    cli_say(s->cli, r < 0 ? "':%s' stays attached, and is not frozen\n" : "':%s' is detached again\n", s->path);
}

int freeze_set_fail(struct freeze_set *s, int r, const char *what, const char *path)
{
    if (r == -CV_UFS_FAILED && freeze_set_read(s) == 0 && s->attachment.failed.n)
        cli_say(s->cli, TEXT_FMT "\n", TEXT_ARG(s->attachment.failed));
    return cli_fail(s->cli, r, NULL, "%s ':%s'", what, path);
}
