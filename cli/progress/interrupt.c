/* SPDX-License-Identifier: Apache-2.0 */
/* Handles Ctrl-C and SIGTERM in long commands (interrupt.h). */
#include "cli/progress/interrupt.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/thread.h"
#include "cli/cli.h"

#define PATIENCE_US 500000 /* how long the command gets to end by itself after a signal */
#define HELD_TIMES  6

static _Atomic bool held;
static volatile sig_atomic_t caught;
static int wake_fd = -1;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the callback, and is held while it runs */
static void (*interrupt_handler)(void *arg);
static void *interrupt_arg;

static void on_signal(int signal_number)
{
    unsigned long long one = 1;
    caught = 1;
    ssize_t n = write(wake_fd, &one, sizeof(one));
    (void)n; /* the write fails only if the eventfd is full, and then the watcher is awake */
}

static void *watch(void *arg)
{
    unsigned long long n;
    while (read(wake_fd, &n, sizeof(n)) != sizeof(n))
        ;
    usleep(PATIENCE_US);
    for (unsigned i = 0; held && i < HELD_TIMES; i++)
        usleep(PATIENCE_US);
    pthread_mutex_lock(&mutex); /* never unlocked, so that no other message follows */
    if (interrupt_handler)
        interrupt_handler(interrupt_arg);
    fflush(stdout);
    _exit(failure_report(CLI_FAILED));
}

void interrupt_catch(void (*on_interrupt)(void *arg), void *arg)
{
    pthread_mutex_lock(&mutex);
    interrupt_handler = on_interrupt;
    interrupt_arg = arg;
    pthread_mutex_unlock(&mutex);
    if (wake_fd >= 0)
        return;
    wake_fd = eventfd(0, EFD_CLOEXEC);
    if (wake_fd < 0 || thread_spawn("interrupt", 0, watch, NULL, NULL) < 0)
        return; /* the signals then keep their default action */
    const struct sigaction a = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND | SA_RESTART};
    sigaction(SIGINT, &a, NULL);
    sigaction(SIGTERM, &a, NULL);
}

void interrupt_clear_message(void)
{
    pthread_mutex_lock(&mutex);
    interrupt_handler = NULL;
    pthread_mutex_unlock(&mutex);
}

void interrupt_hold(bool hold)
{
    held = hold;
}

bool interrupted(void)
{
    return caught;
}
