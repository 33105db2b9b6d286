/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts the operations on Azure, once it is known how the account keeps directories.
 *
 * An account with a hierarchical namespace has folders, and so has a container that Hadoop writes. The first operation
 * on a directory of az:// queries the kind of the account. A listing of folders is not in the order of keys, so it goes
 * directory by directory. A folder that a PUT through the gateway has created is deleted with its last key. Any other
 * directory stays when it becomes empty. A folder that is removed and created again before write-back gets its parent's
 * default ACL, or else rwxr-x---. It keeps its owner and group.
 */
#include "base/error.h"
#include "base/log.h"
#include "ufs/azure/azure.h"

/* An operation that waits until we know whether the account has a hierarchical namespace. */
struct account_query {
    struct ufs_op *op, request;
    struct bucket_call call;
    void (*resume)(const struct account_query *q);
    struct buf key, after;
    uint32_t max;
    bool recursive, cancelled;
};

static void release(struct bucket_call *call)
{
    buf_fini(&call->query);
}

/* Handles the response to the query of whether the account has a hierarchical namespace. If our credentials may not
 * query the account, the first listing shows that instead. */
static void on_account(struct bucket_job *j)
{
    if (j->http.result < 0 || web_is_passing(&j->http)) {
        bucket_explain(j);
        return bucket_job_end(j, j->http.result ?: -CV_UFS_FAILED);
    }
    bucket_of(j)->has_folders |= strcmp(bucket_headers_value(&j->seen, "x-ms-is-hns-enabled"), "true") == 0;
    azure_of(j)->knows_folders = true;
    bucket_job_end(j, 0);
}

static void on_query_done(struct ufs_op *request)
{
    struct account_query *q = container_of(request, struct account_query, request);
    struct ufs_op *op = q->op;
    ufs_catch_up(op);
    op->cancel = bucket_cancel;
    if (request->result == -EACCES && ufs_keys_exist(&((struct bucket *)op->ufs->impl)->keys.now)) {
        ((struct azure *)op->ufs->impl)->knows_folders = true;
        request->result = 0;
    }
    if (q->cancelled || request->result < 0)
        ufs_fail(op, q->cancelled ? -ECANCELED : request->result, "%s", request->message);
    else
        q->resume(q);
    buf_fini(&q->key);
    buf_fini(&q->after);
    free(q);
}

static void cancel(struct ufs_op *op)
{
    struct account_query *q = op->state;
    q->cancelled = true;
    bucket_cancel(&q->request);
}

/* Starts to query whether the account has a hierarchical namespace. Returns NULL if that is known already. */
static struct account_query *new_account_query(struct ufs_op *op, struct text key,
                                               void (*resume)(const struct account_query *q))
{
    if (((const struct azure *)op->ufs->impl)->knows_folders)
        return NULL;
    struct account_query *q = malloc(sizeof(*q));
    if (!q)
        log_fatal(-ENOMEM, "ask %s", op->ufs->uri);
    *q = (struct account_query){
        .op = op,
        .request.deadline_ns = op->deadline_ns,
        .request.watch = op->watch,
        .call = {.kind = {"GET", UFS_HEAD}, .key = "", .on_response = on_account, .release = release},
        .resume = resume,
    };
    ufs_print(&q->key, TEXT_FMT, (int)key.n, key.p ?: "");
    ufs_print(&q->call.query, "comp=properties&restype=account");
    op->state = q;
    op->cancel = cancel;
    ufs_begin(op->ufs, &q->request, on_query_done);
    struct bucket_job *j = bucket_job_new(&q->request, BUCKET_CALL, TEXT(""));
    j->call = &q->call;
    bucket_job_send(j);
    return q;
}

static bool is_marker(struct text key)
{
    return key.n && key.p[key.n - 1] == '/';
}

static void resume_stat(const struct account_query *q)
{
    azure_stat(q->op->ufs, q->op, ufs_text(&q->key));
}

void azure_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    if (!(is_marker(key) || op->seek == UFS_SEEK_DIRECTORY) || !new_account_query(op, key, resume_stat))
        bucket_stat(u, op, key);
}

static void resume_list(const struct account_query *q)
{
    azure_list(q->op->ufs, q->op, ufs_text(&q->key), ufs_text(&q->after), q->max, q->recursive);
}

/* With folders, a listing normally reads and sorts whole directories. One request is enough for a caller that wants
 * only the first name, or only one page of a recursive listing. That caller must heed op->unordered. */
void azure_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive)
{
    struct account_query *q = new_account_query(op, prefix, resume_list);
    const bool one_request = recursive ? op->one_page : max == 1 && !after.n;
    if (q) {
        ufs_print(&q->after, TEXT_FMT, (int)after.n, after.p ?: "");
        q->max = max;
        q->recursive = recursive;
    } else if (((const struct bucket *)u->impl)->has_folders && !one_request) {
        ufs_tree_list(u, op, prefix, after, max, recursive);
    } else {
        bucket_list(u, op, prefix, after, max, recursive);
    }
}

static void resume_write(const struct account_query *q)
{
    azure_write(q->op->ufs, q->op);
}

void azure_write(struct ufs *u, struct ufs_op *op)
{
    if (!is_marker(op->change->w.key) || !new_account_query(op, TEXT(""), resume_write))
        bucket_write(u, op);
}
