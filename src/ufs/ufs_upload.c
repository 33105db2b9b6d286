/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Uploads or copies one object, in one request or as a resumable multipart upload (ufs_upload.h). Its steps:
 *
 *      small:   PUT or COPY
 *      large:   stat the key -> BEGIN -> parts -> stat the base -> COMPLETE
 *                    ^                     ^
 *      resumed:      +- gone, refused - LIST_PARTS
 *
 * Parts of at most 16 MiB carry a CRC32 in place of an MD5 if the object has 64 MiB or more, or if the upload has begun
 * while the source grew. To test that the store checks CRCs, the first such upload begins with a part of one byte and a
 * wrong CRC. The CRC follows its part as a trailer, so a worker sends a new file while it reads it, and holds 1 MiB of
 * each part. A worker recognises the parts that it has sent by a hash that it keeps in memory. Other parts need an ETag
 * that is their MD5.
 *
 * The stat of the key avoids an upload that the condition would refuse, or that an earlier run has completed. A new file
 * that still grows does without it: COMPLETE checks the key in any case. The stat of the base is for stores that copy
 * parts without checking their source. If the store refuses parts for the key, the uploader drops those that other
 * programs have left there. If that does not help, it sends the object in one request.
 *
 * Files above part_size (16 MiB) are uploaded in parts of that size. Files above 156 GiB get larger parts. If the
 * upload of such a file began while it grew, only its last tenth of the parts is larger, so that no part travels twice.
 */
#include "ufs/ufs_upload.h"

#include <stdio.h>
#include <strings.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/ufs_body.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_segments.h"
#include "ufs/ufs_text.h"

#define PARALLEL       4u /* parts that each upload may send, whatever the others do */
#define PARALLEL_MAX   64u
#define PART_UNIT      (1ull << 20)
#define WHOLE_COPY_MAX (256ull << 20) /* a larger object is copied in parts, which run in parallel and are faster */
#define COPY_MAX       (5ull << 30)   /* S3 copies no more in one request */
#define CRC_BYTES_MIN  (64ull << 20) /* for a smaller object, the MD5 costs less than testing the store's CRC support */
/* The largest size that the one-byte part of the CRC test can have in the store. A store that does not know trailers
 * keeps them as content. */
#define TEST_BYTES_MAX 64u
#define TAIL_PART_MAX  (4000ull << 20) /* Azure's limit, which is the lowest */
#define ABORT_MS       5000
#define RESTARTS_MAX   2

/* Runs one request of an upload at a time. Each part in flight has a slot, and the other steps use the first one. */
struct slot {
    struct ufs_op op;
    struct ufs_upload_run *run;
    struct ufs_part *part; /* NULL: no part is in flight */
    bool copies;
    uint64_t hash; /* the hash of the part as it was sent; 0: not known */
    struct ufs_body compared;
};

struct ufs_upload_run {
    struct ufs_op op; /* represents the upload among the operations of the ufs */
    struct ufs_upload *up;
    void (*done)(struct ufs_upload *up);
    struct loop_job start;
    struct ufs_object_source base;
    struct ufs_memory_source test;
    uint64_t tag, part_bytes;
    uint64_t segment_bytes; /* the size of the base's segments (ufs_segments.h); 0: the base is one object */
    struct ufs_part *parts; /* a part with the etag "" is not in the store yet */
    struct buf doubted;     /* uint32_t: indexes of parts in the store that must still be compared with the source */
    uint32_t next, restarts;
    bool may_copy, stays_open;
    bool in_one_request, clears_key; /* the fallbacks after the store has refused parts with -CV_NO_PARTS */
    bool cancelled;
    bool resumes;  /* continues an upload that the store has listed */
    bool inherits; /* the object inherits the base's metadata, even without a server-side copy */
    int result;    /* the first failure */
    unsigned slot_count, busy;
    struct slot slots[];
};

uint64_t ufs_upload_part_bytes(const struct ufs *u, uint64_t size)
{
    uint64_t least = (size + UFS_PARTS_MAX - 1) / UFS_PARTS_MAX;
    return max(u->part_bytes, (least + PART_UNIT - 1) / PART_UNIT * PART_UNIT);
}

/* R2 refuses parts of different sizes ("Multipart upload"). Users also reach it as s3://, so its endpoint tells. */
static bool needs_equal_parts(const struct ufs *u)
{
    return u->ops == &ufs_s3_ops && strstr(ufs_param(u, "endpoint"), ".r2.cloudflarestorage.com");
}

