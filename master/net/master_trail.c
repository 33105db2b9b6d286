/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Describes requests for the audit log and the slow log. The description comes from the table of messages, so a new
 * message needs no code here, except a line in is_change() if it is administrative. Strings are shown only for the
 * fields named below. So the values of parameters, extended attributes and content never reach a log.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "conf/json.h"
#include "master/net/master_membership.h"
#include "master/processes/master_audit.h"
#include "meta/format/meta_job.h"
#include "wire/meta_flags.h"
#include "wire/quota.h"
#include "wire/writeback_flags.h"

#define TEXT_SHOWN_MAX 1024u

static const char *const shown_texts[] = {"name",    "new_name",       "path", "uri", "command",
                                          "address", "client_address", "id",   NULL};
static const char *const shown_numbers[] = {"inode", "parent", "new_parent", "level", "keep_ms", "ack_mode", NULL};
static const char *const shown_ids[] = {"node", "worker", NULL};

/* ---- describing a request --------------------------------------------------------------------------------------- */

struct described {
    struct rec_op_head head;
    bool has_head;
    struct slow_subject subject;
    bool is_by_name;
    struct buf about; /* each part begins with a space */
};

static void described_fini(struct described *d)
{
    buf_fini(&d->about);
}

static const char *about(struct described *d)
{
    return d->about.n && buf_append(&d->about, "", 1) == 0 ? (const char *)d->about.p + 1 : "";
}

static bool is_one_of(struct text word, const char *const *words)
{
    while (*words && !text_equal(word, text_of(*words)))
        words++;
    return *words != NULL;
}

/* Omits the parts of a URI that may be secret: keys before an '@', and tokens after a '?'. */
static void describe_uri(struct text uri, struct buf *out)
{
    const char *at = memrchr(uri.p, '@', uri.n), *from = at ? at : uri.p, *end = uri.p + uri.n;
    const char *query = memchr(uri.p, '?', uri.n);
    int n = (int)(query ? max(query - from, 0) : end - from);
    (void)buf_printf(out, " uri=%s%.*s", at ? "***" : "", min(n, (int)TEXT_SHOWN_MAX), from);
}

static void describe_text(struct text name, struct text value, struct buf *out)
{
    int n = (int)min(value.n, TEXT_SHOWN_MAX);
    if (n && text_equal(name, TEXT("uri")))
        describe_uri(value, out);
    else if (n && is_one_of(name, shown_texts))
        (void)buf_printf(out, " " TEXT_FMT "=%.*s", TEXT_ARG(name), n, value.p);
}

static uint64_t number_of(const struct wire_field *f, const void *record)
{
    const void *at = (const char *)record + f->offset;
    switch (f->kind) {
    case WIRE_U8: return *(const uint8_t *)at;
    case WIRE_U32: return *(const uint32_t *)at;
    case WIRE_U64: return *(const uint64_t *)at;
    default: return 0;
    }
}

/* Finds the request's subject, which is its first inode. If that is a directory to search, the next name or path
 * belongs to the subject too. */
static void find_subject(const struct wire_field *f, const void *message, struct described *d)
{
    struct slow_subject *s = &d->subject;
    const bool is_directory = strcmp(f->name, "parent") == 0 || strcmp(f->name, "start") == 0;
    if (!s->inode && (is_directory || strcmp(f->name, "inode") == 0)) {
        s->inode = number_of(f, message);
        d->is_by_name = is_directory;
    } else if (d->is_by_name && !s->name[0] && (strcmp(f->name, "name") == 0 || strcmp(f->name, "path") == 0)) {
        const struct text *name = (const void *)((const char *)message + f->offset);
        snprintf(s->name, sizeof(s->name), TEXT_FMT, TEXT_ARG(*name));
    }
}

