/* SPDX-License-Identifier: Apache-2.0 */
/* Annotations for the thread sanitizer. It knows that send(2) happens before the recv(2) of its bytes, but it needs
 * these macros for io_uring and splice(2). */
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