void ufs_upload_keep_early_parts(const struct ufs *u, struct ufs_upload *up)
{
    if (up->part_bytes || needs_equal_parts(u) || up->size <= UFS_PARTS_MAX * u->part_bytes)
        return;
    const uint64_t tail_bytes = up->size - UFS_EARLY_PARTS_MAX * u->part_bytes;
    const uint64_t step = (UFS_PARTS_MAX - UFS_EARLY_PARTS_MAX) * u->part_bytes;
    const uint64_t tail_part_bytes = (tail_bytes + step - 1) / step * u->part_bytes;
    if (tail_part_bytes > TAIL_PART_MAX)
        return;
    up->part_bytes = u->part_bytes;
    up->head_parts = UFS_EARLY_PARTS_MAX;
    up->tail_part_bytes = tail_part_bytes;
}

/* Amazon takes 10,000 parts of 5 GiB ("Amazon S3 multipart upload limits"). */
uint64_t ufs_object_bytes_max(const struct ufs *u)
{
    const char *endpoint = u->ops == &ufs_s3_ops ? ufs_param(u, "endpoint") : NULL;
    const bool is_amazon = endpoint && (!*endpoint || strstr(endpoint, ".amazonaws."));
    return is_amazon ? UFS_PARTS_MAX * (5ull << 30) : OBJECT_BYTES_MAX;
}

/* Returns where the part with this number begins. Numbers begin at 1. */
static uint64_t part_offset(const struct ufs_upload_run *run, uint32_t number)
{
    const uint32_t head = run->up->head_parts ? min(number - 1, run->up->head_parts) : number - 1;
    return head * run->part_bytes + (number - 1 - head) * run->up->tail_part_bytes;
}

static uint32_t part_count(const struct ufs_upload_run *run, uint64_t size)
{
    const struct ufs_upload *up = run->up;
    const uint64_t head_bytes = up->head_parts * run->part_bytes;
    if (!up->head_parts || size <= head_bytes)
        return (uint32_t)((size + run->part_bytes - 1) / run->part_bytes);
    return up->head_parts + (uint32_t)((size - head_bytes + up->tail_part_bytes - 1) / up->tail_part_bytes);
}

static struct ufs_part planned_part(const struct ufs_upload_run *run, uint32_t number, uint64_t size)
{
    return (struct ufs_part){.number = number,
                             .size = min(part_offset(run, number + 1), size) - part_offset(run, number)};
}

static struct ufs_upload_run *run_of(struct ufs_op *op)
{
    return container_of(op, struct slot, op)->run;
}

static uint64_t deadline_of(const struct ufs_upload_run *run)
{
    if (run->result < 0)
        return clock_ns() + ABORT_MS * NS_PER_MS;
    const uint64_t parts = run->in_one_request ? run->up->size / run->part_bytes + 1 : 1;
    return run->up->patience_ms ? clock_ns() + parts * run->up->patience_ms * NS_PER_MS : 0;
}

static int take_part(struct ufs_op *op, const struct ufs_part *part);

static enum ufs_part_check check_of(const struct ufs_upload_run *run)
{
    const bool may = ufs_newest(run->op.ufs)->abilities & UFS_MAY_CHECK_CRC && !run->restarts && !run->up->sums;
    return may && (run->up->size >= CRC_BYTES_MIN || run->up->compare) ? UFS_PART_CRC : UFS_PART_MD5;
}

static void slot_write(struct slot *l, const struct ufs_write *w, void (*done)(struct ufs_op *))
{
    struct ufs_upload_run *run = l->run;
    ufs_catch_up(&run->op);
    l->op.deadline_ns = deadline_of(run);
    l->op.watch = run->result < 0 ? NULL : run->up->watch; /* nobody waits for the abort of a failed upload */
    l->op.priority = l->part ? UFS_BULK : UFS_AHEAD;       /* waiting readers come first */
    ufs_write(run->op.ufs, &l->op, w, done);
}

