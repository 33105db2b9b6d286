/* SPDX-License-Identifier: Apache-2.0 */
/* Copies, compares or deletes one file of a copy job. */
#include "worker/job/copy_task.h"

#include <assert.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/hash.h"
#include "base/syntax/xattr_list.h"
#include "client/tree/replacement.h"
#include "job/job_why.h"
#include "ufs/ufs_text.h"
#include "ufs/ufs_upload.h"
#include "worker/job/copy_reader.h"

#define MD5_BYTES      16
#define MD5_HEX        (2 * MD5_BYTES)
#define FILE_MODE      0644
#define DIRECTORY_MODE 0755

static int fail(struct copy_task *t, int r, const char *why)
{
    snprintf(t->why, sizeof(t->why), "%s", why);
    return r;
}

uint64_t copy_task_memory(const struct copy_task *t)
{
    return 2 * min(t->from.identity.size, (uint64_t)COPY_PIECES * COPY_PIECE_BYTES);
}

/* ---- checksums -------------------------------------------------------------------------------------------------- */

/* Start an MD5 of the source. Returns NULL where the source's etag cannot be its MD5. The other md5_*() then do
 * nothing. */
static EVP_MD_CTX *md5_new(const struct copy_task *t)
{
    const char *etag = t->from.identity.etag;
    EVP_MD_CTX *md5 = job_etag_is_checksum(etag) && !etag[MD5_HEX] ? EVP_MD_CTX_new() : NULL;
    if (md5 && !EVP_DigestInit_ex(md5, ufs_md5(), NULL))
        EVP_MD_CTX_free(take(md5));
    return md5;
}

static void md5_free_p(EVP_MD_CTX **md5)
{
    EVP_MD_CTX_free(*md5);
}

static void md5_add(EVP_MD_CTX *md5, const void *p, int n)
{
    if (md5 && n > 0)
        EVP_DigestUpdate(md5, p, (size_t)n);
}

static void md5_end(EVP_MD_CTX *md5, char hex[MD5_HEX + 1])
{
    unsigned char sum[MD5_BYTES];
    EVP_DigestFinal_ex(md5, sum, NULL);
    for (size_t i = 0; i < sizeof(sum); i++)
        sprintf(hex + 2 * i, "%02x", sum[i]);
}

/* Check the bytes that we read against the source's etag. The etag of an encrypted object only looks like an MD5, so
 * after a mismatch a second read decides. */
static int md5_check(struct copy_task *t, EVP_MD_CTX *md5)
{
    struct copy_reader again cleanup(copy_reader_close) = {};
    char first[MD5_HEX + 1], second[MD5_HEX + 1];
    if (!md5)
        return 0;
    md5_end(md5, first);
    if (strcasecmp(first, t->from.identity.etag) == 0)
        return 0;
    EVP_DigestInit_ex(md5, ufs_md5(), NULL);
    int r = copy_reader_open(&again, t, &t->ends->from, &t->from);
    for (const void *p; r >= 0 && (r = copy_reader_next(&again, &p)) > 0;)
        md5_add(md5, p, r);
    md5_end(md5, second);
    return r < 0 || strcmp(first, second) == 0
               ? r
               : fail(t, -CV_BAD_CHECKSUM, "the source gave other bytes than its checksum says");
}

/* Read source and destination, and compare their bytes. Errors: -CV_COPY_DIFFERS. */
static int compare(struct copy_task *t)
{
    struct copy_reader from cleanup(copy_reader_close) = {}, to cleanup(copy_reader_close) = {};
    struct job_entry copy;
    int r = job_end_stat(&t->ends->to, t->name, &copy, t->why);
    if (r == -ENOENT || (r == 0 && (copy.type != UFS_FILE || copy.identity.size != t->from.identity.size)))
        return fail(t, -CV_COPY_DIFFERS, "its copy is gone or has another size");
    if (r == 0 && copy.unfinished)
        return fail(t, -CV_COPY_DIFFERS, "its copy has not got its ACL yet");
    r = r ? r : copy_reader_open(&from, t, &t->ends->from, &t->from);
    r = r ? r : copy_reader_open(&to, t, &t->ends->to, &copy);
    for (const void *a, *b; r >= 0 && (r = copy_reader_next(&from, &a)) > 0 && (r = copy_reader_next(&to, &b)) > 0;) {
        if (memcmp(a, b, (size_t)r) != 0)
            return fail(t, -CV_COPY_DIFFERS, "its copy has other content");
        t->bytes += t->action == JOB_ACTION_COMPARE ? (uint64_t)r : 0;
    }
    return r;
}

