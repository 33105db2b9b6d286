/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A FUSE file system that does next to nothing, for tests/bench/figures-mount. It shows what the kernel's requests
 * alone cost.
 *
 *     cv-hollow DIR [FILE]     as root; runs until DIR is unmounted
 *
 * One thread answers from memory, with the kernel features that cv-fuse uses. It keeps the first bytes of each file and
 * drops the rest. Every file that is as large as FILE has that one's content, from the page cache. It cannot rename,
 * and it frees nothing.
 */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/hash.h"
#include "fuse/cvfs_proto.h"

#define NODES_MAX (1u << 23)
#define BUCKETS   (1u << 20)
#define IO_BYTES  (1u << 20)
#define PAGE      4096u
#define VALID_S   60

static struct node {
    uint64_t size;
    uint32_t mode, parent; /* parent 0: removed */
    uint32_t first_child, next_sibling, next_in_bucket;
    char name[32], content[32];
} * nodes;
static uint32_t buckets[BUCKETS], node_count = FUSE_ROOT_ID + 1;
static _Alignas(uint64_t) char request[IO_BYTES + PAGE], answer[IO_BYTES];
static char *large, *reply; /* FILE, mapped; the answer, or a part of that */
static uint64_t large_bytes;

static uint32_t *find(uint64_t parent, const char *name)
{
    uint32_t *at = &buckets[hash_bytes(parent, name, strlen(name)) % BUCKETS];
    while (*at && (nodes[*at].parent != parent || strcmp(nodes[*at].name, name) != 0))
        at = &nodes[*at].next_in_bucket;
    return at;
}

static uint32_t make(uint32_t parent, const char *name, uint32_t mode)
{
    if (node_count == NODES_MAX)
        errx(1, "more than %u files", NODES_MAX);
    struct node *n = &nodes[node_count];
    *n = (struct node){.mode = mode, .parent = parent, .next_sibling = nodes[parent].first_child};
    snprintf(n->name, sizeof(n->name), "%.31s", name);
    return *find(parent, name) = nodes[parent].first_child = node_count++;
}

static int remove_name(uint32_t *at)
{
    nodes[*at].parent = 0;
    *at = nodes[*at].next_in_bucket;
    return 0;
}

static struct fuse_entry_out entry_of(uint32_t id)
{
    return (struct fuse_entry_out){.nodeid = id,
                                   .entry_valid = VALID_S,
                                   .attr_valid = VALID_S,
                                   .attr = {.ino = id, .size = nodes[id].size, .mode = nodes[id].mode, .nlink = 1}};
}

/* Put a struct into the answer at this offset. Gives the offset after it. */
#define PUT(at, type, ...)                                                                                             \
    (memcpy(answer + (at), &(struct type[]){__VA_ARGS__}, sizeof(struct type)), (int)((at) + sizeof(struct type)))

static int list(const struct node *directory, const struct fuse_read_in *in)
{
    size_t n = 0;
    for (uint32_t id = in->offset ? nodes[in->offset].next_sibling : directory->first_child; id;
         id = nodes[id].next_sibling) {
        const struct fuse_entry_out entry = entry_of(id);
        const struct fuse_dirent name = {id, id, (uint32_t)strlen(nodes[id].name), nodes[id].mode >> 12};
        size_t bytes = sizeof(entry) + FUSE_DIRENT_SIZE(&name);
        if (n + bytes > in->size)
            break;
        memcpy(mempcpy(mempcpy(answer + n, &entry, sizeof(entry)), &name, FUSE_NAME_OFFSET), nodes[id].name,
               name.namelen);
        n += nodes[id].parent ? bytes : 0;
    }
    return (int)n;
}

static int init(const struct fuse_init_in *in)
{
    uint32_t flags = FUSE_ASYNC_READ | FUSE_ATOMIC_O_TRUNC | FUSE_BIG_WRITES | FUSE_DO_READDIRPLUS |
                     FUSE_PARALLEL_DIROPS | FUSE_MAX_PAGES | FUSE_HANDLE_KILLPRIV_V2;
    return PUT(0, fuse_init_out,
               {FUSE_KERNEL_VERSION, FUSE_KERNEL_MINOR_VERSION, in->max_readahead, flags & in->flags,
                .max_background = 64, .congestion_threshold = 48, .max_write = IO_BYTES, .max_pages = IO_BYTES / PAGE});
}