static void describe_field(const struct wire_field *f, const void *message, struct described *d)
{
    const void *at = (const char *)message + f->offset;
    uint64_t number = number_of(f, message);
    if (f->kind == WIRE_REC && f->nest == rec_op_head_desc) {
        d->head = *(const struct rec_op_head *)at;
        d->has_head = true;
    } else if (f->kind == WIRE_LIST && f->nest == rec_attachment_param_desc) {
        rec_for_each (attachment_param, p, (const struct wire_list *)at)
            if (d->about.n < 4ul * TEXT_SHOWN_MAX)
                (void)buf_printf(&d->about, " param=%.*s", (int)min(p.name.n, TEXT_SHOWN_MAX), p.name.p);
    } else if (f->kind == WIRE_TEXT) {
        describe_text(text_of(f->name), *(const struct text *)at, &d->about);
    } else if (number && strcmp(f->name, "attachment") == 0) {
        (void)buf_printf(&d->about, " mount=%" PRIu64, number); /* the released name of the field */
    } else if (number && is_one_of(text_of(f->name), shown_numbers)) {
        (void)buf_printf(&d->about, " %s=%" PRIu64, f->name, number);
    } else if (number && is_one_of(text_of(f->name), shown_ids)) {
        (void)buf_printf(&d->about, " %s=%016" PRIx64, f->name, number);
    }
}

static void describe_record(uint8_t kind, struct text key, struct text note, struct buf *out)
{
    static const char *const kinds[RECORD_KINDS_MAX] = {
#define KIND(name, code) [code] = #name,
        RECORD_KINDS_(KIND)
#undef KIND
    };
    struct text what = note.n ? note : key;
    (void)buf_printf(out, " %s: %.*s", kind < RECORD_KINDS_MAX && kinds[kind] ? kinds[kind] : "?",
                     (int)min(what.n, TEXT_SHOWN_MAX), what.n ? what.p : "");
}

static void describe_control(uint8_t command, struct buf *out)
{
    static const char *const words[] = {[WRITEBACK_PAUSE] = "pause",
                                        [WRITEBACK_RESUME] = "resume",
                                        [WRITEBACK_SAVE_OPEN] = "flush --open",
                                        [WRITEBACK_RETRY] = "retry",
                                        [WRITEBACK_RETRY_OVERWRITE] = "retry --overwrite",
                                        [WRITEBACK_FLUSH] = "flush",
                                        [WRITEBACK_FLUSH_PART] = "flush"};
    (void)buf_printf(out, " %s", command && command < array_size(words) ? words[command] : "?");
}

static void describe_quota(const struct msg_quota_set *m, struct buf *out)
{
    if (m->flags & QUOTA_BYTES)
        (void)buf_printf(out, " bytes=%" PRIu64, m->bytes_limit);
    if (m->flags & QUOTA_FILES)
        (void)buf_printf(out, " files=%" PRIu64, m->files_limit);
    if (m->flags & (QUOTA_REMOVE | QUOTA_RECOUNT))
        (void)buf_printf(out, " %s", m->flags & QUOTA_REMOVE ? "removed" : "counted anew");
}

static void describe_job(const struct rec_job *job, struct buf *out)
{
    const struct text title = job->title.n ? job->title : TEXT("");
    if (job->id)
        (void)buf_printf(out, " job=%" PRIu64, job->id);
    (void)buf_printf(out, " %s%s%s", job_kind_name(job->kind), job->flags & JOB_DELETE ? " --delete" : "",
                     job->flags & JOB_DRY_RUN ? " --dry-run" : "");
    if (job->flags & JOB_STORES)
        describe_uri(title, out);
    else
        describe_text(TEXT("path"), title, out);
    if (job->limit)
        (void)buf_printf(out, " limit=%" PRIu64, job->limit);
    if (job_has_ended(job))
        (void)buf_printf(out, " files=%" PRIu64 " failed=%" PRIu64 " deleted=%" PRIu64, job->now.files, job->now.failed,
                         job->now.deleted);
}

