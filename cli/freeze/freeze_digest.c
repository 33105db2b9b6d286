/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the digest that identifies a frozen data set. It is the SHA-256 of all entries, depth first and in the
 * bytewise order of names. An entry has these fields, and a zero byte ends each field:
 *
 *      d PATH          f PATH SIZE ETAG          l PATH TARGET
 *
 * PATH begins below the attachment. Users store digests, so this form stays.
 */
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <sys/stat.h>

#include "cli/freeze/freeze.h"
#include "cli/progress/interrupt.h"
#include "client/rpc/client_thread.h"
#include "client/tree/client_listing.h"
#include "wire/meta_flags.h"

struct walk {
    struct freeze_set *set;
    struct freeze_digest *digest; /* digest->where holds the current entry's path */
    EVP_MD_CTX *sum;
};

static int add_field(struct walk *w, const char *field)
{
    return EVP_DigestUpdate(w->sum, field, strlen(field) + 1) ? 0 : -EIO;
}

static int add_name(struct walk *w, const char *kind)
{
    return add_field(w, kind) ?: add_field(w, w->digest->where + strlen(w->set->path) + 1);
}

/* Adds a file to the digest. A file with content must have an ETag. Without one, a worker could not detect that the
 * object was replaced by another of the same size. */
static int add_file(struct walk *w, uint64_t size, const char *etag)
{
    char digits[24];
    if (size && !*etag)
        return -ENODATA;
    snprintf(digits, sizeof(digits), "%" PRIu64, size);
    w->digest->files++;
    w->digest->bytes += size;
    return add_name(w, "f") ?: add_field(w, digits) ?: add_field(w, etag);
}

static int add_link(struct walk *w)
{
    char *target cleanup(freep) = malloc(PATH_MAX);
    const int r = target ? curvine_readlink(w->set->cv, w->digest->where, target, PATH_MAX) : -ENOMEM;
    return r < 0 ? r : add_name(w, "l") ?: add_field(w, target);
}

static int add_directory(struct walk *w, const struct curvine_attr *dir)
{
    char *path = w->digest->where;
    const size_t n = strlen(path), space = sizeof(w->digest->where) - n;
    struct client_listing l cleanup(client_listing_fini) = {
        .cv = w->set->cv, .inode = dir->inode, .flags = CURVINE_LIST_TAGS};
    int r = dir->flags & ATTR_INCOMPLETE ? -EAGAIN : 0;
    while (r == 0 && (r = client_listing_next(&l)) > 0) {
        if ((size_t)snprintf(path + n, space, "/%s", l.name) >= space)
            return -ENAMETOOLONG;
        w->digest->without_version += (l.attr->flags & ATTR_LACKS_VERSION) != 0;
        r = interrupted()           ? -ECANCELED
            : S_ISDIR(l.attr->mode) ? add_name(w, "d") ?: add_directory(w, l.attr)
            : S_ISLNK(l.attr->mode) ? add_link(w)
                                    : add_file(w, l.attr->size, l.tag);
    }
    return r;
}

int freeze_digest(struct freeze_set *s, struct freeze_digest *ret)
{
    struct walk w = {s, ret, EVP_MD_CTX_new()};
    struct curvine_attr top;
    *ret = (struct freeze_digest){};
    memcpy(ret->where, s->path, sizeof(ret->where));
    client_thread.head_flags = OP_KNOWN;
    int r = w.sum && EVP_DigestInit_ex(w.sum, EVP_sha256(), NULL) ? curvine_stat(s->cv, s->path, 0, &top) : -ENOMEM;
    r = r ?: add_directory(&w, &top);
    if (r == 0 && !EVP_DigestFinal_ex(w.sum, ret->sum, NULL))
        r = -EIO;
    client_thread.head_flags = 0;
    EVP_MD_CTX_free(w.sum);
    return r;
}

const char *freeze_digest_format(const void *sum, char out[FREEZE_DIGEST_SIZE])
{
    for (size_t i = 0; i < FREEZE_DIGEST_BYTES; i++)
        snprintf(out + 2 * i, 3, "%02x", ((const uint8_t *)sum)[i]);
    return out;
}
