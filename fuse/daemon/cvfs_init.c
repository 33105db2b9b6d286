/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Negotiates FUSE_INIT. Our features are an allow-list: a feature the kernel offers and we do not know stays off. Left
 * off on purpose: WRITEBACK_CACHE (it excludes passthrough, and sizes would be the kernel's to decide), AUTO_INVAL_DATA
 * (every write here would drop all pages of its file; cvfs_notify.c drops them when others write), SPLICE_* (buffers
 * are mapped).
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/uio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "client/rpc/client_query.h"
#include "fuse/daemon/cvfs_daemon.h"

#define INIT_WAIT_MS 10000
#define MINOR_MIN    31 /* the oldest protocol version: Linux 5.4 has max_pages, and all structs as we use them */

static const struct feature {
    uint64_t flag;
    const char *name;
} allowed[] = {
    {FUSE_ASYNC_READ, "async_read"},   {FUSE_POSIX_LOCKS, "posix_locks"},
    {FUSE_FLOCK_LOCKS, "flock_locks"}, {FUSE_ATOMIC_O_TRUNC, "atomic_o_trunc"},
    {FUSE_BIG_WRITES, "big_writes"},   {FUSE_EXPORT_SUPPORT, "export_support"},
    {FUSE_DONT_MASK, "dont_mask"},     {FUSE_DO_READDIRPLUS, "readdirplus"},
    {FUSE_ASYNC_DIO, "async_dio"},     {FUSE_PARALLEL_DIROPS, "parallel_dirops"},
    {FUSE_ABORT_ERROR, "abort_error"}, {FUSE_POSIX_ACL, "posix_acl"},
    {FUSE_MAX_PAGES, "max_pages"},     {CVFS_HANDLE_KILLPRIV_V2, "handle_killpriv_v2"},
    {CVFS_INIT_EXT, "init_ext"},       {CVFS_DIRECT_IO_ALLOW_MMAP, "direct_io_allow_mmap"},
    {CVFS_PASSTHROUGH, "passthrough"}, {CVFS_ALLOW_IDMAP, "allow_idmap"},
};

/* Limits the kernel's background requests, so that read-ahead leaves slots and memory to other requests. */
uint32_t cvfs_background_max(const struct cvfs_options *options, uint32_t write_max)
{
    uint64_t reads = cvfs_budget(options).request_bytes * 2 / 3 / min(write_max, CVFS_READ_AHEAD_BYTES);
    return min(max((uint32_t)min(reads, (uint64_t)cvfs_requests_max(options) / 2), 4u),
               host_defaults()->fuse_requests / 4);
}

int cvfs_negotiate(const struct cvfs_options *options, const struct cvfs_init_in *in, uint32_t in_bytes,
                   uint64_t possible, struct cvfs_init_out *out, uint64_t *ret_features)
{
    if (in_bytes < offsetof(struct cvfs_init_in, flags2) || in->major != FUSE_KERNEL_VERSION || in->minor < MINOR_MIN)
        return -EPROTO;
    uint64_t offered = in->flags, features = 0;
    if (offered & CVFS_INIT_EXT && in_bytes >= offsetof(struct cvfs_init_in, unused))
        offered |= (uint64_t)in->flags2 << 32;
    for (size_t i = 0; i < array_size(allowed); i++)
        features |= allowed[i].flag & offered;
    if (!options->acl)
        features &= ~(uint64_t)FUSE_POSIX_ACL;
    if (!options->passthrough || !(possible & CVFS_PASSTHROUGH))
        features &= ~CVFS_PASSTHROUGH;
    if (options->local_locks)
        features &= ~(uint64_t)(FUSE_POSIX_LOCKS | FUSE_FLOCK_LOCKS);
    if (!(features & FUSE_POSIX_ACL)) /* without ACLs, the kernel would not check all that the master does */
        possible = 0;
    if (!options->idmap || !options->allow_other || !(possible & CVFS_ALLOW_IDMAP))
        features &= ~CVFS_ALLOW_IDMAP;
    uint32_t page = (uint32_t)sysconf(_SC_PAGESIZE), write_max = (uint32_t)options->write_bytes_max / page * page;
    uint32_t background = cvfs_background_max(options, write_max);
    *out = (struct cvfs_init_out){
        .major = FUSE_KERNEL_VERSION,
        .minor = min(in->minor, (uint32_t)FUSE_KERNEL_MINOR_VERSION),
        .max_readahead = in->max_readahead,
        .flags = (uint32_t)features,
        .flags2 = (uint32_t)(features >> 32),
        .max_background = (uint16_t)background,
        .congestion_threshold = (uint16_t)(background * 3 / 4),
        .max_write = write_max,
        .time_gran = 1,
        /* The depth is 1, since 2 would forbid overlayfs above the mount. */
        .max_stack_depth = features & CVFS_PASSTHROUGH ? 1 : 0,
        .max_pages = (uint16_t)(write_max / page),
    };
    *ret_features = features | (possible & CVFS_CITES_KERNEL);
    return 0;
}

/* Only root may register a backing file, and cv-mlock finds the mount's files by their device. */
bool cvfs_may_pass_through(const struct cvfs *fs)
{
    return fs->device && geteuid() == 0;
}

static void log_features(const struct cvfs *fs, const struct cvfs_init_in *in)
{
    char text[512] = "";
    size_t n = 0;
    for (size_t i = 0; i < array_size(allowed) && n < sizeof(text); i++)
        if (fs->features & allowed[i].flag)
            n += (size_t)snprintf(text + n, sizeof(text) - n, " %s", allowed[i].name);
    log_info("kernel protocol %u.%u, requests up to %u KiB:%s", in->major, in->minor, fs->write_max / 1024, text);
    if (fs->options->passthrough && !(fs->features & CVFS_PASSTHROUGH))
        log_info("no passthrough: it needs %s",
                 cvfs_may_pass_through(fs) ? "Linux 6.9, built with CONFIG_FUSE_PASSTHROUGH" : "a mount by root");
}

/* Reads the first request from the mount's descriptor, before any thread reads there. */
static int read_init(struct cvfs *fs, struct cvfs_request *r, size_t *ret)
{
    struct pollfd p = {.fd = fs->config.fd, .events = POLLIN};
    uint64_t until = clock_ms() + INIT_WAIT_MS;
    for (;;) {
        uint64_t now = clock_ms();
        int ready = now < until ? poll(&p, 1, (int)(until - now)) : 0;
        if (ready == 0)
            return -ETIMEDOUT;
        ssize_t n =
            ready < 0 ? -1 : read(fs->config.fd, r->slot + CVFS_WRITE_AT, fs->channel.slot_bytes - CVFS_WRITE_AT);
        if (n >= 0) {
            *ret = (size_t)n;
            return 0;
        }
        if (errno != EINTR && errno != EAGAIN && errno != ENOENT)
            return -errno;
    }
}

static int respond(struct cvfs *fs, uint64_t unique, int error, const struct cvfs_init_out *out)
{
    struct fuse_out_header head = {.len = sizeof(head) + (out ? sizeof(*out) : 0), .error = error, .unique = unique};
    struct iovec iov[] = {{&head, sizeof(head)}, {(void *)(uintptr_t)out, sizeof(*out)}};
    return writev(fs->config.fd, iov, out ? 2 : 1) < 0 ? -errno : 0;
}

/* Returns the optional features that cluster and host allow. With id maps only the kernel can check a request's
 * permissions, and only /proc shows its user. */
static uint64_t possible_features(const struct cvfs *fs)
{
    const uint64_t passthrough = cvfs_may_pass_through(fs) ? CVFS_PASSTHROUGH : 0;
    if (!client_may_cite_kernel(fs->config.client))
        return passthrough;
    return passthrough | CVFS_CITES_KERNEL | (cvfs_groups_all_visible() ? CVFS_ALLOW_IDMAP : 0);
}

int cvfs_init_respond(struct cvfs *fs)
{
    struct cvfs_request *r = &fs->channel.requests[0]; /* nobody uses requests yet */
    struct cvfs_init_out out;
    size_t n = 0;
    for (;;) {
        int error = read_init(fs, r, &n);
        if (error < 0)
            return log_error(error, "wait for the kernel's FUSE_INIT");
        const struct fuse_in_header *head = (const void *)(r->slot + CVFS_WRITE_AT);
        if (n < sizeof(*head) || head->opcode != FUSE_INIT)
            return log_error(-EPROTO, "the kernel's first request is not FUSE_INIT");
        const struct cvfs_init_in *in = (const void *)(head + 1);
        if (n >= sizeof(*head) + 2 * sizeof(uint32_t) && in->major > FUSE_KERNEL_VERSION) {
            out = (struct cvfs_init_out){.major = FUSE_KERNEL_VERSION, .minor = FUSE_KERNEL_MINOR_VERSION};
            error = respond(fs, head->unique, 0, &out); /* the kernel repeats FUSE_INIT, in our version */
            if (error < 0)
                return log_error(error, "answer FUSE_INIT");
            continue;
        }
        error =
            cvfs_negotiate(fs->options, in, (uint32_t)(n - sizeof(*head)), possible_features(fs), &out, &fs->features);
        if (error < 0) {
            respond(fs, head->unique, -EPROTO, NULL);
            return log_error(error, "the kernel speaks FUSE protocol %u.%u; at least %u.%u is needed", in->major,
                             in->minor, FUSE_KERNEL_VERSION, MINOR_MIN);
        }
        fs->state->write_max = fs->write_max = out.max_write;
        fs->state->features = fs->features;
        log_features(fs, in);
        error = respond(fs, head->unique, 0, &out);
        return error < 0 ? log_error(error, "answer FUSE_INIT") : 0;
    }
}