/* Adds details that the generic description of the fields lacks. */
static void describe_meaning(uint16_t type, const void *message, struct buf *out)
{
    const struct msg_record_put *put = message;
    const struct msg_record_delete *delete = message;
    const struct msg_fsck_repair *repair = message;
    if (type == MSG_writeback_control)
        describe_control(((const struct msg_writeback_control *)message)->command, out);
    if (type == MSG_job_put)
        describe_job(&((const struct msg_job_put *)message)->job, out);
    if (type == MSG_quota_set)
        describe_quota(message, out);
    if (type == MSG_fsck_repair) {
        (void)buf_printf(out, " damage=%u parent=%" PRIu64, repair->row.damage, repair->row.parent);
        describe_text(TEXT("name"), repair->row.name, out);
    }
    if (type == MSG_record_put)
        describe_record(put->kind, put->key, put->note, out);
    if (type == MSG_record_delete)
        describe_record(delete->kind, delete->key, delete->note, out);
    if (type == MSG_attachment_remove && ((const struct msg_attachment_remove *)message)->flags & ATTACHMENT_FORCE)
        (void)buf_printf(out, " forced");
    if ((type == MSG_attachment_add && ((const struct msg_attachment_add *)message)->flags & ATTACHMENT_CHECK) ||
        (type == MSG_attachment_update && ((const struct msg_attachment_update *)message)->flags & ATTACHMENT_CHECK))
        (void)buf_printf(out, " only checked");
    if (type == MSG_attachment_update && ((const struct msg_attachment_update *)message)->freezes)
        (void)buf_printf(out, " %s", freeze_state_name(((const struct msg_attachment_update *)message)->freeze.state));
}

static void describe(const struct rpc_request *rpc, struct described *d)
{
    const struct wire_desc *desc = message_desc(rpc->header.type);
    void *message cleanup(freep) = desc ? malloc(desc->size) : NULL;
    if (!message || wire_decode(desc, rpc->body, rpc->header.body_len, message) < 0)
        return;
    for (uint16_t i = 0; i < desc->field_count; i++) {
        describe_field(&desc->fields[i], message, d);
        find_subject(&desc->fields[i], message, d);
    }
    describe_meaning(desc->type, message, &d->about);
}

void master_trail_slow(const struct net_request *q, int error)
{
    struct described d cleanup(described_fini) = {};
    const struct master_peer *peer = rpc_peer_user(q->rpc->peer);
    describe(q->rpc, &d);
    snprintf(d.subject.program, sizeof(d.subject.program), "%.*s", SLOW_PROGRAM_SIZE - 1, master_peer_program(peer));
    d.subject.user = d.has_head ? master_peer_uid(peer, d.head.uid) + 1ull : 0;
    d.subject.queried_store = q->hops.ns[HOP_bucket] != 0;
    slow_log(master_op_names[q->op], error, &q->hops, &d.subject, "from=%s %s", master_peer_host(peer), about(&d));
}

/* ---- the audit log ---------------------------------------------------------------------------------------------- */

static bool names_attachment(uint16_t type)
{
    return type == MSG_attachment_remove || type == MSG_attachment_set || type == MSG_attachment_update ||
           type == MSG_trash_keep;
}

static const char job_start[] = "start";

/* Returns the effect of a job_put on its job, or NULL for a checkpoint, a change of driver, or a stale request. */
static const char *job_event(const struct meta *m, const struct rec_job *job)
{
    struct rec_job before;
    if (!job->id)
        return job_start;
    if (!meta_job_next(m, job->id - 1, &before) || before.id != job->id || before.version + 1 != job->version)
        return NULL;
    if (job->state == before.state)
        return job->limit != before.limit ? "limit" : NULL;
    if (job->state != JOB_WAITING && job->state != JOB_RUNNING)
        return job_state_name(job->state);
    return job_has_ended(&before) ? "retry" : before.state == JOB_PAUSED ? "resume" : NULL;
}

/* Describes a job's event for the audit log. Only the response, which lies encoded in n->out, has the id of a new
 * job. */
static void describe_event(const struct master_net *n, const char *event, int error, struct buf *out)
{
    struct msg_job_put_response a;
    (void)buf_printf(out, " %s", event);
    if (event == job_start && !error && msg_job_put_response_decode(n->out.p, n->out.n, &a) == 0)
        (void)buf_printf(out, " job=%" PRIu64, a.id);
}

