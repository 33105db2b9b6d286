/* SPDX-License-Identifier: Apache-2.0 */
/* Responds to a READ by splicing the pages of a worker's file: see cvfs_splice.h. */
#include "fuse/ops/cvfs_splice.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "fuse/ops/cvfs_copy.h"

#define PIECE_MIN  (64u << 10)           /* for a smaller piece, the copy is cheaper than two more system calls */
#define PIPE_BYTES (2 * CVFS_SPLICE_MAX) /* the pipe is larger than a piece, because the header takes a page */

enum { OUT, IN };
static _Thread_local int ends[2] = {-1, -1};
static _Thread_local bool refused;

void cvfs_splice_close(void)
{
    ends[OUT] = close_fd(ends[OUT]);
    ends[IN] = close_fd(ends[IN]);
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
    return p->n >= PIECE_MIN && p->n <= CVFS_SPLICE_MAX && p->fd >= 0 && p->p;
}

bool cvfs_splice_respond(int device, uint64_t unique, const struct curvine_piece *p, struct client_stamp stamp)
{
    if (!has_pipe(device))
        return false;
    const struct fuse_out_header head = {.len = (uint32_t)sizeof(head) + p->n, .unique = unique};
    loff_t from = (loff_t)p->fd_offset;
    bool sent = write(ends[IN], &head, sizeof(head)) == (ssize_t)sizeof(head) &&
                splice(p->fd, &from, ends[IN], NULL, p->n, 0) == (ssize_t)p->n && !cvfs_copy_finds_hole(p) &&
                client_stamp_holds(stamp) && splice(ends[OUT], NULL, device, NULL, head.len, 0) == (ssize_t)head.len;
    if (!sent)
        cvfs_splice_close(); /* discards what is left in the pipe */
    return sent;
}
