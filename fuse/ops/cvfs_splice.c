/* SPDX-License-Identifier: Apache-2.0 */
/* Responds to a READ by splicing the pages of a worker's file: see cvfs_splice.h. */
#include "fuse/ops/cvfs_splice.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "fuse/ops/cvfs_copy.h"

#define PIECE_MIN  (64u << 10) /* for a smaller piece, the copy is cheaper than two more system calls */
#define PIPE_BYTES (1u << 20)  /* the largest pipe that Linux gives a user by default */
#define PIPE_PAGE  4096u
#define LEAD_BYTES (4 * PIPE_PAGE)

enum { OUT, IN };
static _Thread_local int ends[2] = {-1, -1}, sockets[2] = {-1, -1};
static _Thread_local bool refused;

void cvfs_splice_close(void)
{
    for (int end = OUT; end <= IN; end++) {
        ends[end] = close_fd(ends[end]);
        sockets[end] = close_fd(sockets[end]);
    }
}

static bool has_pipe(int device)
{
    struct stat st;
    if (ends[IN] >= 0 || refused)
        return !refused;
    /* Splice only to a character device. A socket in its place would split the response into several messages. */
    refused = fstat(device, &st) < 0 || !S_ISCHR(st.st_mode) || pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0 ||
              fcntl(ends[IN], F_SETPIPE_SZ, PIPE_BYTES) < 0;
    if (refused)
        cvfs_splice_close();
    return !refused;
}

bool cvfs_splice_fits(const struct curvine_piece *p)
{
    return p->n >= PIECE_MIN && p->n <= (getpagesize() == PIPE_PAGE ? PIPE_BYTES : PIPE_BYTES / 2) && p->fd >= 0 &&
           p->p;
}

/*
 * Puts the header into the pipe, and the piece's first `lead` bytes. The pipe has 256 buffers. The header takes one,
 * and so does each page of a file, so a piece of 1 MiB does not fit. But a socket keeps several pages in one buffer,
 * and splices it whole (__splice_segment() in net/core/skbuff.c). So those bytes are copied through a socket.
 */
static bool begin_response(const struct fuse_out_header *head, const struct curvine_piece *p, uint32_t lead)
{
    struct {
        struct fuse_out_header head;
        char lead[LEAD_BYTES];
    } first;
    const ssize_t n = sizeof(first);
    if (!lead)
        return write(ends[IN], head, sizeof(*head)) == (ssize_t)sizeof(*head);
    first.head = *head;
    return (sockets[IN] >= 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, sockets) == 0) &&
           pread(p->fd, first.lead, lead, (off_t)p->fd_offset) == lead &&
           write(sockets[IN], &first, sizeof(first)) == n &&
           splice(sockets[OUT], NULL, ends[IN], NULL, sizeof(first), 0) == n;
}

bool cvfs_splice_respond(int device, uint64_t unique, const struct curvine_piece *p, struct client_stamp stamp)
{
    if (!has_pipe(device))
        return false;
    const struct fuse_out_header head = {.len = (uint32_t)sizeof(head) + p->n, .unique = unique};
    const uint32_t lead = p->n > PIPE_BYTES - 2 * PIPE_PAGE ? LEAD_BYTES : 0, rest = p->n - lead;
    loff_t from = (loff_t)(p->fd_offset + lead);
    bool sent = begin_response(&head, p, lead) && splice(p->fd, &from, ends[IN], NULL, rest, 0) == (ssize_t)rest &&
                !cvfs_copy_finds_hole(p) && client_stamp_holds(stamp) &&
                splice(ends[OUT], NULL, device, NULL, head.len, 0) == (ssize_t)head.len;
    if (!sent)
        cvfs_splice_close(); /* discards what is left in the pipe */
    return sent;
}
