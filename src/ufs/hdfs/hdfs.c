/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an HDFS store, and implements its stat, get and listing. HDFS has no conditional reads, so a get checks the
 * file's identity after the last byte. */
#include <limits.h>
#include <strings.h>

#include "base/error.h"
#include "ufs/hdfs/hdfs_job.h"

/* The default part size: each part ends an HDFS block, so use the usual block size. */
#define BLOCK_BYTES (128ull << 20)

static void end_job(struct hdfs_job *j, int r)
{
    web_job_end(&j->web, r);
}

/* ---- stat ---- */

static void on_tag(struct hdfs_job *j, int r)
{
    struct ufs_op *op = j->web.op;
    struct buf texts = {};
    op->entry.tag = hdfs_tag(j->json, &j->entry.identity);
    /* If HDFS refuses the request, the file counts as having no xattrs. */
    r = r == 0 && op->attributes ? hdfs_describe(j->json, &op->entry, &texts) : j->web.http.result;
    op->target = (char *)texts.p;
    end_job(j, r);
}

static void on_stat(struct hdfs_job *j, int r)
{
    j->web.op->entry = j->entry;
    if (r < 0 || (j->entry.type != UFS_FILE && !(j->entry.type == UFS_DIRECTORY && j->web.op->attributes))) {
        end_job(j, j->entry.type == UFS_OTHER || r == -EINVAL ? -ENOENT : r);
        return;
    }
    hdfs_argument(j, "encoding", "hex");
    hdfs_call(j, "GETXATTRS", j->key, on_tag);
}

static void hdfs_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    struct hdfs_job *j = hdfs_job_new(op, key, sizeof(*j));
    hdfs_call(j, "GETFILESTATUS", j->key, on_stat);
}

/* ---- get ---- */

struct hdfs_get {
    struct hdfs_job job;
    struct ufs_identity identity;
    uint64_t began_at; /* the offset of the last OPEN */
    int result;        /* the result of the last OPEN; `message` explains it */
    char message[sizeof(((struct ufs_op *)0)->message)];
};

static int on_piece(struct web_job *web, const void *p, size_t n)
{
    struct hdfs_job *j = container_of(web, struct hdfs_job, web);
    if (n > j->left)
        return -CV_BAD_MESSAGE;
    j->offset += n;
    j->left -= n;
    web->op->bytes += n;
    return web->op->piece(web->op, p, n);
}

static void continue_read(struct hdfs_get *g);

/* Handles the file's status after a read: fails if the file has changed, and resumes a short read. HttpFS sends no
 * length, so a broken read may look like the end of the file. */
static void on_read_checked(struct hdfs_job *j, int r)
{
    struct hdfs_get *g = container_of(j, struct hdfs_get, job);
    j->web.op->entry = j->entry;
    if (r == -ENOENT ||
        (r == 0 && (!ufs_identity_equal(&j->entry.identity, &g->identity) || j->offset + j->left > g->identity.size))) {
        end_job(j, -CV_STALE_IDENTITY);
    } else if (r == 0 && g->result < 0) {
        memcpy(j->web.op->message, g->message, sizeof(g->message));
        end_job(j, g->result);
    } else if (r == 0 && j->left && j->offset > g->began_at) {
        continue_read(g);
    } else {
        end_job(j, r == 0 && j->left ? -CV_UFS_FAILED : r);
    }
}

static void on_read(struct hdfs_job *j, int r)
{
    struct hdfs_get *g = container_of(j, struct hdfs_get, job);
    g->result = r;
    memcpy(g->message, j->web.op->message, sizeof(g->message));
    if (j->web.http.result < 0)
        end_job(j, r);
    else
        hdfs_call(j, "GETFILESTATUS", j->key, on_read_checked);
}

static void continue_read(struct hdfs_get *g)
{
    struct hdfs_job *j = &g->job;
    g->began_at = j->offset;
    j->web.piece = j->left ? on_piece : NULL;
    if (j->left)
        hdfs_call(j, "OPEN", j->key, on_read);
    else
        on_read(j, 0);
}

static void on_identified(struct hdfs_job *j, int r)
{
    struct hdfs_get *g = container_of(j, struct hdfs_get, job);
    g->identity = j->entry.identity;
    if (r < 0)
        end_job(j, r);
    else
        continue_read(g);
}

static void hdfs_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                     uint64_t n)
{
    struct hdfs_get *g = hdfs_job_new(op, key, sizeof(*g));
    g->job.offset = offset;
    g->job.left = n;
    g->identity = id ? *id : ufs_absent;
    if (id)
        continue_read(g);
    else
        hdfs_call(&g->job, "GETFILESTATUS", g->job.key, on_identified);
}

/* ---- directories ---- */

struct hdfs_listing {
    struct hdfs_job job;
    char after[NAME_MAX + 1];
};

/* Handles one batch of a listing. Without j->level, the listing only checks that the attachment is readable, and one
 * batch is enough. */
