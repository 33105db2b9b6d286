/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, finds and removes the hidden directories of multipart uploads, and stores their parts (s3_staging.h). */
#include "gateway/s3/s3_staging.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "wire/objects.h"

#define GONE "gone-"
/* Marks a part that refers to another object, in place of a checksum's kind; INODE:VERSION:OFFSET follows. */
#define REFERS       "REFERS"
#define CREATE_TRIES 20 /* attempts to create an upload; other requests may remove the empty staging directory */
#define TIME_DIGITS  12u
#define DEPTH_DIGITS 3u

/* ---- ids ---- */

bool upload_id_is_valid(const char *id)
{
    return strlen(id) == UPLOAD_ID_SIZE && !id[strspn(id, "0123456789abcdef")];
}

uint64_t upload_began_ns(const char *id)
{
    char digits[TIME_DIGITS + 1] = "";
    return strtoull(memcpy(digits, id, TIME_DIGITS), NULL, 16) * NS_PER_MS;
}

static unsigned depth_of(const char *id)
{
    return (unsigned)strtoul(id + UPLOAD_ID_SIZE - DEPTH_DIGITS, NULL, 16);
}

/* Returns the directory `depth` levels below the bucket on the way to the key, or NULL if the key has fewer levels. */
static char *home_of(struct call *c, unsigned depth)
{
    const char *end = c->at.path + strlen(c->at.bucket_path);
    while (end && depth--)
        end = strchr(end + 1, '/');
    return end ? arena_copy(c->arena, (struct text){c->at.path, (uint32_t)(end - c->at.path)}) : NULL;
}

const char *upload_path(struct call *c, const struct upload *u, const char *name)
{
    return arena_printf(c->arena, "%s/%s", u->path, name);
}

const char *upload_data_path(struct call *c, const struct upload *u, uint64_t part_length)
{
    return arena_printf(c->arena, "%s/data-%llu", u->path, (unsigned long long)part_length);
}

static const char *temporary_beside(struct arena *a, const char *path, const char *id)
{
    return arena_printf(a, "%.*s/" FILES_TEMPORARY "%s", (int)(strrchr(path, '/') - path), path, id);
}

const char *upload_temporary_path(struct call *c, const struct upload *u)
{
    return temporary_beside(c->arena, c->at.path, u->id);
}

/* ---- removing ---- */

/* Removes the temporary file beside the object's key. CompleteMultipartUpload renames the data there and then to the
 * key, so it leaves that file if it fails or dies in between. */
static int remove_temporary(struct account *a, const char *staging, const char *id, const struct curvine_attr *upload)
{
    struct arena arena cleanup(arena_release) = {};
    struct record record;
    int r = upload->flags & CURVINE_BUCKET_FIRST ? record_get(a, upload, &arena, &record) : -ENOENT;
    char *key = r < 0 ? NULL : arena_decode(&arena, text_of(fields_get(&record.fields, FIELD_KEY)), false);
    for (unsigned depth = depth_of(id); depth--;)
        strsep(&key, "/");
    if (!key || files_path_fault(text_of(key)))
        return files_is_missing(r) ? 0 : r;
    const char *home = arena_copy(&arena, (struct text){staging, (uint32_t)(strrchr(staging, '/') - staging)});
    const char *path = temporary_beside(&arena, arena_printf(&arena, "%s/%s", home, key), id);
    r = files_stat(a->cv, path, &(struct curvine_attr){});
    if (r == 0 && (r = files_do(a->cv, .op = CURVINE_UNLINK, .path = path, .path_flags = CURVINE_NO_TRASH)) == 0)
        object_prune(a, home, path);
    return files_is_missing(r) ? 0 : r;
}

/* Removes the files of an ended upload. After an error, the directory stays for the next cleanup. The temporary file is
 * removed last, when no file can be renamed to it any more. */
