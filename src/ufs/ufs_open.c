/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a store from its URI and parameters, replaces it when the parameters change, and closes it (ufs.h). */
#include "ufs/ufs_impl.h"

#include <assert.h>
#include <stdio.h>
#include <strings.h>

#include "auth/auth_ring.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "ufs/ufs_tree.h"

#define PART_BYTES     (16ull << 20)
#define PART_BYTES_MIN (5ull << 20) /* S3's limits for the size of a part */
#define PART_BYTES_MAX (5ull << 30)

static const struct {
    const char *name;
    const struct ufs_ops *ops;
} schemes[] = {
#define UFS_SCHEME(name, store) {#name, &ufs_##store##_ops},
#include "ufs/ufs_schemes.def"
#undef UFS_SCHEME
};

static struct ufs *ufs_free(struct ufs *u)
{
    if (!u)
        return NULL;
    for (unsigned i = 0; i < u->param_count; i++) {
        explicit_bzero(u->params[i].value, strlen(u->params[i].value)); /* a parameter may be a secret */
        free(u->params[i].value);
    }
    free(u->uri);
    free(u->prefix);
    free(u->root);
    ufs_tree_forget(u);
    free(u);
    return NULL;
}
DEFINE_CLEANUP(struct ufs *, ufs_free)

static int take_value(const struct ufs_param *p, char **ret, char *message, size_t size)
{
    struct buf clear cleanup(auth_buf_wipe) = {};
    const struct text issuer = auth_encrypted_issuer(text_of(p->value));
    int r = issuer.n ? auth_ring_decrypt(auth_process_ring(), text_of(p->name), text_of(p->value), &clear) : 0;
    if (r < 0) {
        snprintf(message, size,
                 "parameter '%s' is sealed with the cluster key CV" TEXT_FMT
                 "..., which cluster.key of this host lacks: add that "
                 "key, or give the parameter again (cv mount update)",
                 p->name, TEXT_ARG(issuer));
        return r;
    }
    *ret = issuer.n ? strndup((const char *)clear.p, clear.n) : strdup(p->value);
    return *ret ? 0 : -ENOMEM;
}

static int take_params(struct ufs *u, const struct ufs_param *params, unsigned n, char *message, size_t size)
{
    for (unsigned i = 0; i < n; i++) {
        const char *usual, *known = ufs_param_row(u->ops->scheme, params[i].name, &usual);
        if (!known || u->param_count == UFS_PARAMS_MAX) {
            snprintf(message, size, "%s:// has no parameter '%s'", u->scheme, params[i].name);
            return -EINVAL;
        }
        for (unsigned k = 0; k < u->param_count; k++) {
            if (u->params[k].name != known)
                continue;
            snprintf(message, size, "parameter '%s' is given twice", known);
            return -EINVAL;
        }
        u->params[u->param_count].name = known;
        int r = take_value(&params[i], &u->params[u->param_count].value, message, size);
        if (r < 0)
            return r;
        u->param_count++;
    }
    return 0;
}

/* Returns the key prefix for a URI's path: "/a/b" becomes "a/b/". The file driver keeps the absolute path itself. */
static char *prefix_of(const char *path)
{
    while (*path == '/')
        path++;
    size_t n = strlen(path);
    while (n && path[n - 1] == '/')
        n--;
    char *prefix = malloc(n + 2);
    if (prefix) {
        memcpy(prefix, path, n);
        strcpy(prefix + n, n ? "/" : "");
    }
    return prefix;
}

static int take_part_size(struct ufs *u, char *message, size_t size)
{
    const char *given = u->ops->write ? ufs_param(u, "part_size") : "";
    u->part_bytes = PART_BYTES;
    if (!*given ||
        (parse_size(given, &u->part_bytes) == 0 && u->part_bytes >= PART_BYTES_MIN && u->part_bytes <= PART_BYTES_MAX))
        return 0;
    snprintf(message, size, "part_size '%s': expected 5MiB to 5GiB", given);
    return -EINVAL;
}