/* ---- into a store ----------------------------------------------------------------------------------------------- */

struct sending {
    struct ufs_upload upload;
    struct loop_job job;
    struct job_watch watch;
    struct copy_task *task;
    sem_t ended;
};

static void sending_report(struct ufs_upload *up)
{
    struct copy_task *t = container_of(up, struct sending, upload)->task;
    t->bytes = up->sent_bytes + up->copied_bytes + up->resumed_bytes;
    t->moved_bytes = up->sent_bytes;
    t->server_bytes = up->copied_bytes;
    pthread_mutex_lock(t->mutex);
    snprintf(t->upload, sizeof(t->upload), "%s", up->upload_id);
    pthread_mutex_unlock(t->mutex);
}

static void sending_done(struct ufs_upload *up)
{
    if (up->result == 0)
        up->upload_id[0] = '\0';
    sending_report(up);
    sem_post(&container_of(up, struct sending, upload)->ended);
}

static void sending_start(struct loop_job *job)
{
    struct sending *s = container_of(job, struct sending, job);
    ufs_upload_start(s->task->ends->to.ufs, &s->upload, sending_done);
}

static int sending_cancel(void *upload)
{
    ufs_upload_cancel(upload);
    return 0;
}

static bool is_between_buckets(const struct copy_task *t)
{
    return t->ends->to_bucket && t->ends->from.ufs && ufs_abilities(t->ends->from.ufs) & UFS_CAN_DESCRIBE;
}

/* The source's metadata besides mode, owners and time. The destination keeps it, or reports that it cannot. */
struct extras {
    struct buf description, list;
    struct buf xattrs; /* an array of struct ufs_xattr, which borrow from `list` */
};

static void extras_fini(struct extras *x)
{
    buf_fini(&x->description);
    buf_fini(&x->list);
    buf_fini(&x->xattrs);
}

static int extras_fetch(struct copy_task *t, struct extras *x)
{
    const struct job_end *from = &t->ends->from;
    const struct ufs_write describe = {UFS_WRITE_DESCRIBE, text_of(t->name), .attributes.foreign = true,
                                       .ret_description = &x->description};
    const unsigned can = ufs_abilities(from->ufs);
    int r = can & UFS_CAN_DESCRIBE ? job_end_write(from, &describe, t->why) : 0;
    if (r == 0 &&
        (can & UFS_CAN_RENAME || (!t->ends->to_bucket && strstr(ufs_string(&x->description), "-meta-xattr:"))))
        r = job_end_xattrs(from, t->name, &x->list, t->why);
    if (r > 0)
        ufs_print(&x->description, "x-amz-acl: posix\n");
    struct ufs_xattr xattr;
    for (struct text rest = ufs_text(&x->list); r >= 0 && xattr_list_next(&rest, &xattr.name, &xattr.value);)
        r = buf_append(&x->xattrs, &xattr, sizeof(xattr));
    return min(r, 0);
}

/* Write the destination object. source NULL: the store copies by itself. */
static int upload(struct copy_task *t, struct ufs_source *source)
{
    assert(t->ends->to.ufs && !(t->flags & JOB_DRY_RUN) && (source || t->ends->server_side));
    const struct job_entry *e = &t->from;
    const bool owners = t->flags & JOB_PRESERVE;
    struct extras extras cleanup(extras_fini) = {};
    int r = t->ends->from.ufs && (source || !is_between_buckets(t)) ? extras_fetch(t, &extras) : 0;
    if (r < 0)
        return r;
    struct sending s = {
        .upload = {.key = text_of(t->name),
                   .size = e->identity.size,
                   .tag = t->tag,
                   .attributes = {.mode = e->mode ? S_IFREG | (e->mode & (owners ? ALLPERMS : ACCESSPERMS)) : 0,
                                  .uid = owners ? e->uid : client_thread.caller->uid,
                                  .gid = owners ? e->gid : client_thread.caller->gid,
                                  .mtime_ns = store_time_of((int64_t)e->mtime_ns),
                                  .unchanged = is_between_buckets(t) ? UFS_ALL_ATTRIBUTES : 0,
                                  .xattrs = (const void *)extras.xattrs.p,
                                  .xattr_count = (unsigned)(extras.xattrs.n / sizeof(struct ufs_xattr)),
                                  .description = ufs_text(&extras.description),
                                  .foreign = true},
                   .source = source,
                   .begun = sending_report,
                   .progress = sending_report},
        .job.run = sending_start,
        .task = t,
    };
    s.upload.watch = job_watch_init(&s.watch, &t->ends->to);
    if (!source)
        s.upload.base = (struct ufs_from){t->ends->from.ufs, s.upload.key, &e->identity};
    memcpy(s.upload.upload_id, t->upload, sizeof(t->upload));
    sem_init(&s.ended, 0, 0);
    loop_post(t->ends->loop, &s.job);
    client_thread_wait(t->ends->loop, &s.ended, sending_cancel, &s.upload);
    sem_destroy(&s.ended);
    if (s.upload.result == 0)
        memcpy(t->dropped, s.upload.message, sizeof(t->dropped));
    return s.upload.result < 0 ? fail(t, s.upload.result, s.upload.message) : 0;
}

