/* SPDX-License-Identifier: Apache-2.0 */
/* Drops the kernel's pages when a silent daemon's lease ends: see cvfs_expire.h. */
#include "fuse/supervisor/cvfs_expire.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/thread.h"
#include "client/curvine.h"
#include "fuse/coherence/cvfs_notification.h"
#include "fuse/cvfs_state.h"

#define THREADS_MAX 256u
#define STACK_BYTES (256u << 10)

struct expiry {
    struct cvfs_state *state;
    int device_fd;
    _Atomic uint32_t refs, next_row;
};

static bool read_field(int fd, void *p, size_t n, size_t offset)
{
    return pread(fd, p, n, (off_t)offset) == (ssize_t)n;
}

uint64_t cvfs_expire_due_ms(int state_fd)
{
    uint32_t layout = 0, lease_ms = 0;
    uint64_t notified_ns = 0;
    const bool known =
        read_field(state_fd, &layout, sizeof(layout), offsetof(struct cvfs_state, layout)) &&
        layout == CVFS_STATE_LAYOUT &&
        read_field(state_fd, &lease_ms, sizeof(lease_ms), offsetof(struct cvfs_state, session.lease_ms)) &&
        read_field(state_fd, &notified_ns, sizeof(notified_ns), offsetof(struct cvfs_state, session.last_contact_ns));
    return known && notified_ns ? notified_ns / NS_PER_MS + lease_ms - lease_ms / 10 : UINT64_MAX;
}

static bool may_become_old(const struct cvfs_handle_row *row)
{
    return row->generation & 1 && S_ISREG(row->mode) && (row->flags & O_ACCMODE) != O_WRONLY &&
           !(row->file.attr_flags & CURVINE_READ_ONLY);
}

static void unref(struct expiry *x)
{
    if (--x->refs)
        return;
    close_fd(x->device_fd);
    cvfs_state_free(x->state);
    free(x);
}

static void drop(const struct expiry *x, uint64_t inode)
{
    struct {
        struct fuse_out_header head;
        struct fuse_notify_inval_inode_out what;
    } out = {{.len = sizeof(out), .error = FUSE_NOTIFY_INVAL_INODE}, {.ino = inode}};
    x->state->drops_begun++;
    (void)cvfs_notification_write(x->device_fd, &out, sizeof(out)); /* the file may have been closed */
    x->state->drops_ended++;
}

static void *run(void *arg)
{
    struct expiry *x = arg;
    for (uint32_t i; (i = x->next_row++) < x->state->handles_used;)
        if (may_become_old(&x->state->handles[i]))
            drop(x, x->state->handles[i].inode);
    unref(x);
    return NULL;
}

int cvfs_expire_pages(int state_fd, int device_fd)
{
    struct expiry *x = calloc(1, sizeof(*x));
    if (!x)
        return -ENOMEM;
    x->refs = 1;
    x->device_fd = fcntl(device_fd, F_DUPFD_CLOEXEC, 0);
    int r = x->device_fd < 0 ? -errno : cvfs_state_open(state_fd, &x->state);
    for (uint32_t i = 0; r == 0 && x->state && i < THREADS_MAX && x->next_row < x->state->handles_used; i++) {
        x->refs++;
        r = thread_spawn("expire", STACK_BYTES, run, x, NULL);
        x->refs -= r < 0;
    }
    unref(x);
    return r;
}
