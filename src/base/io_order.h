/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the thread sanitizer that a send happens before the receive of its bytes. It knows that for send(2) and
 * recv(2), but needs these macros for io_uring and splice(2). */
#pragma once

#include <unistd.h>

#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#define IO_SENDING()  __tsan_release(&environ) /* any address that all threads know will do */
#define IO_RECEIVED() __tsan_acquire(&environ)
#else
#define IO_SENDING()  ((void)0)
#define IO_RECEIVED() ((void)0)
#endif
