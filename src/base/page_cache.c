/* SPDX-License-Identifier: Apache-2.0 */
#include "base/page_cache.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"

#define STEP_PAGES 256

bool page_cache_has(const void *mapped, size_t n)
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

static bool map_and_ask(int fd, uint64_t offset, size_t n)
{
    size_t skew = offset % (uint64_t)getpagesize();
    char *p = mmap(NULL, skew + n, PROT_READ, MAP_SHARED, fd, (off_t)(offset - skew));
    if (p == MAP_FAILED)
        return false;
    bool has = page_cache_has(p + skew, n);
    munmap(p, skew + n);
    return has;
}

bool page_cache_has_file(int fd, uint64_t offset, size_t n)
{
    struct stat st;
    if (!n || map_and_ask(fd, offset, n))
        return true;
    if (fstat(fd, &st) < 0 || (uint64_t)st.st_size >= offset + n)
        return false;
    return (uint64_t)st.st_size <= offset || map_and_ask(fd, offset, (uint64_t)st.st_size - offset);
}