static void remove_gone(struct account *a, const char *staging, const char *id)
{
    struct arena arena cleanup(arena_release) = {};
    const char *path = arena_printf(&arena, "%s/" GONE "%s", staging, id);
    struct curvine_attr attr;
    int r = files_stat(a->cv, path, &attr);
    if (r < 0)
        return;
    struct client_listing d cleanup(client_listing_fini) = {.cv = a->cv, .inode = attr.inode};
    while ((r == 0 || r == -ENOENT) && client_listing_next(&d) > 0)
        r = files_do(a->cv, .op = CURVINE_UNLINK, .inode = d.inode, .name = d.entry->name);
    if (remove_temporary(a, staging, id, &attr) == 0 && files_do(a->cv, .op = CURVINE_RMDIR, .path = path) == 0)
        (void)files_do(a->cv, .op = CURVINE_RMDIR, .path = staging);
}

static int make_gone(struct curvine *cv, const char *staging, const char *id)
{
    struct arena arena cleanup(arena_release) = {};
    return files_do(cv, .op = CURVINE_RENAME, .path = arena_printf(&arena, "%s/%s", staging, id),
                    .path2 = arena_printf(&arena, "%s/" GONE "%s", staging, id));
}

struct removal {
    struct helper_job job;
    struct account *account;
    char id[UPLOAD_ID_SIZE + 1], staging[];
};

static void run_removal(struct helper_job *job)
{
    struct removal *m = container_of(job, struct removal, job);
    remove_gone(m->account, m->staging, m->id);
    account_unref(m->account);
    free(m);
}

int upload_end(struct call *c, const struct upload *u, bool now)
{
    int r = make_gone(c->cv, u->staging, u->id);
    if (r < 0 || (r = files_sync(c->cv, 0)) < 0)
        return r;
    struct removal *m = must_have(malloc(sizeof(*m) + strlen(u->staging) + 1));
    m->account = account_ref(c->x->account);
    memcpy(m->id, u->id, sizeof(m->id));
    memcpy(m->staging, u->staging, strlen(u->staging) + 1);
    now ? run_removal(&m->job) : helpers_post(c->x->gateway->helpers, &m->job, run_removal);
    return 0;
}

void staging_tidy(struct account *a, const char *home, bool all)
{
    struct arena arena cleanup(arena_release) = {};
    const char *staging = arena_printf(&arena, "%s/" STAGING_NAME, home);
    struct curvine_attr attr;
    if (files_stat(a->cv, staging, &attr) < 0 || !(attr.flags & ATTR_STAGED))
        return;
    struct client_listing d cleanup(client_listing_fini) = {.cv = a->cv, .inode = attr.inode};
    while (client_listing_next(&d) > 0) {
        const bool gone = begins(d.name, GONE), expired = account_upload_is_old(a, d.attr->mtime_ns);
        const char *id = d.name + (gone ? strlen(GONE) : 0);
        if (!upload_id_is_valid(id) || !(all || gone || expired) || (!gone && make_gone(a->cv, staging, id) < 0))
            continue;
        counter_add_shared(&a->gateway->counts->expired_uploads, !gone && expired);
        remove_gone(a, staging, id);
    }
    if (all)
        (void)files_do(a->cv, .op = CURVINE_RMDIR, .path = staging);
}

/* ---- uploads ---- */

static int create_in(struct call *c, const char *home, const char *id, const struct record *record)
{
    const char *staging = arena_printf(c->arena, "%s/" STAGING_NAME, home),
               *path = arena_printf(c->arena, "%s/%s", staging, id);
    struct curvine_request make;
    int r = -ENOENT;
    for (int tries = 0; files_is_missing(r) && tries < CREATE_TRIES; tries++) {
        r = files_do(c->cv, .op = CURVINE_MKDIR, .path = staging, .mode = 01777);
        if (r < 0 && r != -EEXIST)
            return r;
        make = (struct curvine_request){.op = CURVINE_MKDIR, .path = path, .mode = 0700};
        r = files_run(c->cv, &make);
    }
    if (r < 0)
        return r;
    r = record_put(c->cv, make.attr.inode, record, 0);
    if (r == 0 && !(make.attr.flags & ATTR_STAGED))
        r = refuse(c, InvalidBucketState, "the gateway has not made :%s: remove it", staging);
    if (r < 0 && files_do(c->cv, .op = CURVINE_RMDIR, .path = path) == 0)
        (void)files_do(c->cv, .op = CURVINE_RMDIR, .path = staging);
    return r < 0 ? r : files_sync(c->cv, make.attr.inode);
}