static void slot_send(struct slot *l, enum ufs_write_kind kind, void (*done)(struct ufs_op *))
{
    struct ufs_upload_run *run = l->run;
    struct ufs_upload *up = run->up;
    struct ufs_write w = {
        .kind = kind,
        .key = up->key,
        .expect = up->expect,
        .atomic = up->atomic,
        .same_content = run->inherits && !up->source && up->size == run->base.identity.size,
        .of_anybody = run->clears_key && run->result == 0,
        /* Aborting an old upload before starting a new one may fail: the new upload does not depend on it. */
        .may_fail = kind == UFS_WRITE_ABORT && run->result == 0,
        .tag = run->tag,
        .attributes = up->attributes,
        .previous = up->previous,
        .source = up->source ? up->source : &run->base.source,
        .size = l->part ? l->part->size : up->size,
        .offset = l->part ? part_offset(run, l->part->number) : 0,
        .number = l->part ? l->part->number : 0,
        .check = kind == UFS_WRITE_PART || kind == UFS_WRITE_COMPLETE ? check_of(run) : UFS_PART_MD5,
        .ret_hash = kind == UFS_WRITE_PART && up->sent ? &l->hash : NULL,
        .upload_id = text_of(up->upload_id),
        .ret_upload_id = up->upload_id,
        .parts = run->parts,
        .part_count = up->parts,
        .sums = up->sums,
        .each_part = take_part,
    };
    if (kind == UFS_WRITE_PUT || kind == UFS_WRITE_COPY || kind == UFS_WRITE_COMPLETE)
        w.in_doubt = &up->in_doubt;
    if (run->inherits)
        w.from = (struct ufs_from){run->base.ufs, run->base.key, &run->base.identity};
    if (kind == UFS_WRITE_PART_COPY)
        w.offset += up->base_offset;
    char segment[UFS_SEGMENT_KEY_SIZE];
    if (run->segment_bytes && kind == UFS_WRITE_PART_COPY) {
        w.from.key = ufs_segment_key(run->base.key, w.offset / run->segment_bytes, segment);
        w.offset %= run->segment_bytes; /* the offset within the segment; a bucket places a part by its number */
    }
    l->hash = 0;
    slot_write(l, &w, done);
}

/* ---- the end ---- */

static void on_finished(struct ufs_op *op)
{
    struct ufs_upload_run *run = container_of(op, struct ufs_upload_run, op);
    struct ufs_upload *up = run->up;
    void (*done)(struct ufs_upload *) = run->done;
    up->result = op->result;
    up->run = NULL;
    memcpy(up->message, op->message, sizeof(up->message));
    ufs_object_source_fini(&run->base);
    free(run->parts);
    buf_fini(&run->doubted);
    free(run);
    done(up);
}

static void on_aborted(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    if (op->result == 0)
        run->up->upload_id[0] = '\0';
    ufs_finish(&run->op, run->result);
}

static void note_failure(struct ufs_upload_run *run, int result, const char *message)
{
    if (result == 0 || run->result < 0)
        return;
    run->result = result;
    snprintf(run->op.message, sizeof(run->op.message), "%s", message);
    for (unsigned i = 0; i < run->slot_count; i++) {
        ufs_cancel(&run->slots[i].op);
        if (run->slots[i].compared.loading)
            ufs_body_cancel(&run->slots[i].compared);
    }
}

static bool fall_back_from_parts(struct ufs_upload_run *run);

/* Called after a step, with no request in flight. Returns true if this or an earlier step has failed. The upload then
 * ends or restarts. */
static bool handle_step_failure(struct ufs_upload_run *run, int result, const char *message)
{
    note_failure(run, result, message);
    if (run->result == 0)
        return false;
    if (fall_back_from_parts(run))
        return true;
    if (*run->up->upload_id && !run->stays_open && !ufs_newest(run->op.ufs)->closing)
        slot_send(run->slots, UFS_WRITE_ABORT, on_aborted);
    else
        ufs_finish(&run->op, run->result);
    return true;
}

static void succeed(struct ufs_upload_run *run, const struct ufs_op *last)
{
    struct ufs_upload *up = run->up;
    up->identity = last->entry.identity;
    up->parts_done = up->parts;
    up->upload_id[0] = '\0';
    if (run->result < 0 || *last->message) /* clear the error of a late cancellation, or pass on the store's remark */
        memcpy(run->op.message, last->message, sizeof(last->message));
    ufs_finish(&run->op, 0);
}

static void restart_upload(struct ufs_upload_run *run);

static bool is_refusal(int result)
{
    return result == -EACCES || result == -EOPNOTSUPP || result == -CV_UFS_FAILED || result == -CV_BAD_MESSAGE;
}

static void on_aborted_for_restart(struct ufs_op *op)
{
    if (!handle_step_failure(run_of(op), is_refusal(op->result) ? 0 : op->result, op->message))
        restart_upload(run_of(op));
}

/* Handles the response to COMPLETE. If the upload has lost a race with another write, S3 will never complete it, so it
 * is aborted and begun again. */