int ufs_open(struct loop *loop, const char *uri, const struct ufs_param *params, unsigned n, struct ufs **ret,
             char *message, size_t message_size)
{
    snprintf(message, message_size, "out of memory");
    const char *colon = strstr(uri, "://");
    if (!colon) {
        snprintf(message, message_size, "'%s' is no URI: expected e.g. s3://bucket/prefix or file:///directory", uri);
        return -EINVAL;
    }
    struct ufs *u cleanup(ufs_free_p) = calloc(1, sizeof(*u));
    if (!u)
        return -ENOMEM;
    for (size_t i = 0; i < array_size(schemes); i++)
        if (strlen(schemes[i].name) == (size_t)(colon - uri) &&
            strncasecmp(uri, schemes[i].name, (size_t)(colon - uri)) == 0) {
            u->scheme = schemes[i].name;
            u->ops = schemes[i].ops;
        }
    if (!u->ops) {
        snprintf(message, message_size, "unknown scheme '%.*s://': see cv help mount", (int)(colon - uri), uri);
        return -EPROTONOSUPPORT;
    }
    u->loop = loop;
    list_init(&u->running);
    int r = take_params(u, params, n, message, message_size);
    if (r == 0)
        r = take_part_size(u, message, message_size);
    if (r < 0)
        return r;
    const char *authority = colon + 3, *path = strchrnul(authority, '/');
    u->uri = strdup(uri);
    u->prefix = prefix_of(path);
    if (!u->uri || !u->prefix)
        return -ENOMEM;
    if (asprintf(&u->root, "%.*s/%s", (int)(path - authority), authority, u->prefix) < 0) {
        u->root = NULL;
        return -ENOMEM;
    }
    r = u->ops->open(u, (struct text){authority, (uint32_t)(path - authority)}, message, message_size);
    if (r < 0)
        return r;
    if (u->abilities & UFS_HAS_TREE) /* ufs_tree.h sorts the listings of such a store */
        u->abilities |= UFS_LISTS_SORTED;
    snprintf(message, message_size, "%s", "");
    *ret = take(u);
    return 0;
}

static void add_counters(struct ufs_counters *to, const struct ufs_counters *c)
{
    for (int i = 0; i < UFS_VERBS; i++)
        to->requests[i] += c->requests[i];
    to->retries += c->retries;
    to->failures += c->failures;
    to->bytes_in += c->bytes_in;
    to->bytes_out += c->bytes_out;
}

static void close_now(struct loop_job *job)
{
    struct ufs *u = container_of(job, struct ufs, close_job), *next = u->next;
    void (*closed)(void *) = u->closed;
    void *arg = u->closed_arg;
    u->ops->close(u);
    if (next) {
        add_counters(&next->counters, &u->counters);
        next->previous = NULL;
        ufs_idle(next);
    }
    ufs_free(u);
    if (closed)
        closed(arg);
}

static void stop(struct ufs *u)
{
    if (u->keyring)
        u->keyring_stop(u->keyring);
    list_for_each_safe (e, &u->running)
        ufs_cancel(list_entry(e, struct ufs_op, link));
}

static void begin_close(struct ufs *u, void (*closed)(void *arg), void *arg)
{
    assert_on_loop(u->loop);
    assert(!u->closing);
    u->closing = true;
    u->closed = closed;
    u->closed_arg = arg;
    u->close_job.run = close_now;
}

static void close_if_quiet(struct ufs *u)
{
    if (list_empty(&u->running) && u->busy == 0)
        loop_post(u->loop, &u->close_job);
}

void ufs_close(struct ufs *u, void (*closed)(void *arg), void *arg)
{
    begin_close(u, closed, arg);
    for (struct ufs *p = u; p; p = p->previous)
        stop(p);
    close_if_quiet(u);
}

/* `next` cannot be freed before u, because u's operations move there. */
void ufs_replace(struct ufs *u, struct ufs *next, void (*closed)(void *arg), void *arg)
{
    assert(u->loop == next->loop && u->ops == next->ops && !next->previous);
    u->next = next;
    next->previous = u;
    ufs_busy(next);
    add_counters(&next->counters, &u->counters);
    u->counters = (struct ufs_counters){};
    if (u->keyring)
        u->keyring_news(u->keyring);
    begin_close(u, closed, arg);
    close_if_quiet(u);
}

void ufs_set_doubted(struct ufs *u, void (*doubted)(void *arg), void *arg)
{
    u->doubted = doubted;
    u->doubted_arg = arg;
}

void ufs_no_news(struct ufs *u)
{
    if (u->keyring)
        u->keyring_news(u->keyring);
}
