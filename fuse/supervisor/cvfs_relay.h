/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a daemon's notifications to the kernel, in the supervisor. Such a write may wait, unkillably, for a lock that
 * a pending request holds. In the daemon it would keep a killed process from ever ending. Here it waits until the
 * successor has responded to that request. The response to each packet is an i32: 0, or a negative errno. A packet with
 * descriptors starts a helper process instead (cvfs_probe.h), which may wait likewise. It gets no response.
 */
#pragma once

/* Starts a thread that serves socket_fd until its other end is closed. Takes socket_fd, also on an error. Errors:
 * errno. */
int cvfs_relay_start(int socket_fd, int device_fd);