static void on_completed(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    if (op->result == 0)
        succeed(run, op);
    else if (op->result == -CV_UPLOAD_GONE && run->parts && run->result == 0 && run->restarts++ < RESTARTS_MAX)
        slot_send(run->slots, UFS_WRITE_ABORT, on_aborted_for_restart);
    else
        handle_step_failure(run, op->result, op->message);
}

/* Returns whether we must check before COMPLETE that the copied base object is unchanged. If the base is the key
 * itself, the condition of COMPLETE does that, and also recognises our earlier success. */
static bool base_needs_stat(const struct ufs_upload_run *run)
{
    const struct ufs_upload *up = run->up;
    if (!run->may_copy || run->segment_bytes || up->sent_bytes == up->size)
        return false;
    return !up->expect || !text_equal(up->key, run->base.key) || strcmp(run->base.ufs->root, run->op.ufs->root) != 0;
}

static void on_base_stat(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    int r = op->result;
    if (r == -ENOENT || (r == 0 && !ufs_identity_equal(&op->entry.identity, &run->base.identity)))
        r = -CV_SOURCE_CHANGED;
    if (!handle_step_failure(run, r, op->message))
        slot_send(run->slots, UFS_WRITE_COMPLETE, on_completed);
}

static void stat_key(struct ufs_upload_run *run, struct ufs *u, struct text key, void (*done)(struct ufs_op *))
{
    u = ufs_newest(u);
    run->slots->op.deadline_ns = deadline_of(run);
    run->slots->op.seek = UFS_SEEK_OBJECT; /* do not look for a directory: that costs a LIST, and changes nothing */
    if (!handle_step_failure(run, u->closing ? -ECANCELED : 0, ""))
        ufs_stat(u, &run->slots->op, key, done);
}

/* ---- parts ---- */

static bool store_can_copy(const struct ufs_upload_run *run, uint64_t offset, uint64_t n)
{
    struct ufs_upload *up = run->up;
    offset += up->base_offset;
    if (run->segment_bytes && (!run->parts || offset % run->segment_bytes + n > run->segment_bytes))
        return false;
    return run->may_copy && offset + n <= run->base.identity.size && (!up->unchanged || up->unchanged(up, offset, n));
}

/* Returns whether a copy that the store refused can be replaced by sending the bytes. */
static bool sends_instead(struct slot *l)
{
    struct ufs_upload_run *run = l->run;
    int r = l->op.result;
    if (!l->copies || run->result < 0 || !(r == -EOPNOTSUPP || (r == -CV_SOURCE_CHANGED && run->up->source)))
        return false;
    l->copies = false;
    if (r == -EOPNOTSUPP && run->up->copied_bytes == 0)
        run->may_copy = false;
    return true;
}

static bool is_in_share(const struct ufs_upload_run *run, const struct ufs_part *part)
{
    const struct ufs_upload *up = run->up;
    const uint64_t offset = part_offset(run, part->number);
    return !up->share_bytes || (offset >= up->share_offset && offset - up->share_offset < up->share_bytes);
}

static struct ufs_part *next_to_compare(struct ufs_upload_run *run)
{
    uint32_t index;
    if (run->result < 0 || !run->doubted.n)
        return NULL;
    run->doubted.n -= sizeof(index);
    memcpy(&index, run->doubted.p + run->doubted.n, sizeof(index));
    return &run->parts[index];
}

/* Returns the next part to send or compare. A resumed upload compares the store's parts while it sends the missing
 * ones. An upload of one range (share_bytes) compares first, since it fails at a difference. */
static struct ufs_part *next_part(struct ufs_upload_run *run)
{
    const struct ufs_upload *up = run->up;
    if (up->share_bytes && run->doubted.n)
        return next_to_compare(run);
    while (run->result == 0 && run->next < up->parts) {
        struct ufs_part *part = &run->parts[run->next++];
        if (is_in_share(run, part) && !*part->etag)
            return part;
    }
    return next_to_compare(run);
}

static void on_part(struct ufs_op *op);
static void send_parts(struct ufs_upload_run *run);

static void keep_part(struct ufs_upload *up, const struct ufs_part *part)
{
    up->resumed_bytes += part->size;
    up->parts_done++;
    if (up->has_part)
        up->has_part(up, part);
}