/* Returns the bytes of the answer, or an error. */
static int serve(const struct fuse_in_header *head)
{
    const void *arg = head + 1;
    const struct fuse_create_in *create = arg;
    const struct fuse_mkdir_in *directory = arg;
    const struct fuse_read_in *from = arg;
    const struct fuse_write_in *to = arg;
    uint32_t id = (uint32_t)head->nodeid;
    struct node *n = &nodes[id];
    switch (head->opcode) {
    case FUSE_INIT: return init(arg);
    case FUSE_LOOKUP: return *find(id, arg) ? PUT(0, fuse_entry_out, entry_of(*find(id, arg))) : -ENOENT;
    case FUSE_GETATTR:
    case FUSE_SETATTR: return PUT(0, fuse_attr_out, {.attr_valid = VALID_S, .attr = entry_of(id).attr});
    case FUSE_MKDIR:
        return PUT(0, fuse_entry_out, entry_of(make(id, (const char *)(directory + 1), S_IFDIR | directory->mode)));
    case FUSE_CREATE:
        (void)PUT(0, fuse_entry_out, entry_of(make(id, (const char *)(create + 1), create->mode)));
        return PUT(sizeof(struct fuse_entry_out), fuse_open_out, {.open_flags = CVFS_FOPEN_DIRECT_IO});
    case FUSE_OPEN:
    case FUSE_OPENDIR: return PUT(0, fuse_open_out, {.open_flags = CVFS_FOPEN_KEEP_CACHE | CVFS_FOPEN_NOFLUSH});
    case FUSE_WRITE:
        if (to->offset == 0)
            memcpy(n->content, to + 1, sizeof(n->content));
        n->size = max(n->size, to->offset + to->size);
        return PUT(0, fuse_write_out, {.size = to->size});
    case FUSE_READ:
        if (n->size == large_bytes && from->offset < large_bytes)
            reply = large + from->offset;
        memcpy(answer, n->content, sizeof(n->content));
        return (int)min((uint64_t)from->size, n->size - min(n->size, from->offset));
    case FUSE_READDIRPLUS: return list(n, arg);
    case FUSE_UNLINK:
    case FUSE_RMDIR: return remove_name(find(id, arg));
    case FUSE_STATFS: return PUT(0, fuse_statfs_out, {.st.bsize = PAGE});
    case FUSE_GETXATTR: return -ENODATA;
    case FUSE_FLUSH:
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR: return 0;
    default: return -ENOSYS;
    }
}

static void map_large(const char *path)
{
    struct stat st;
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) < 0)
        err(1, "%s", path);
    large_bytes = (uint64_t)st.st_size;
    large = mmap(NULL, large_bytes, PROT_READ, MAP_SHARED | MAP_POPULATE, fd, 0);
    if (large == MAP_FAILED)
        err(1, "map %s", path);
}

int main(int argc, char **argv)
{
    char options[100];
    if (argc != 2 && argc != 3)
        errx(2, "usage: cv-hollow DIR [FILE]");
    if (argc == 3)
        map_large(argv[2]);
    int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    snprintf(options, sizeof(options), "fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions", fd);
    nodes = calloc(NODES_MAX, sizeof(*nodes));
    if (fd < 0 || !nodes || mount("hollow", argv[1], "fuse", MS_NOSUID | MS_NODEV, options) < 0)
        err(1, "mount %s", argv[1]);
    nodes[FUSE_ROOT_ID].mode = S_IFDIR | 0755;
    while (read(fd, request, sizeof(request)) > 0) {
        const struct fuse_in_header *head = (const void *)request;
        if (head->opcode == FUSE_FORGET || head->opcode == FUSE_BATCH_FORGET)
            continue;
        reply = answer;
        int r = serve(head);
        size_t n = (size_t)max(r, 0);
        struct fuse_out_header out = {(uint32_t)(sizeof(out) + n), min(r, 0), head->unique};
        if (writev(fd, (struct iovec[]){{&out, sizeof(out)}, {reply, n}}, 2) < 0 && errno != ENOENT)
            break;
    }
    return errno != ENODEV;
}