static void note_job(struct net_request *q)
{
    master_core_read_lock(q->net->core);
    q->rpc->user = (void *)(uintptr_t)job_event(q->net->core->meta, &q->base.meta.message.job_put.job);
    master_core_unlock(q->net->core);
}

void master_trail_note(struct net_request *q)
{
    /* The messages that name an attachment all begin with the same fields as attachment_remove. */
    const struct msg_attachment_remove *m = &q->base.meta.message.attachment_remove;
    struct meta_attachment_row row;
    if (q->rpc->header.type == MSG_job_put)
        note_job(q);
    if (!names_attachment(q->rpc->header.type))
        return;
    master_core_read_lock(q->net->core);
    if (meta_attachment_find(q->net->core->meta, m->attachment, &row) && row.path.n)
        q->rpc->user = strndup(row.path.p, row.path.n);
    master_core_unlock(q->net->core);
}

static bool changes_voters(const struct rpc_request *rpc)
{
    static const char *const questions[] = {"status", "identify", "digest", "backup-end", NULL};
    struct msg_raft_admin m;
    return msg_raft_admin_decode(rpc->body, rpc->header.body_len, &m) == 0 && !is_one_of(m.command, questions);
}

/* Returns whether a request for a key's secret belongs in the audit log. Gateways and jobs request secrets constantly,
 * so their requests do not. */
static bool shows_key(const struct rpc_request *rpc)
{
    struct msg_key_secret m;
    return rpc_peer_principal(rpc->peer)->role != AUTH_GATEWAY &&
           msg_key_secret_decode(rpc->body, rpc->header.body_len, &m) == 0 && m.id.n;
}

static bool accepts_replica(const struct rpc_request *rpc)
{
    struct msg_replica_accept m;
    return msg_replica_accept_decode(rpc->body, rpc->header.body_len, &m) == 0 && m.worker;
}

static bool is_change(const struct rpc_request *rpc)
{
    switch (rpc->header.type) {
    case MSG_fsck_repair:
    case MSG_worker_duty:
    case MSG_evict:
    case MSG_attachment_add:
    case MSG_attachment_remove:
    case MSG_attachment_set:
    case MSG_trash_keep:
    case MSG_quota_set:
    case MSG_attachment_update:
    case MSG_writeback_control:
    case MSG_writeback_strays:
    case MSG_trash_purge:
    case MSG_upgrade: return true;
    case MSG_record_put:
    case MSG_record_delete: return rpc_peer_role(rpc->peer) != RPC_WORKER; /* workers store their progress in records */
    case MSG_job_put: return rpc->user != NULL;
    case MSG_replica_accept: return accepts_replica(rpc);
    case MSG_key_secret: return shows_key(rpc);
    case MSG_raft_admin: return changes_voters(rpc);
    default: return false;
    }
}

/* Returns whether the error is a refusal to log. access(2) and a worker's capability request only test a right, so
 * their denials are not. */
static bool is_refusal(const struct rpc_request *rpc, int error)
{
    return (error == -EPERM || error == -EACCES || error == -CV_READ_ONLY_MOUNT || auth_is_refusal(error)) &&
           rpc->header.type != MSG_access && rpc->header.type != MSG_capability;
}

/* Returns the error inside a response. Some responses carry their error in a field, beside a message. */
static int error_in(const struct wire_desc *desc, const void *response)
{
    for (uint16_t i = 0; desc && i < desc->field_count; i++)
        if (strcmp(desc->fields[i].name, "error") == 0)
            return -(int)number_of(&desc->fields[i], response);
    return 0;
}

static int add_member(struct buf *line, const char *name, const char *value)
{
    int r = buf_printf(line, "%s\"%s\":", line->n ? "," : "", name);
    return r < 0 ? r : json_write_text(line, value);
}