int upload_create(struct call *c, struct record *record, struct upload *ret)
{
    struct curvine_file *probe cleanup(files_close_p) = NULL;
    const char *home;
    int r = files_open_unnamed(c->cv, c->at.path, 0600, 0, &probe); /* checks that the client may write there */
    if (r < 0)
        return r;
    fields_set(&record->fields, c->arena, FIELD_KEY, arena_encode(c->arena, c->at.key, true));
    for (unsigned depth = 0; (home = home_of(c, depth)); depth++) {
        const uint64_t random = random_u64();
        ret->id =
            arena_printf(c->arena, "%012llx%05llx%012llx%03x", (unsigned long long)(clock_wall_ns() / NS_PER_MS),
                         (unsigned long long)(clock_wall_ns() % NS_PER_MS), (unsigned long long)(random >> 16), depth);
        if (depth) /* s3_tidy() cleans only the staging directories of buckets */
            staging_tidy(c->x->account, home, false);
        r = create_in(c, home, ret->id, record);
        if (cv_error_errno(r) != EACCES && cv_error_errno(r) != EROFS && r != -EPERM)
            break;
    }
    return r;
}

static int no_upload(struct call *c)
{
    s3_fault_set(&c->fault, S3_NoSuchUpload,
                 "there is no such upload for this key: it may be completed, aborted or expired");
    return s3_fault_add(&c->fault, "UploadId", call_param(c, "uploadId"));
}

int upload_find(struct call *c, struct upload *ret)
{
    struct upload u = {.id = param_of(c->x, "uploadId")};
    const char *home = c->at.path && upload_id_is_valid(u.id) ? home_of(c, depth_of(u.id)) : NULL;
    if (!home)
        return no_upload(c);
    u.staging = arena_printf(c->arena, "%s/" STAGING_NAME, home);
    u.path = arena_printf(c->arena, "%s/%s", u.staging, u.id);
    int r = files_stat(c->cv, u.path, &u.attr);
    if (r < 0 || (r = record_get(c->x->account, &u.attr, c->arena, &u.record)) < 0)
        return files_is_missing(r) ? no_upload(c) : r;
    if (!equals(fields_get(&u.record.fields, FIELD_KEY), arena_encode(c->arena, c->at.key, true)))
        return no_upload(c);
    u.kind = checksum_named(fields_get(&u.record.fields, FIELD_ALGORITHM));
    u.type = fields_get(&u.record.fields, FIELD_TYPE);
    *ret = u;
    return 0;
}

/* ---- parts ---- */

struct writing_part {
    const char *own_path, *slot_path;
    /* The inode of the file that reserves the part's place in the shared data file; 0: the part gets a separate
     * file. */
    uint64_t slot;
};

/* Frees the place (slot) of a failed part in the shared data file. If the close fails, writes may still arrive, so the
 * slot stays taken. */
static void release_slot(struct call *c)
{
    const struct writing_part *w = c->state;
    if (curvine_file_close(take(c->payload.file)) == 0)
        (void)files_do(c->cv, .op = CURVINE_UNLINK, .path = w->slot_path);
}

/* Reserves the part's place (slot) in the shared data file, and opens that file (s3_staging.h). If the slot is taken or
 * the upload is being completed, it returns 0 and leaves w->slot at 0. */