static int to_store(struct copy_task *t)
{
    struct copy_reader reader cleanup(copy_reader_close) = {};
    struct ufs_memory_source memory;
    const void *p = "";
    if (t->ends->server_side)
        return upload(t, NULL);
    int r = copy_reader_open(&reader, t, &t->ends->from, &t->from);
    if (r < 0 || t->from.identity.size > COPY_PIECE_BYTES)
        return r < 0 ? r : upload(t, &reader.source);
    EVP_MD_CTX *md5 cleanup(md5_free_p) = md5_new(t);
    r = copy_reader_next(&reader, &p);
    md5_add(md5, p, r);
    r = r < 0 ? r : md5_check(t, md5);
    return r < 0 ? r : upload(t, ufs_memory_source_init(&memory, p));
}

/* ---- into the namespace ----------------------------------------------------------------------------------------- */

static uint32_t mode_for(const struct copy_task *t, const char *target)
{
    const uint32_t mode = t->from.mode ? t->from.mode & ACCESSPERMS : FILE_MODE;
    struct curvine_attr old;
    if ((t->flags & JOB_PRESERVE && t->from.mode) || curvine_stat(t->ends->to.cv, target, 0, &old) < 0)
        return mode;
    return replacement_mode_of(mode, &old, client_thread.caller->gid);
}

static int create(struct copy_task *t, char *path, uint32_t mode, struct curvine_file **ret)
{
    struct curvine *cv = t->ends->to.cv;
    const int flags = O_WRONLY | O_CREAT | O_EXCL;
    char *slash = strrchr(path, '/');
    int r = curvine_file_open(cv, path, flags, mode, ret);
    if (r != -ENOENT && r != -EEXIST)
        return r;
    if (r == -EEXIST) { /* a lost worker has left the temporary file */
        r = curvine_unlink(cv, path);
    } else {
        *slash = '\0';
        r = curvine_mkdirs(cv, path, DIRECTORY_MODE);
        *slash = '/';
    }
    return r ? r : curvine_file_open(cv, path, flags, mode, ret);
}

static int write_content(struct copy_task *t, struct curvine_file *file)
{
    struct copy_reader reader cleanup(copy_reader_close) = {};
    EVP_MD_CTX *md5 cleanup(md5_free_p) = md5_new(t);
    int r = copy_reader_open(&reader, t, &t->ends->from, &t->from);
    for (const void *p; r >= 0 && (r = copy_reader_next(&reader, &p)) > 0;) {
        md5_add(md5, p, r);
        const int64_t written = curvine_pwrite(file, p, (size_t)r, t->bytes);
        if (written != r)
            return written < 0 ? (int)written : -EIO;
        t->moved_bytes = t->bytes += (uint64_t)r;
    }
    assert(r != 0 || t->bytes == t->from.identity.size);
    r = r ? r : md5_check(t, md5);
    return r ? r : curvine_fsync(file);
}

/* Set the copy's attributes by inode, so that this fails if a later attempt of the task has replaced our temporary
 * file. */
static int set_attributes(struct copy_task *t, uint64_t inode)
{
    const struct job_entry *e = &t->from;
    const bool owners = t->flags & JOB_PRESERVE && e->mode && client_thread.caller->uid == 0;
    struct curvine_request q = {
        .op = CURVINE_SETATTR,
        .inode = inode,
        .valid = CURVINE_SET_MTIME | (owners ? CURVINE_SET_UID | CURVINE_SET_GID | CURVINE_SET_MODE : 0),
        .mtime_ns = e->mtime_ns,
        .mode = e->mode,
        .uid = e->uid,
        .gid = e->gid,
    };
    int r = curvine_run(t->ends->to.cv, &q);
    return r == -ENOENT || (r == 0 && !q.attr.nlink) ? -ESTALE : r;
}