static int write_members(const struct rpc_request *rpc, int error, struct described *d, struct buf *line)
{
    const struct master_peer *peer = rpc_peer_user(rpc->peer);
    int r = add_member(line, "op", message_name(rpc->header.type));
    r = r < 0 ? r : add_member(line, "about", about(d));
    r = r < 0 ? r : add_member(line, "result", error ? cv_error_name(error) : "ok");
    r = r < 0 ? r : add_member(line, "host", master_peer_host(peer));
    r = r < 0 ? r : add_member(line, "peer", master_peer_address(peer));
    if (r == 0 && rpc_peer_principal(rpc->peer)->name[0])
        r = add_member(line, "key", rpc_peer_principal(rpc->peer)->name);
    if (r < 0 || !d->has_head)
        return r;
    return buf_printf(line, ",\"uid\":%u,\"pid\":%u", master_peer_uid(peer, d->head.uid), d->head.pid);
}

void master_trail_audit(struct rpc_request *rpc, int error, const struct wire_desc *desc, const void *response,
                        void *net)
{
    bool refused = is_refusal(rpc, error);
    if (!refused && !is_change(rpc))
        return;
    char *attachment_path cleanup(freep) = names_attachment(rpc->header.type) ? rpc->user : NULL;
    struct described d cleanup(described_fini) = {};
    struct buf line cleanup(buf_fini) = {};
    error = error ? error : error_in(desc, response);
    const char *event = rpc->header.type == MSG_job_put ? rpc->user : NULL;
    if (error == -CV_NOT_LEADER || error == -CV_BUSY || (event && error == -CV_CONFLICT)) /* the client will retry */
        return;
    if (event)
        describe_event(net, event, error, &d.about);
    describe_text(TEXT("path"), text_of(attachment_path), &d.about);
    describe(rpc, &d);
    if (write_members(rpc, error, &d, &line) < 0)
        return;
    struct text members = {(const char *)line.p, (uint32_t)line.n};
    if (!refused) /* log before the response leaves, so that kill -9 cannot lose the entry */
        log_info("audit: {" TEXT_FMT "}", TEXT_ARG(members));
    master_audit_add(((struct master_net *)net)->o->audit, refused ? AUDIT_REFUSED : AUDIT_CHANGES, members);
}

static int add_text(struct buf *line, const char *name, struct text value)
{
    char *copy cleanup(freep) = strndup(value.n ? value.p : "", min(value.n, TEXT_SHOWN_MAX));
    return copy ? add_member(line, name, copy) : -ENOMEM;
}

static int write_refusal(const struct rec_process *by, const struct rec_refusal *x, struct buf *line)
{
    char about[400], skipped[64] = "";
    const char *daemon = by->role == RPC_MASTER ? "master" : by->role == RPC_JOURNAL ? "journal" : "worker";
    if (x->skipped)
        snprintf(skipped, sizeof(skipped), ", after %" PRIu64 " that are not listed", x->skipped);
    snprintf(about, sizeof(about), TEXT_FMT "%sat the %s on " TEXT_FMT "%s", TEXT_ARG(x->about), x->about.n ? " " : "",
             daemon, TEXT_ARG(by->host), skipped);
    int r = add_text(line, "op", x->op);
    r = r < 0 ? r : add_member(line, "about", about);
    r = r < 0 ? r : add_member(line, "result", cv_error_name((int)(x->error & INT16_MAX)));
    r = r < 0 ? r : add_text(line, "host", x->host);
    r = r < 0 ? r : add_text(line, "peer", x->address);
    r = r < 0 || !x->key.n ? r : add_text(line, "key", x->key);
    return r < 0 ? r : buf_printf(line, ",\"pid\":%u", x->pid);
}

void master_trail_refusals(struct master_net *n, const struct msg_check_in *m)
{
    struct buf line cleanup(buf_fini) = {};
    rec_for_each (refusal, x, &m->refusals) {
        line.n = 0;
        if (write_refusal(&m->self, &x, &line) == 0)
            master_audit_add(n->o->audit, AUDIT_REFUSED, (struct text){(const char *)line.p, (uint32_t)line.n});
    }
}