/* Returns whether an ETag is this MD5. A driver may append a colon and a suffix to the ETag. */
static bool etag_is_md5(const char *etag, const uint8_t md5[UFS_MD5_BYTES])
{
    char hex[UFS_MD5_DIGITS + 1];
    ufs_md5_hex(md5, hex);
    return strcspn(etag, ":") == UFS_MD5_DIGITS && strncasecmp(etag, hex, UFS_MD5_DIGITS) == 0;
}

static void on_compared(void *arg, int result)
{
    struct slot *l = arg;
    struct ufs_upload_run *run = l->run;
    struct ufs_body *b = &l->compared;
    note_failure(run, result, b->read.message);
    if (run->result == 0 && !ufs_body_is_at_end(b))
        return ufs_body_load(b, b->at + b->n, on_compared, l);
    ufs_body_fini(b);
    if (run->result == 0 && (l->hash ? b->hash == l->hash : etag_is_md5(l->part->etag, b->md5)))
        keep_part(run->up, l->part);
    else if (run->result == 0 && !run->up->share_bytes)
        return slot_send(l, UFS_WRITE_PART, on_part);
    else
        note_failure(run, -CV_SOURCE_CHANGED, "");
    l->part = NULL;
    run->busy--;
    send_parts(run);
}

static void slot_compare(struct slot *l)
{
    const struct ufs_upload *up = l->run->up;
    l->copies = false;
    l->hash = up->sent ? ufs_sent_find(up->sent, up->upload_id, l->part) : 0;
    l->compared = (struct ufs_body){.loop = l->run->op.ufs->loop,
                                    .source = up->compare,
                                    .offset = part_offset(l->run, l->part->number),
                                    .size = l->part->size,
                                    .wants_md5 = !l->hash,
                                    .wants_hash = l->hash,
                                    .may_stream = true};
    ufs_body_load(&l->compared, 0, on_compared, l);
}

/* Returns how many parts this upload may have in flight. The uploads to a store divide its connections among them. If
 * the limit of connections is strict, they get only half, which leaves the rest to readers. */
static unsigned parts_allowed(const struct ufs_upload_run *run)
{
    const struct ufs *u = ufs_newest(run->op.ufs);
    if (run->up->parallel || !u->pool)
        return run->up->parallel ?: PARALLEL;
    const struct ufs_line *line = ufs_http_line(u->pool);
    const unsigned limit = ufs_http_limit(u->pool);
    const bool is_tight = limit < line->first || limit == line->most;
    unsigned left = min(is_tight ? limit / 2 : limit, (unsigned)bound(ufs_parts));
    list_for_each (e, &u->running) {
        const struct ufs_op *op = list_entry(e, struct ufs_op, link);
        if (op->done == on_finished && op != &run->op)
            left -= min(left, ((const struct ufs_upload_run *)op->state)->busy);
    }
    return max(left, PARALLEL);
}

static void send_parts(struct ufs_upload_run *run)
{
    const unsigned allowed = parts_allowed(run);
    for (struct slot *l = run->slots; l < run->slots + run->slot_count && run->busy < allowed; l++) {
        if (l->part || !(l->part = next_part(run)))
            continue;
        run->busy++;
        if (*l->part->etag) {
            slot_compare(l);
            continue;
        }
        l->copies = store_can_copy(run, part_offset(run, l->part->number), l->part->size);
        slot_send(l, l->copies ? UFS_WRITE_PART_COPY : UFS_WRITE_PART, on_part);
    }
    if (run->busy)
        return;
    if (run->result == -CV_UPLOAD_GONE && run->resumes &&
        !run->cancelled) { /* begin anew: SeaweedFS lists a lost upload as empty, and only the parts fail */
        run->result = 0;
        run->op.message[0] = '\0';
        return restart_upload(run);
    }
    if (handle_step_failure(run, 0, ""))
        return;
    if (run->up->share_bytes)
        ufs_finish(&run->op, 0);
    else if (base_needs_stat(run))
        stat_key(run, run->base.ufs, run->base.key, on_base_stat);
    else
        slot_send(run->slots, UFS_WRITE_COMPLETE, on_completed);
}

static void on_part(struct ufs_op *op)
{
    struct slot *l = container_of(op, struct slot, op);
    struct ufs_upload_run *run = l->run;
    struct ufs_upload *up = run->up;
    if (sends_instead(l)) {
        slot_send(l, UFS_WRITE_PART, on_part);
        return;
    }
    struct ufs_part *part = take(l->part);
    run->busy--;
    note_failure(run, op->result, op->message);
    if (op->result == 0) {
        memcpy(part->etag, op->entry.identity.etag, sizeof(part->etag));
        if (l->hash)
            ufs_sent_put(up->sent, up->upload_id, part, l->hash);
        *(l->copies ? &up->copied_bytes : &up->sent_bytes) += part->size;
        up->parts_done++;
        if (up->has_part)
            up->has_part(up, part);
        if (up->progress)
            up->progress(up);
    }
    send_parts(run);
}

