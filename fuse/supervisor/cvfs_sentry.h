/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the *sentry*, a watchdog process that aborts the kernel's connection if a killed supervisor cannot end.
 *
 * The kernel aborts by itself only when the last descriptor of the connection is released (fuse_dev_release() in
 * fs/fuse/dev.c). A thread that writes a notification holds one, and may wait unkillably for a request that no daemon
 * will serve. A cloned device does not help: it keeps the connection too, and with it all unread requests.
 *
 * That thread also keeps the supervisor's other descriptors open. So the sentry waits for a robust mutex, which the
 * kernel releases when the thread that holds it ends. It is neither in the supervisor's process group nor its child.
 */
#pragma once

struct cvfs_sentry;

/* Starts a sentry process that watches the calling thread. abort_fd stays the caller's. argv is that of main(). Errors:
 * errno. */
int cvfs_sentry_new(int abort_fd, char **argv, struct cvfs_sentry **ret);

/* Ends the watchdog process without aborting the connection. Call on the thread that called cvfs_sentry_new(). */
struct cvfs_sentry *cvfs_sentry_free(struct cvfs_sentry *s);