static int take_slot(struct call *c, const struct upload *u, uint32_t number, struct writing_part *w)
{
    struct payload *p = &c->payload;
    struct curvine_request slot = {.op = CURVINE_MKNOD, .path = w->slot_path, .mode = S_IFREG | 0600};
    struct curvine_request data = {.op = CURVINE_CREATE,
                                   .path = upload_data_path(c, u, p->length),
                                   .flags = O_RDWR | O_CREAT | O_NOFOLLOW,
                                   .mode = 0666,
                                   .umask = c->x->gateway->umask};
    int r = files_run(c->cv, &slot);
    if (r < 0)
        return r == -EEXIST ? 0 : r;
    r = files_stat(c->cv, upload_path(c, u, "sealed"), &(struct curvine_attr){});
    if (r != -ENOENT || (r = files_run(c->cv, &data)) < 0) {
        release_slot(c);
        return r;
    }
    w->slot = slot.attr.inode;
    p->file = data.file;
    p->offset = (number - 1) * p->length;
    c->undo = release_slot;
    return 0;
}

/* Returns whether the part goes into the shared sparse file for parts of its length (s3_staging.h). If a full cache
 * uploads such a file, its holes take space in the bucket. So a last part of another length gets a separate file, and
 * so does every part once the upload has three lengths. An empty data file records that a length has occurred. */
static bool suits_data_file(struct call *c, const struct upload *u, uint32_t number)
{
    struct client_listing d cleanup(client_listing_fini) = {
        .cv = c->cv, .inode = u->attr.inode, .name = "data", .page_max = 4};
    unsigned others = 0;
    bool is_in_use = false, may_be_last = false;
    while (u->attr.flags & ATTR_PUBLISHES && others < 2 && client_listing_next(&d) > 0 && begins(d.name, "data-")) {
        const uint64_t length = strtoull(d.name + strlen("data-"), NULL, 10);
        others += length != c->payload.length;
        if (length == c->payload.length)
            is_in_use = d.attr->size;
        else
            may_be_last = d.attr->size && d.attr->size < number * length;
    }
    if (others != 1 || is_in_use || !may_be_last)
        return others < 2;
    (void)files_do(c->cv, .op = CURVINE_MKNOD, .path = upload_data_path(c, u, c->payload.length),
                   .mode = S_IFREG | 0666, .umask = c->x->gateway->umask);
    return false;
}

int part_begin(struct call *c, const struct upload *u, uint32_t number)
{
    struct writing_part *w = c->state = arena_take(c->arena, sizeof(*w));
    const uint64_t length = c->payload.length;
    w->own_path = arena_printf(c->arena, "%s/%05u.part", u->path, number);
    w->slot_path = arena_printf(c->arena, "%s/%05u.slot", u->path, number);
    const bool wants_slot = length >= PART_BYTES_MIN && length != LENGTH_UNKNOWN && suits_data_file(c, u, number);
    int r = wants_slot ? take_slot(c, u, number, w) : 0;
    if (r == 0 && !w->slot)
        r = files_open_unnamed(c->cv, w->own_path, 0600, 0, &c->payload.file);
    return files_is_missing(r) ? no_upload(c) : r;
}

static int end_in_slot(struct call *c, const struct writing_part *w, const struct record *record)
{
    c->undo = NULL; /* from here on, the part's place in the shared data file stays reserved even after a failure */
    int r = curvine_fsync(c->payload.file), closed = curvine_file_close(take(c->payload.file));
    if (r < 0 || (r = closed) < 0 || (r = record_put(c->cv, w->slot, record, 0)) < 0)
        return r;
    r = files_stat(c->cv, w->own_path, &(struct curvine_attr){});
    if (r == 0)
        r = files_do(c->cv, .op = CURVINE_UNLINK, .path = w->own_path);
    if (r == 0 || r == -ENOENT) /* checks that the upload still exists */
        r = files_stat(c->cv, w->slot_path, &(struct curvine_attr){});
    return r < 0 ? r : files_sync(c->cv, 0);
}

