/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, maps and checks the state file: see cvfs_state.h. */
#include "fuse/cvfs_state.h"

#include <assert.h>
#include <errno.h>
#include <sys/mman.h>

#include "base/error.h"

static_assert(sizeof(struct cvfs_record) == 88 && sizeof(struct cvfs_handle_row) == 136 &&
                  sizeof(struct cvfs_waiter_row) == 96 && sizeof(struct cvfs_place) == 8192 &&
                  sizeof(struct change_log) == 65576 && offsetof(struct cvfs_state, session) == 12352 &&
                  CVFS_LOG_BYTES + CVFS_PROVISIONAL_BYTES == 5u << 20 &&
                  PROVISIONAL_LOG_BYTES <= CVFS_PROVISIONAL_BYTES,
              "a change of the layout needs a new number");

static size_t size_of(uint64_t slot_bytes, uint32_t request_count)
{
    return CVFS_SLOTS_AT + slot_bytes * request_count;
}

/* Maps the state file. It is left out of core dumps, which would fill all its holes. */
static int map(int fd, size_t size, struct cvfs_state **ret)
{
    void *p = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, fd, 0);
    if (p == MAP_FAILED)
        return -errno;
    (void)madvise(p, size, MADV_DONTDUMP);
    (void)madvise(p, size, MADV_NOHUGEPAGE);
    *ret = p;
    return 0;
}

int cvfs_state_new(const struct cvfs_options *options, int *ret_fd, struct cvfs_state **ret)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint64_t slot_bytes = (CVFS_DATA_AT + options->write_bytes_max + page - 1) / page * page;
    size_t size = size_of(slot_bytes, cvfs_requests_max(options));
    struct cvfs_state *s = NULL;
    assert(change_log_size() <= CVFS_LOG_BYTES && cvfs_requests_max(options) <= CVFS_REQUESTS_MAX);
    int fd cleanup(closep) = memfd_create("cv-fuse-state", MFD_CLOEXEC);
    int r = fd < 0 || ftruncate(fd, (off_t)size) < 0 ? -errno : map(fd, size, &s);
    if (!s)
        return r;
    memcpy(s->magic, CVFS_STATE_MAGIC, sizeof(s->magic));
    s->layout = CVFS_STATE_LAYOUT;
    s->request_count = cvfs_requests_max(options);
    s->slot_bytes = slot_bytes;
    s->write_max = (uint32_t)(options->write_bytes_max / page * page);
    change_log_init(cvfs_state_log(s));
    *ret_fd = take_fd(fd);
    *ret = s;
    return 0;
}

static bool is_sound(struct cvfs_state *s)
{
    const struct change_log *log = cvfs_state_log(s);
    return s->slots_used <= s->request_count && s->handles_used <= CVFS_HANDLES_MAX &&
           s->waiters_used <= CVFS_WAITERS_MAX && CVFS_DATA_AT + s->write_max <= s->slot_bytes && log->capacity &&
           log->capacity <= CVFS_LOG_BYTES - sizeof(*log) && !s->point[PATH_MAX - 1] && !s->masters[PATH_MAX - 1] &&
           !s->config[PATH_MAX - 1];
}

int cvfs_state_open(int fd, struct cvfs_state **ret)
{
    struct {
        char magic[8];
        uint32_t layout, request_count;
        uint64_t slot_bytes;
    } head;
    struct stat st;
    struct cvfs_state *s cleanup(cvfs_state_free_p) = NULL;
    if (fstat(fd, &st) < 0)
        return -errno;
    if (pread(fd, &head, sizeof(head), 0) != sizeof(head) || memcmp(head.magic, CVFS_STATE_MAGIC, 8) != 0)
        return -CV_BAD_FORMAT;
    if (head.layout != CVFS_STATE_LAYOUT)
        return -CV_FORMAT_TOO_NEW;
    if (head.request_count > CVFS_REQUESTS_MAX || head.slot_bytes > UINT32_MAX ||
        size_of(head.slot_bytes, head.request_count) != (size_t)st.st_size)
        return -CV_BAD_FORMAT;
    int r = map(fd, (size_t)st.st_size, &s);
    if (!s)
        return r;
    if (!is_sound(s))
        return -CV_BAD_FORMAT;
    *ret = take(s);
    return 0;
}

struct cvfs_state *cvfs_state_free(struct cvfs_state *s)
{
    if (s)
        munmap(s, size_of(s->slot_bytes, s->request_count));
    return NULL;
}
