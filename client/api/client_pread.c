/* SPDX-License-Identifier: Apache-2.0 */
/* Reads cached content on any thread, without the loop: implements curvine_read_pieces() and curvine_pread(). */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/disk/hole.h"
#include "client/api/client_api.h"
#include "client/cache/client_stamp.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"

#define COPY_MAX (64u << 20) /* bytes that one curvine_read_pieces() copies */

static const uint8_t zeros[CLIENT_IO_MAX];

/* A *pin* holds references to the mappings and buffers that a read's pieces point into. With only one reference, the
 * pin is that pointer, with a tag in its lowest bits. */
#define PIN_MAP   1u
#define PIN_BYTES 2u
struct pins {
    unsigned count;
    void *held[];
};

static void *pin_ref(const struct client_seg *s)
{
    if (s->kind == SEG_FILE) {
        atomic_fetch_add(&s->map->refs, 1);
        return (void *)((uintptr_t)s->map | PIN_MAP);
    }
    atomic_fetch_add(&s->bytes->refs, 1);
    return (void *)((uintptr_t)s->bytes | PIN_BYTES);
}

static void pin_unref(void *pin)
{
    uintptr_t p = (uintptr_t)pin & ~(uintptr_t)3;
    if ((uintptr_t)pin & PIN_MAP)
        client_map_unref((struct client_map *)p);
    else
        client_bytes_unref((struct client_bytes *)p);
}

void curvine_pieces_done(struct curvine_file *file, void *pin)
{
    if (!pin)
        return;
    if ((uintptr_t)pin & 3) {
        pin_unref(pin);
        return;
    }
    struct pins *p = pin;
    for (unsigned i = 0; i < p->count; i++)
        pin_unref(p->held[i]);
    free(p);
}

void client_piece_touched(struct curvine *cv, void *pin, const struct curvine_piece *piece)
{
    assert((uintptr_t)pin & PIN_MAP);
    client_pages_note(&cv->content->pages, (struct client_map *)((uintptr_t)pin & ~(uintptr_t)3), piece->p, piece->n);
}

static int add_pin(void **pin, const struct client_seg *s)
{
    void *one = s->kind == SEG_FILE ? (void *)((uintptr_t)s->map | PIN_MAP) : (void *)((uintptr_t)s->bytes | PIN_BYTES);
    struct pins *p = NULL;
    if (!*pin) {
        *pin = pin_ref(s);
        return 0;
    }
    if (*pin == one)
        return 0;
    if (!((uintptr_t)*pin & 3))
        p = *pin;
    if (p && p->held[p->count - 1] == one)
        return 0;
    unsigned count = p ? p->count : 1;
    struct pins *more = realloc(p, sizeof(*p) + (count + 1) * sizeof(p->held[0]));
    if (!more)
        return -ENOMEM;
    if (!p)
        more->held[0] = *pin;
    more->held[count] = pin_ref(s);
    more->count = count + 1;
    *pin = more;
    return 0;
}

static struct curvine_piece piece_of(const struct client_seg *s, bool by_descriptor)
{
    switch (s->kind) {
    case SEG_ZEROS: return (struct curvine_piece){.p = zeros, .fd = -1, .n = s->n};
    case SEG_BYTES: return (struct curvine_piece){.p = s->bytes->p + s->at, .fd = -1, .n = s->n};
    default:
        return (struct curvine_piece){
            .p = s->map->p && !by_descriptor ? s->map->p + (s->at - s->map->fd_offset) : NULL,
            .fd = s->map->backing->fd,
            .fd_offset = s->at,
            .n = s->n,
        };
    }
}

/* Returns whether a worker may punch holes into the segment's file while we read it. It never does for a read-only
 * attachment, where a changed object becomes another inode. */
static bool may_be_punched(const struct client_seg *s)
{
    return s->kind == SEG_FILE && (s->local->epoch || !(s->local->inode->layout.flags & LAYOUT_READ_ONLY));
}

static struct client_stamp stamp_of(const struct client_seg *s, bool punched)
{
    const struct client_block *b = s->local;
    return s->kind == SEG_FILE ? (struct client_stamp){b->trust.word, b->trust.generation, punched}
                               : (struct client_stamp){};
}