static int end_in_separate_file(struct call *c, const struct writing_part *w, const struct record *record)
{
    struct curvine_file *file cleanup(files_close_p) = take(c->payload.file);
    int r = curvine_fsync(file);
    if (r < 0 || (r = record_put(c->cv, curvine_file_inode(file), record, 0)) < 0)
        return r;
    return files_do(c->cv, .op = CURVINE_PUBLISH, .file = file, .path = w->own_path);
}

int part_end(struct call *c)
{
    const struct writing_part *w = c->state;
    const struct payload *p = &c->payload;
    const struct record record = {.tag = arena_printf(c->arena, "%s %llu %s %s", p->etag, (unsigned long long)p->taken,
                                                      p->kind ? checksum_infos[p->kind].name : "", p->checksum)};
    int r = w->slot ? end_in_slot(c, w, &record) : end_in_separate_file(c, w, &record);
    return files_is_missing(r) ? no_upload(c) : r;
}

int part_refer(struct call *c, const struct upload *u, const struct curvine_attr *source, uint64_t offset,
               uint64_t length)
{
    const struct writing_part w = {.own_path = arena_printf(c->arena, "%s/%05u.part", u->path, c->part_number)};
    const char *range = arena_printf(c->arena, "%llu " REFERS " %llu:%llu:%llu", (unsigned long long)length,
                                     (unsigned long long)source->inode, (unsigned long long)source->version,
                                     (unsigned long long)offset);
    struct checksum md5;
    checksum_init(&md5, CHECKSUM_MD5);
    checksum_add(&md5, range, strlen(range));
    const struct checksum_value value = checksum_end(&md5);
    const struct record record = {.tag = arena_printf(c->arena, "%s %s", checksum_hex(&value, c->payload.etag), range)};
    int r = files_open_unnamed(c->cv, w.own_path, 0600, 0, &c->payload.file);
    if (r == 0)
        r = end_in_separate_file(c, &w, &record);
    return files_is_missing(r) ? no_upload(c) : r;
}

static bool parse_reference(struct part *p)
{
    char *rest = p->checksum;
    return parse_number(strsep(&rest, ":"), &p->inode) && parse_number(strsep(&rest, ":"), &p->version) &&
           parse_number(rest, &p->offset) && p->inode;
}

static bool parse_part(const struct client_listing *d, struct part *ret)
{
    char size[24], kind[16] = "";
    if (sscanf(d->tag, "%47s %23s %15s %95s", ret->etag, size, kind, ret->checksum) < 2)
        return false;
    ret->kind = checksum_named(kind);
    ret->time_ns = d->attr->ctime_ns;
    ret->inode = d->attr->inode;
    ret->refers = equals(kind, REFERS);
    return (!ret->refers || parse_reference(ret)) && parse_number(size, &ret->size) && ret->size <= PART_BYTES_MAX;
}

int parts_load(struct call *c, const struct upload *u, struct parts *ret)
{
    struct client_listing d cleanup(client_listing_fini) = {
        .cv = c->cv, .inode = u->attr.inode, .flags = FILES_LIST_TAGS};
    int r;
    parts_fini(ret);
    while ((r = client_listing_next(&d)) > 0) {
        char *ending;
        struct part p = {.number = (uint32_t)strtoul(d.name, &ending, 10)};
        struct part *before = ret->count ? (struct part *)ret->all.p + ret->count - 1 : NULL;
        const bool slot = equals(ending, ".slot");
        if (ending != d.name + strlen("00001") || (!slot && !equals(ending, ".part")))
            continue;
        if (!parse_part(&d, &p)) {
            ret->writing |= slot;
        } else if (before && before->number == p.number) {
            before->slot_size = p.size;
        } else {
            p.slot_size = slot ? p.size : 0;
            p.inode = slot ? 0 : p.inode;
            must(buf_append(&ret->all, &p, sizeof(p)));
            ret->count++;
        }
    }
    return files_is_missing(r) ? no_upload(c) : r;
}

void parts_fini(struct parts *p)
{
    buf_fini(&p->all);
    *p = (struct parts){};
}
