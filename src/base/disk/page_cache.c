/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the page cache with cachestat(2) or mincore(2) (page_cache.h). */
#include "base/disk/page_cache.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/disk/file_view.h"

#define STEP_PAGES   256
#define UID_UNMAPPED 65534 /* the uid that a user namespace shows for an unmapped owner; its root has no rights there */

#if !defined(SYS_cachestat) && (defined(__x86_64__) || defined(__aarch64__) || defined(__powerpc64__))
#define SYS_cachestat 451
#endif

static bool queries_under_filter;
static atomic_bool cachestat_works; /* cachestat(2) has found pages, and has not been refused since */

void page_cache_query_under_filter(void)
{
    queries_under_filter = true;
}

static bool acts_as_any_owner(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};
    return syscall(SYS_capget, &header, sets) == 0 && sets[0].effective & 1u << CAP_FOWNER;
}

bool page_cache_may_query(uid_t owner)
{
    if (!queries_under_filter && prctl(PR_GET_SECCOMP) > 0)
        return false;
    return geteuid() == owner || (owner != UID_UNMAPPED && acts_as_any_owner());
}

/* Checks the range with cachestat(2), the fast way since Linux 6.5. Its "no" is not reliable, because it finds
 * nothing through an overlay file system. */
static bool cachestat_has(int fd, uint64_t offset, size_t n)
{
#ifdef SYS_cachestat
    static atomic_bool refused;
    const uint64_t page = (uint64_t)getpagesize(), range[2] = {offset, n};
    uint64_t counts[5]; /* the first is the number of cached pages */
    if (atomic_load_explicit(&refused, memory_order_relaxed))
        return false;
    if (syscall(SYS_cachestat, fd, range, counts, 0) == 0) {
        if (counts[0] && !cachestat_works)
            cachestat_works = true;
        return counts[0] == (offset + n - 1) / page - offset / page + 1;
    }
    /* Stop using cachestat(2) after any error that a seccomp filter may have given. Only EOPNOTSUPP and EBADF concern
     * just this file. */
    if (errno != EOPNOTSUPP && errno != EBADF) {
        refused = true;
        cachestat_works = false;
    }
#endif
    return false;
}

bool page_cache_is_quick(void)
{
#ifdef SYS_cachestat
    return syscall(SYS_cachestat, -1, NULL, NULL, 0) < 0 && errno == EBADF;
#else
    return false;
#endif
}

static bool mincore_has(const void *mapped, size_t n)
{
    const uintptr_t page = (uintptr_t)getpagesize(), end = (uintptr_t)mapped + n;
    for (uintptr_t at = (uintptr_t)mapped / page * page; n && at < end; at += STEP_PAGES * page) {
        unsigned char there[STEP_PAGES], all = 1;
        size_t pages = min((end - at + page - 1) / page, (uintptr_t)STEP_PAGES);
        if (mincore((void *)at, pages * page, there) < 0)
            return false;
        for (size_t i = 0; i < pages; i++)
            all &= there[i];
        if (!all)
            return false;
    }
    return true;
}

static bool map_and_query(int fd, uint64_t offset, size_t n)
{
    const char *view = file_view_get(fd, offset + n);
    if (view)
        return mincore_has(view + offset, n);
    size_t skew = offset % (uint64_t)getpagesize();
    char *p = mmap(NULL, skew + n, PROT_READ, MAP_SHARED, fd, (off_t)(offset - skew));
    if (p == MAP_FAILED)
        return false;
    bool has = mincore_has(p + skew, n);
    munmap(p, skew + n);
    return has;
}

bool page_cache_has(int fd, uint64_t offset, size_t n, const void *mapped)
{
    struct stat st;
    if (!n || cachestat_has(fd, offset, n) || (mapped ? mincore_has(mapped, n) : map_and_query(fd, offset, n)))
        return true;
    if (fstat(fd, &st) < 0 || (uint64_t)st.st_size >= offset + n)
        return false;
    return (uint64_t)st.st_size <= offset || map_and_query(fd, offset, (uint64_t)st.st_size - offset);
}

bool page_cache_surely_has(int fd, uint64_t offset, size_t n)
{
    return n && cachestat_works ? cachestat_has(fd, offset, n) : page_cache_has(fd, offset, n, NULL);
}