static int to_namespace(struct copy_task *t)
{
    assert(!t->ends->to.ufs && !(t->flags & JOB_DRY_RUN));
    struct curvine *cv = t->ends->to.cv;
    char path[JOB_PATH_SIZE], temporary[JOB_PATH_SIZE + 32];
    struct curvine_file *file = NULL;
    int r = job_end_path(&t->ends->to, t->name, path);
    if (r < 0)
        return r;
    const char *name = strrchr(path, '/') + 1;
    snprintf(temporary, sizeof(temporary), "%.*s" JOB_TEMPORARY "%016llx", (int)(name - path), path,
             (unsigned long long)hash_bytes(0, name, strlen(name)));
    r = create(t, temporary, mode_for(t, path), &file);
    uint64_t inode = r == 0 ? curvine_file_inode(file) : 0, there;
    r = r ? r : write_content(t, file);
    r = r ? r : copy_file_close(t, take(file));
    r = r ? r : set_attributes(t, inode);
    r = r ? r : curvine_rename(cv, temporary, path, 0);
    if (r == 0)
        return 0;
    client_thread.give_up = t->out_of_time;
    if (curvine_resolve(cv, temporary, 0, &there, NULL) == 0 && (!inode || there == inode))
        (void)curvine_unlink(cv, temporary);
    (void)copy_file_close(t, file); /* close only now, or the partial file would be uploaded to the bucket */
    if (!t->why[0])
        job_why(t->why, r, "copy to :%.300s", path);
    return r;
}

/* ---- the task --------------------------------------------------------------------------------------------------- */

static int remove_copy(struct copy_task *t)
{
    const struct job_end *to = &t->ends->to;
    char path[JOB_PATH_SIZE];
    if (to->ufs)
        return job_end_write(to, &(struct ufs_write){.kind = UFS_WRITE_DELETE, .key = text_of(t->name)}, t->why);
    int r = job_end_path(to, t->name, path);
    r = r ? r : curvine_unlink(to->cv, path);
    return r == -ENOENT ? 0 : r;
}

/* Compare source and destination of a file that their listings could not show to be equal or different. Sets
 * t->unchanged. */
static int compare_closely(struct copy_task *t)
{
    struct job_entry copy;
    const bool by_content = t->flags & JOB_CHECKSUM;
    int r = by_content ? compare(t) : job_end_stat(&t->ends->to, t->name, &copy, t->why);
    /* In a bucket, the tag that our copy left proves that the object is unchanged. A file in a directory may keep the
     * tag although it was changed in place, so compare its mtime. */
    t->unchanged = r == 0 && (by_content || (t->ends->to_bucket ? copy.tag == t->tag && !copy.unfinished
                                                                : copy.mtime_ns == t->from.mtime_ns));
    if (r != -CV_COPY_DIFFERS && r != -ENOENT)
        return r;
    return fail(t, 0, "");
}

/* Read the source object's metadata. A listing of a bucket has no modes, owners or original times. */
static int fetch_attributes(struct copy_task *t)
{
    struct job_entry now;
    int r = job_end_stat(&t->ends->from, t->name, &now, t->why);
    if (r < 0)
        return r;
    t->from.mtime_ns = now.metadata.mtime_ns ? (uint64_t)store_time_ns(now.metadata.mtime_ns) : t->from.mtime_ns;
    t->from.mode = now.metadata.mode & ALLPERMS;
    t->from.uid = now.metadata.uid;
    t->from.gid = now.metadata.gid;
    return 0;
}

int copy_task_run(struct copy_task *t)
{
    if (t->ends->to.absent)
        return fail(t, -ENOENT, "a worker does not see the destination: all workers must share that directory");
    if (!t->ends->to_bucket && !job_path_is_plain(t->name))
        return fail(t, -EINVAL, "the key is no path: it has an empty part, '.' or '..'");
    if (t->action == JOB_ACTION_COMPARE)
        return compare(t);
    if (t->action == JOB_ACTION_DELETE)
        return remove_copy(t);
    int r = t->flags & JOB_PRESERVE && !t->from.mode && t->ends->from.ufs ? fetch_attributes(t) : 0;
    if (r == 0 && t->action == JOB_ACTION_UPDATE)
        r = compare_closely(t);
    if (r < 0 || t->unchanged || t->flags & JOB_DRY_RUN)
        return r;
    r = t->ends->to.ufs ? to_store(t) : to_namespace(t);
    if (r == 0 && t->flags & JOB_CHECKSUM)
        r = compare(t);
    if (r == 0)
        snprintf(t->why, sizeof(t->why), "%s", t->dropped);
    return r == -CV_COPY_DIFFERS ? fail(t, -CV_BAD_CHECKSUM, "its copy reads back with other content") : r;
}
