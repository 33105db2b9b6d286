/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For LD_PRELOAD (tests/bench/figures-cores). The file ODD_THREADS has two numbers of 64 bits:
 *
 *      the processor time, in ns, that threads have spent standing in for a loop; only they try a lock
 *      how many ns a thread is to sleep for each MiB that it checksums. Sleeps overlap as work on many cores would
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define REAL(f)                                                                                                        \
    ({                                                                                                                 \
        static typeof(f) *real;                                                                                        \
        real ?: (real = (typeof(f) *)dlsym(RTLD_NEXT, #f));                                                            \
    })

static struct {
    _Atomic uint64_t helped_ns, sleep_ns;
} * shared;
static _Thread_local pthread_mutex_t *tried;
static _Thread_local uint64_t began_ns, summed;

__attribute__((constructor)) static void map_file(void)
{
    const int fd = open(getenv("ODD_THREADS") ?: "", O_RDWR | O_CLOEXEC);
    shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED)
        abort();
    close(fd);
}

static uint64_t cpu_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

int pthread_mutex_trylock(pthread_mutex_t *mutex)
{
    const int r = REAL(pthread_mutex_trylock)(mutex);
    if (r == 0) {
        tried = mutex;
        began_ns = cpu_ns();
    }
    return r;
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    if (mutex == tried) {
        shared->helped_ns += cpu_ns() - began_ns;
        tried = NULL;
    }
    return REAL(pthread_mutex_unlock)(mutex);
}

unsigned int crc32_iscsi(unsigned char *buffer, int len, unsigned int init_crc)
{
    for (summed += (uint64_t)len; summed >= 1 << 20; summed -= 1 << 20)
        if (shared->sleep_ns)
            nanosleep(&(struct timespec){.tv_nsec = (long)shared->sleep_ns}, NULL);
    return REAL(crc32_iscsi)(buffer, len, init_crc);
}