static void on_listed(struct hdfs_job *j, int r)
{
    struct hdfs_listing *l = container_of(j, struct hdfs_listing, job);
    const json_t *list = hdfs_statuses(j->json);
    const char *last = hdfs_text(json_array_get(list, json_array_size(list) - 1), "pathSuffix");
    bool more = r == 0 && j->level && hdfs_number(json_object_get(j->json, "DirectoryListing"), "remainingEntries");
    /* Fall back to LISTSTATUS, because Hadoop before 2.9 has no listing in batches. */
    if (j->web.http.status == 400 && strcmp(j->operation, "LISTSTATUS") != 0) {
        hdfs_call(j, "LISTSTATUS", j->key, on_listed);
    } else if (more && *last && strncmp(last, l->after, NAME_MAX) != 0) {
        snprintf(l->after, sizeof(l->after), "%s", last);
        web_job_progress(&j->web);
        hdfs_argument(j, "startafter", "%s", last);
        hdfs_call(j, "LISTSTATUS_BATCH", j->key, on_listed);
    } else {
        if (j->level)
            ufs_level_sort(j->level);
        r = more ? -CV_BAD_MESSAGE : json_array_size(list) && !*last ? -ENOTDIR : r;
        r == 0 && j->level && j->web.op->attributes ? hdfs_describe_level(j) : end_job(j, r);
    }
}

static void hdfs_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *level)
{
    struct hdfs_job *j = hdfs_job_new(op, text_of(level ? level->directory : ""), sizeof(struct hdfs_listing));
    j->level = level;
    hdfs_call(j, "LISTSTATUS_BATCH", j->key, on_listed);
}

static void hdfs_check(struct ufs *u, struct ufs_op *op)
{
    hdfs_read_level(u, op, NULL);
}

/* ---- opening and closing ---- */

/* Adds a NameNode's address. The port of an hdfs:// URI is that of Hadoop's RPC, which we do not speak. */
static bool add_node(struct hdfs *h, char *node, bool tls, bool rpc_port)
{
    char *url = h->nodes[h->node_count++], *colon = strrchr(node, ':');
    bool has_port = colon && !strchr(colon, ']');
    size_t n = strlen(node);
    if (!n || strpbrk(node, "?#@"))
        return false;
    if (strncasecmp(node, "http://", strlen("http://")) == 0 || strncasecmp(node, "https://", strlen("https://")) == 0)
        return snprintf(url, HDFS_URL_BYTES, "%.*s", (int)(n - (node[n - 1] == '/')), node) < HDFS_URL_BYTES;
    if (has_port && rpc_port)
        *colon = '\0';
    const char *port = has_port && !rpc_port ? "" : tls ? ":9871" : ":9870";
    return !strchr(node, '/') &&
           snprintf(url, HDFS_URL_BYTES, "http%s://%s%s", tls ? "s" : "", node, port) < HDFS_URL_BYTES;
}

static int open_keys(struct ufs *u, struct keyring *keys, char *message, size_t size)
{
    const char *source = ufs_param(u, "credentials"), *token = ufs_param(u, "delegation_token");
    keyring_init(keys, u);
    if (!*source)
        return keyring_give(keys, "", "", token) ? 0
                                                 : ufs_refuse(message, size, "delegation_token is too long to be one");
    if (strcmp(source, "kerberos") != 0)
        return ufs_refuse(message, size, "credentials '%s': expected kerberos", source);
    if (*token)
        return ufs_refuse(message, size,
                          "credentials=kerberos and delegation_token exclude each other: give one of them");
    return keyring_fetch_by(keys, hdfs_fetch_token);
}

static int hdfs_open(struct ufs *u, struct text authority, char *message, size_t size)
{
    const char *given = ufs_param(u, "namenodes");
    struct hdfs *h cleanup(freep) = calloc(1, sizeof(*h));
    char *nodes cleanup(freep) = *given ? strdup(given) : strndup(authority.p, authority.n), *rest = NULL;
    bool ok = true;
    if (!h || !nodes)
        return -ENOMEM;
    for (char *node = strtok_r(nodes, ", ", &rest); ok && node; node = strtok_r(NULL, ", ", &rest))
        ok = h->node_count < HDFS_NODES_MAX &&
             add_node(h, node, strcmp(u->scheme, "swebhdfs") == 0, !*given && strcmp(u->scheme, "hdfs") == 0);
    if (!ok || !h->node_count) {
        snprintf(message, size, "expected 1 to %d NameNodes: webhdfs://one:9870,two:9870/PATH, or namenodes=URL,URL",
                 HDFS_NODES_MAX);
        return -EINVAL;
    }
    int r = open_keys(u, &h->keys, message, size);
    if (r < 0 || (r = web_open(u, &h->pool, message, size)) < 0) {
        keyring_fini(&h->keys);
        return r;
    }
    if (!*ufs_param(u, "part_size"))
        u->part_bytes = BLOCK_BYTES;
    u->abilities = UFS_CAN_WRITE | UFS_CAN_RENAME | UFS_CAN_APPEND | UFS_HAS_TREE;
    u->impl = take(h);
    return 0;
}

static void hdfs_close(struct ufs *u)
{
    struct hdfs *h = u->impl;
    ufs_http_close(h->pool, NULL, NULL);
    keyring_fini(&h->keys);
    free(h);
}

const struct ufs_ops ufs_hdfs_ops = {
    .scheme = "hdfs",
    .open = hdfs_open,
    .close = hdfs_close,
    .check = hdfs_check,
    .stat = hdfs_stat,
    .list = ufs_tree_list,
    .read_level = hdfs_read_level,
    .get = hdfs_get,
    .write = hdfs_write,
    .cancel = web_job_cancel,
};