/* ---- the beginning ---- */

static void plan_parts(struct ufs_upload_run *run)
{
    struct ufs_upload *up = run->up;
    up->resumed_bytes = up->parts_done = 0;
    run->doubted.n = 0;
    for (uint32_t i = 0; i < up->parts; i++)
        run->parts[i] = planned_part(run, i + 1, up->size);
}

static void on_crc_tested(struct ufs_op *op)
{
    if (!handle_step_failure(run_of(op), op->result, op->message))
        send_parts(run_of(op));
}

/* Returns the part number under which to send a wrong CRC, to test whether the store checks CRCs; 0: no test. It is the
 * number of a part that we send afterwards, since some stores demand that COMPLETE names all parts. The test has
 * another size than that part, so a resumed upload does not keep it. */
static uint32_t number_for_test(const struct ufs_upload_run *run)
{
    if (check_of(run) != UFS_PART_CRC || run->part_bytes > bound(ufs_window) ||
        ufs_newest(run->op.ufs)->abilities & UFS_CHECKS_CRC)
        return 0;
    for (const struct ufs_part *part = run->parts; part < run->parts + run->up->parts; part++)
        if (is_in_share(run, part) && !*part->etag && part->size > TEST_BYTES_MAX &&
            !store_can_copy(run, part_offset(run, part->number), part->size))
            return part->number;
    return 0;
}

static void test_and_send_parts(struct ufs_upload_run *run)
{
    const struct ufs_write w = {.kind = UFS_WRITE_PART,
                                .key = run->up->key,
                                .source = ufs_memory_source_init(&run->test, "x"),
                                .size = 1,
                                .upload_id = text_of(run->up->upload_id),
                                .number = number_for_test(run),
                                .check = UFS_PART_WRONG_CRC};
    w.number ? slot_write(run->slots, &w, on_crc_tested) : send_parts(run);
}

static void on_begun(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    if (op->result == 0 && run->up->begun)
        run->up->begun(run->up);
    if (handle_step_failure(run, op->result, op->message))
        return;
    memcpy(run->op.message, op->message, sizeof(op->message));
    test_and_send_parts(run);
}

static void on_key_stat(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    struct ufs_upload *up = run->up;
    const struct ufs_identity *found = op->result == 0 && op->entry.type != UFS_DIRECTORY ? &op->entry.identity : NULL;
    if (handle_step_failure(run, op->result == -ENOENT ? 0 : op->result, op->message))
        return;
    if (ufs_expected(up->expect, found)) {
        slot_send(run->slots, UFS_WRITE_BEGIN, on_begun);
    } else if (found && op->entry.tag == run->tag && found->size == up->size) {
        up->resumed_bytes = up->size;
        op->entry.unfinished ? slot_send(run->slots, UFS_WRITE_FINISH, on_completed) : succeed(run, op);
    } else {
        ufs_fail(&run->op, -CV_STALE_IDENTITY, "another program changed '" TEXT_FMT "' in %s", TEXT_ARG(up->key),
                 op->ufs->uri);
    }
}

static void begin_multipart(struct ufs_upload_run *run)
{
    const struct ufs_upload *up = run->up;
    const bool is_new_and_grows = up->compare && up->share_bytes && !up->previous.n;
    if (up->expect && !(is_new_and_grows && ufs_is_absent(up->expect)))
        stat_key(run, run->op.ufs, up->key, on_key_stat);
    else
        slot_send(run->slots, UFS_WRITE_BEGIN, on_begun);
}

static void restart_upload(struct ufs_upload_run *run)
{
    run->resumes = false;
    run->up->upload_id[0] = '\0';
    run->up->sent_bytes = run->up->copied_bytes = run->next = 0;
    plan_parts(run);
    begin_multipart(run);
}