static int64_t read_light(struct curvine_file *f, uint64_t offset, uint32_t length, struct curvine_piece *piece,
                          struct client_stamp *stamp, unsigned *ret_count, void **ret_pin)
{
    struct client_bytes *content = client_light_content(f);
    if (!content)
        return -EAGAIN;
    const uint32_t at = (uint32_t)min(offset, (uint64_t)content->n), n = min(length, content->n - at);
    *piece = (struct curvine_piece){.p = content->p + at, .fd = -1, .n = n};
    if (stamp)
        *stamp = (struct client_stamp){};
    if (!n)
        client_bytes_unref(take(content));
    client_report_read(f->cv, curvine_file_inode(f), n);
    *ret_count = n > 0;
    *ret_pin = n ? (void *)((uintptr_t)content | PIN_BYTES) : NULL;
    return n;
}

/* Fills `pieces` with the locations of cached content, without copying it. `stamps` lets the caller check after reading
 * that the worker has not removed the bytes. Errors: -EXDEV that check is needed, but `stamps` is NULL. */
static int64_t read_pieces(struct curvine_file *f, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                           struct client_stamp *stamps, unsigned limit, unsigned *ret_count, void **ret_pin,
                           bool by_descriptor)
{
    if (client_is_inherited(f->cv))
        return -CV_FORKED;
    if (f->is_light)
        return limit ? read_light(f, offset, length, pieces, stamps, ret_count, ret_pin) : -EAGAIN;
    struct client_inode *in = f->inode;
    if ((f->flags & O_ACCMODE) == O_WRONLY)
        return -EBADF;
    uint64_t now_ns = clock_ns();
    if (now_ns >= atomic_load(&in->layout.until_ns) || f->writes_lost)
        return -EAGAIN;
    if (!atomic_load_explicit(&in->layout.used, memory_order_relaxed))
        atomic_store_explicit(&in->layout.used, true, memory_order_relaxed);
    void *pin = NULL;
    unsigned count = 0;
    int r = 0;
    pthread_rwlock_rdlock(&in->lock);
    uint64_t size = in->layout.size, end = offset < size ? min(offset + length, size) : offset;
    if (client_reaches_buffers(in, offset + length))
        r = -EAGAIN;
    if (in->layout.next_known && offset < end && (end - 1) >> in->layout.shift >= in->layout.known_end)
        r = -EAGAIN;
    for (uint64_t at = offset; r == 0 && at < end;) {
        struct client_seg s = client_plan(in, at, end - at);
        const bool copies = by_descriptor || (s.kind == SEG_FILE && client_trust_needs_copy(&s));
        const bool punched = copies || may_be_punched(&s);
        if (!stamps && count < limit && punched)
            r = -EXDEV;
        else if (s.kind == SEG_MISS || s.kind == SEG_TRUNCATED || count == limit ||
                 (s.kind == SEG_FILE && !client_trust_stayed(&s, now_ns)))
            r = -EAGAIN;
        else if (s.kind != SEG_ZEROS)
            r = add_pin(&pin, &s);
        if (r == 0 && stamps)
            stamps[count] = stamp_of(&s, punched);
        if (r == 0)
            pieces[count++] = piece_of(&s, copies);
        at += s.n;
    }
    pthread_rwlock_unlock(&in->lock);
    r = r ?: client_state_check(f);
    if (r < 0) {
        curvine_pieces_done(f, pin);
        return r == -EXDEV ? r : -EAGAIN;
    }
    if (client_ahead_note(f, offset, end))
        client_ahead_post(f);
    client_report_read(f->cv, in->inode, end - offset);
    *ret_count = count;
    *ret_pin = pin;
    return (int64_t)(end - offset);
}

