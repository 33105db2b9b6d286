/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares a cached file of a model hub with the SHA-256 that the hub lists for it. Workers fetch different ranges of a
 * file, so none of them can. The hub lists a SHA-256 for large files, as their ETag.
 */
#include <fcntl.h>
#include <openssl/evp.h>
#include <strings.h>

#include "base/bytes.h"
#include "base/error.h"
#include "client/rpc/client_query.h"
#include "job/job_pass.h"

#define SHA256_BYTES 32u
#define READ_BYTES   (4u << 20)

int job_digest_find_hubs(struct job_pass *p)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_attachment_list request = {.head = client_thread_head()};
    struct msg_attachment_list_response list;
    int r = client_query(p->cv, MSG_attachment_list, msg_attachment_list_desc(), &request, 0, &body);
    if (r < 0 || (r = msg_attachment_list_response_decode(body.p, body.n, &list)) < 0)
        return r;
    rec_for_each (attachment, a, &list.attachments)
        if (r == 0 && a.uri.n > 3 && strncasecmp(a.uri.p, "hf:", 3) == 0)
            r = buf_append(&p->hubs, &a.attachment, sizeof(a.attachment));
    return r;
}

bool job_digest_is_hub(const struct job_pass *p, uint32_t attachment)
{
    for (size_t i = 0; i < p->hubs.n / sizeof(attachment); i++)
        if (((const uint32_t *)(const void *)p->hubs.p)[i] == attachment)
            return true;
    return false;
}

/* Returns 1 if the hub lists a SHA-256 for the file. */
static int query_listed(struct job_pass *p, uint64_t inode, uint8_t ret[SHA256_BYTES])
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_object_response a;
    char hex[2 * SHA256_BYTES + 1] = "";
    int r =
        client_query(p->cv, MSG_object, msg_object_desc(), &(struct msg_object){client_thread_head(), inode}, 0, &body);
    if (r < 0 || (r = msg_object_response_decode(body.p, body.n, &a)) < 0 || a.etag.n != 2 * SHA256_BYTES)
        return min(r, 0);
    memcpy(hex, a.etag.p, a.etag.n);
    return OPENSSL_hexstr2buf_ex(ret, SHA256_BYTES, NULL, hex, '\0');
}

static int hash_file(struct curvine_file *file, EVP_MD_CTX *hash, uint8_t ret[SHA256_BYTES])
{
    uint8_t *buffer cleanup(freep) = malloc(READ_BYTES);
    if (!buffer || !hash || !EVP_DigestInit_ex(hash, EVP_sha256(), NULL))
        return -ENOMEM;
    int64_t n;
    for (uint64_t at = 0; (n = curvine_pread(file, buffer, READ_BYTES, at)) > 0; at += (uint64_t)n)
        if (*client_thread.give_up || !EVP_DigestUpdate(hash, buffer, (size_t)n))
            return -ECANCELED;
    return n < 0 ? (int)n : EVP_DigestFinal_ex(hash, ret, NULL) ? 0 : -ENOMEM;
}

static int hash_cached(struct job_pass *p, const struct job_item *item, uint8_t ret[SHA256_BYTES])
{
    struct curvine_file *file;
    int r = curvine_file_open(p->cv, item->listed, O_RDONLY, 0, &file);
    if (r < 0)
        return r;
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    r = hash_file(file, hash, ret);
    EVP_MD_CTX_free(hash);
    (void)curvine_file_close(file);
    return r;
}

static void add_kept(uint64_t worker, const void *response, void *arg)
{
    const struct msg_free_response *a = response;
    *(bool *)arg |= a->busy || a->pinned_bytes;
}

static void ignore(uint64_t worker, const void *response, void *arg)
{
}

/* Unpins and drops the file's blocks on all workers. Returns whether none is left. */
static bool drop(struct job_pass *p, uint64_t inode)
{
    uint8_t packed[sizeof(inode)];
    put_le64(packed, inode);
    const struct text inodes = {(char *)packed, sizeof(packed)};
    struct job_call unpin cleanup(job_call_fini) = {MSG_unpin, &(struct msg_unpin){inodes},
                                                    &(struct msg_unpin_response){}};
    struct job_call free cleanup(job_call_fini) = {MSG_free, &(struct msg_free){inodes}, &(struct msg_free_response){}};
    bool kept = false;
    (void)job_workers_call_all(p, &unpin, ignore, NULL);
    return job_workers_call_all(p, &free, add_kept, &kept) == 0 && !kept;
}

int job_digest_check(struct job_pass *p, struct job_item *item)
{
    uint8_t listed[SHA256_BYTES], cached[SHA256_BYTES];
    int r = query_listed(p, item->inode, listed);
    if (r == 0)
        return 0;
    if (r < 0 || (r = hash_cached(p, item, cached)) < 0)
        return job_run_note(p->run, item, r, "compare its SHA-256: %s", cv_error_text(r));
    if (memcmp(listed, cached, sizeof(listed)) == 0)
        return 0;
    return job_run_note(p->run, item, -CV_BAD_CHECKSUM, "the hub has sent other bytes than its SHA-256 says; %s",
                        drop(p, item->inode) ? "they are dropped: cv load fetches them again"
                                             : "drop them with cv unpin and cv free, when no program reads the file");
}