static int take_part(struct ufs_op *op, const struct ufs_part *part)
{
    struct ufs_upload_run *run = run_of(op);
    struct ufs_upload *up = run->up;
    struct ufs_part *planned = part->number >= 1 && part->number <= up->parts ? &run->parts[part->number - 1] : NULL;
    /* When resuming without comparing content, keep the store's last part only if an earlier part has the planned size.
     * If part_size has changed, a full part of the old size may look like the short last one. */
    bool doubtful = part->number == up->parts && up->parts_done == 0 && !up->compare;
    if (!planned || doubtful || planned->size != part->size || *planned->etag || !*part->etag)
        return 0;
    *planned = *part;
    const bool compares = up->compare && !up->only_grew;
    const struct ufs_part *trusted = !compares ? part : up->share_bytes ? next_to_compare(run) : NULL;
    if (trusted)
        keep_part(up, trusted);
    return compares ? buf_append(&run->doubted, &(uint32_t){part->number - 1}, sizeof(uint32_t)) : 0;
}

static void on_parts_listed(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    const bool may_begin = run->result == 0 && !run->up->share_bytes;
    if (may_begin && op->result == -CV_UPLOAD_GONE) {
        restart_upload(run);
    } else if (may_begin && is_refusal(op->result) &&
               op->result != -CV_UFS_FAILED) { /* may be transient, so it is no reason to begin anew */
        slot_send(run->slots, UFS_WRITE_ABORT, on_aborted_for_restart);
    } else if (!handle_step_failure(run, op->result, op->message)) {
        run->resumes = may_begin;
        test_and_send_parts(run);
    }
}

static void resume_with_known_parts(struct ufs_upload_run *run)
{
    struct ufs_op *op = &run->slots->op;
    op->result = 0;
    for (size_t i = 0; i < run->up->known_count && op->result == 0; i++)
        op->result = take_part(op, &run->up->known[i]);
    run->up->known_count = 0;
    on_parts_listed(op);
}

static void send_bytes(struct ufs_upload_run *run);

static void on_whole(struct ufs_op *op)
{
    struct ufs_upload_run *run = run_of(op);
    if (sends_instead(run->slots)) {
        run->may_copy = false;
        run->inherits = op->result == -EOPNOTSUPP;
        send_bytes(run);
        return;
    }
    if (op->result == 0)
        *(run->slots->copies ? &run->up->copied_bytes : &run->up->sent_bytes) = run->up->size;
    on_completed(op);
}

static void on_probed(struct ufs_op *op)
{
    if (!handle_step_failure(run_of(op), op->result, op->message))
        send_bytes(run_of(op));
}

static void send_bytes(struct ufs_upload_run *run)
{
    struct ufs_upload *up = run->up;
    if (run->in_one_request ||
        (up->size <= run->part_bytes && !up->in_parts && !*up->upload_id && !(up->compare && up->share_bytes))) {
        slot_send(run->slots, UFS_WRITE_PUT, on_whole);
        return;
    }
    if (up->atomic && up->expect && !ufs_guards_parts(ufs_newest(run->op.ufs), up->expect))
        return slot_send(run->slots, UFS_WRITE_PROBE, on_probed);
    up->parts = max(part_count(run, up->size), 1u);
    run->parts = calloc(up->parts, sizeof(*run->parts));
    if (!run->parts) {
        ufs_finish(&run->op, -ENOMEM);
        return;
    }
    plan_parts(run);
    if (*up->upload_id && up->known_count)
        resume_with_known_parts(run);
    else if (*up->upload_id)
        slot_send(run->slots, UFS_WRITE_LIST_PARTS, on_parts_listed);
    else
        begin_multipart(run);
}

static void send_or_copy(struct ufs_upload_run *run, bool may_copy_whole)
{
    const uint64_t size = run->up->size;
    run->slots->copies = may_copy_whole && size == run->base.identity.size && store_can_copy(run, 0, size);
    if (run->slots->copies)
        slot_send(run->slots, UFS_WRITE_COPY, on_whole);
    else
        send_bytes(run);
}

static bool fall_back_from_parts(struct ufs_upload_run *run)
{
    struct ufs_upload *up = run->up;
    const bool may_clear = !run->clears_key && (!up->expect || ufs_is_absent(up->expect));
    if (run->result != -CV_NO_PARTS || up->share_bytes || run->in_one_request || run->cancelled ||
        (!may_clear && up->size > bound(ufs_whole_mib) * PART_UNIT))
        return false;
    run->result = 0;
    run->op.message[0] = '\0';
    if (may_clear) {
        run->clears_key = true;
        slot_send(run->slots, UFS_WRITE_ABORT, on_aborted_for_restart);
        return true;
    }
    run->in_one_request = true;
    free(take(run->parts));
    up->sent_bytes = up->copied_bytes = up->resumed_bytes = up->parts_done = 0;
    up->parts = 1;
    send_or_copy(run, true);
    return true;
}