static int64_t copy_to_piece(struct curvine_file *f, uint64_t offset, uint32_t length, struct curvine_piece *piece,
                             unsigned *ret_count, void **ret_pin)
{
    const uint64_t size = curvine_file_size(f), n = offset < size ? min((uint64_t)length, size - offset) : 0;
    struct client_bytes *copy = n <= COPY_MAX ? client_bytes_new((uint32_t)n) : NULL;
    int64_t got = copy ? curvine_pread_nowait(f, copy->p, n, offset) : -EAGAIN;
    if (got <= 0) { /* 0: the file was just truncated */
        client_bytes_unref(copy);
        return -EAGAIN;
    }
    *piece = (struct curvine_piece){.p = copy->p, .fd = -1, .n = (uint32_t)got};
    *ret_count = 1;
    *ret_pin = (void *)((uintptr_t)copy | PIN_BYTES);
    return got;
}

int64_t curvine_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                            unsigned limit, unsigned *ret_count, void **ret_pin)
{
    int64_t got = read_pieces(file, offset, length, pieces, NULL, limit, ret_count, ret_pin, false);
    return got == -EXDEV ? copy_to_piece(file, offset, length, pieces, ret_count, ret_pin) : got;
}

int64_t client_read_pieces(struct curvine_file *file, uint64_t offset, uint32_t length, struct curvine_piece *pieces,
                           struct client_stamp *stamps, unsigned limit, unsigned *ret_count, void **ret_pin)
{
    return read_pieces(file, offset, length, pieces, stamps, limit, ret_count, ret_pin, false);
}

/* Reads n bytes from a worker's file. Errors: -EAGAIN some cannot be read here, so CURVINE_READ has to find them
 * elsewhere. */
static int read_descriptor(int fd, uint8_t *p, uint32_t n, uint64_t offset)
{
    while (n) {
        ssize_t got = pread(fd, p, n, (off_t)offset);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0 || hole_was_read(fd, offset, p, (uint32_t)got))
            return -EAGAIN;
        p += got;
        n -= (uint32_t)got;
        offset += (uint64_t)got;
    }
    return 0;
}

/* Copies cached data of this host. It reads by descriptor, not through a mapping, so that a file that shrinks during
 * the read raises no SIGBUS. */
int64_t curvine_pread_nowait(struct curvine_file *f, void *buffer, size_t size, uint64_t offset)
{
    uint8_t *p = buffer;
    uint32_t n = (uint32_t)min(size, (size_t)CLIENT_READ_MAX);
    struct curvine_piece pieces[16];
    struct client_stamp stamps[array_size(pieces)];
    unsigned count;
    void *pin;
    int64_t got = read_pieces(f, offset, n, pieces, stamps, array_size(pieces), &count, &pin, true);
    if (got <= 0)
        return got;
    int r = 0;
    for (unsigned i = 0; i < count && r == 0; i++) {
        if (pieces[i].p)
            memcpy(p, pieces[i].p, pieces[i].n);
        else
            r = read_descriptor(pieces[i].fd, p, pieces[i].n, pieces[i].fd_offset);
        if (!client_stamp_holds(stamps[i]))
            r = -EAGAIN;
        p += pieces[i].n;
    }
    curvine_pieces_done(f, pin);
    r = r ?: client_state_check(f);
    return r < 0 ? r : got;
}

int64_t curvine_pread(struct curvine_file *file, void *p, size_t n, uint64_t offset)
{
    uint32_t length = (uint32_t)min(n, (size_t)CLIENT_READ_MAX);
    int64_t got = curvine_pread_nowait(file, p, length, offset);
    if (got != -EAGAIN)
        return got;
    struct curvine_request q = {.op = CURVINE_READ, .file = file, .offset = offset, .length = length, .buffer = p};
    return curvine_run(file->cv, &q);
}

/* Sends one request for each block, so that each block gets a full timeout. */
int curvine_extents(struct curvine_file *file, const struct curvine_extent **ret)
{
    for (uint32_t i = 0; i == 0 || i < file->inode->direct->count; i++) {
        struct curvine_request q = {.op = CURVINE_ADVISE, .file = file, .flags = CLIENT_ADVISE_DIRECT, .offset = i};
        int r = curvine_run(file->cv, &q);
        if (r < 0)
            return r;
    }
    *ret = file->inode->direct->extents;
    return (int)file->inode->direct->count;
}