static bool sets_only_metadata(const struct ufs_upload_run *run)
{
    const struct ufs_upload *up = run->up;
    return run->op.ufs->abilities & UFS_SETS_METADATA && run->inherits && !up->attributes.description.n &&
           text_equal(up->key, run->base.key) && strcmp(run->base.ufs->root, run->op.ufs->root) == 0;
}

static void start(struct loop_job *job)
{
    struct ufs_upload_run *run = container_of(job, struct ufs_upload_run, start);
    const struct ufs_upload *up = run->up;
    uint64_t copy_max = run->op.ufs->abilities & UFS_CAN_COPY_PARTS ? WHOLE_COPY_MAX : COPY_MAX;
    const uint64_t most = ufs_object_bytes_max(run->op.ufs);
    char limit[80];
    snprintf(limit, sizeof(limit), "this store is known to take objects of %.3g TiB at most",
             (double)most / (1ull << 40));
    if (handle_step_failure(run, up->size > most ? -EFBIG : 0, limit))
        return;
    send_or_copy(run, !up->in_parts && !*up->upload_id && !up->share_bytes &&
                          (up->size <= (up->part_bytes ?: copy_max) || sets_only_metadata(run)));
}

static void cancel(struct ufs_op *op)
{
    struct ufs_upload_run *run = op->state;
    run->cancelled = true;
    note_failure(run, -ECANCELED, "");
}

void ufs_upload_start(struct ufs *u, struct ufs_upload *up, void (*done)(struct ufs_upload *up))
{
    assert(up->source || up->base.identity || !up->size || up->attributes.target.n);
    unsigned slots = up->size <= (up->part_bytes ?: u->part_bytes) && !up->share_bytes ? 1
                     : up->parallel                                                    ? min(up->parallel, PARALLEL_MAX)
                                                                                       : PARALLEL_MAX;
    struct ufs_upload_run *run = calloc(1, sizeof(*run) + slots * sizeof(struct slot));
    if (!run)
        log_fatal(-ENOMEM, "upload to %s", u->uri);
    up->run = run;
    up->sent_bytes = up->copied_bytes = up->resumed_bytes = up->parts_done = 0;
    up->parts = 1;
    run->up = up;
    run->done = done;
    run->tag = up->tag ? up->tag : random_u64() | 1;
    run->part_bytes = up->part_bytes ?: ufs_upload_part_bytes(u, up->size);
    run->stays_open = up->begun || *up->upload_id;
    run->slot_count = slots;
    for (unsigned i = 0; i < slots; i++) {
        run->slots[i].run = run;
        run->slots[i].op.watch = up->watch;
    }
    if (up->base.identity) {
        ufs_object_source_init(&run->base, up->base.ufs ? up->base.ufs : u, up->base.key, up->base.identity);
        run->segment_bytes = ufs_segment_bytes(up->base.key, up->base.identity);
        run->inherits = ufs_same_store(u, run->base.ufs) && !run->segment_bytes;
        run->may_copy = run->segment_bytes ? !(u->abilities & UFS_CAN_RENAME) : run->inherits && !up->never_copies;
    }
    ufs_begin(u, &run->op, on_finished);
    run->op.state = run;
    run->op.cancel = cancel;
    run->start.run = start;
    loop_post(u->loop, &run->start);
}

void ufs_upload_grow(struct ufs_upload *up, uint64_t size)
{
    struct ufs_upload_run *run = up->run;
    assert(up->share_bytes == up->size);
    size = min(size, UFS_EARLY_PARTS_MAX * run->part_bytes);
    const uint32_t count = part_count(run, size);
    const bool grows = run->busy && run->result == 0 && size > up->size && up->size % run->part_bytes == 0;
    struct ufs_part *parts = grows ? calloc(count, sizeof(*parts)) : NULL;
    if (!parts)
        return;
    for (uint32_t i = 0; i < count; i++)
        parts[i] = i < up->parts ? run->parts[i] : planned_part(run, i + 1, size);
    for (struct slot *l = run->slots; l < run->slots + run->slot_count; l++)
        l->part = l->part ? &parts[l->part->number - 1] : NULL;
    free(run->parts);
    run->parts = parts;
    up->parts = count;
    up->size = up->share_bytes = size;
    send_parts(run);
}

void ufs_upload_cancel(struct ufs_upload *up)
{
    if (up->run)
        ufs_cancel(&up->run->op);
}
