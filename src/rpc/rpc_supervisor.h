/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol between a mount's supervisor, its daemons and cv (docs/internals/client.md). A supervisor lives as long
 * as its mount and meets every later version. So this is frozen: numbers stay, and each side ignores messages that it
 * does not know.
 *
 * A message is one packet of a SOCK_SEQPACKET socket: u32 type, i32 value, a text without its zero; and descriptors.
 */
#pragma once

#include <stdint.h>

#define SUPERVISOR_SOCKET    "@curvine-supervisor-%d" /* of its pid */
#define SUPERVISOR_DAEMON    "cv-mountd"              /* argv[0] of a daemon that it starts */
#define SUPERVISOR_LINK_FD   3                        /* of such a daemon */
#define SUPERVISOR_REPORT_FD 4                        /* listens for cv stats; may be closed */

enum supervisor_type {
    /* The first message of a connection. */
    SUPERVISOR_HELLO = 1,   /* a daemon */
    SUPERVISOR_RESTART = 2, /* cv. text: the program; "": the one at the path that the supervisor was started from */

    /* To cv. value: 0 and the daemon's pid as text, or a negative code and why. */
    SUPERVISOR_RESTARTED = 3,

    /* To a daemon: its task. */
    SUPERVISOR_MOUNT = 10,
    SUPERVISOR_CHECK = 11, /* the state. Another daemon serves: report whether you could continue. RESUME may follow */
    SUPERVISOR_RESUME =
        12, /* state, device and perhaps the abort file. value: enum supervisor_end of the predecessor */
    SUPERVISOR_FINISH = 13, /* the state. The mount is dead: send the remaining changes, and end the session */

    /* To a daemon that serves. */
    SUPERVISOR_STOP = 20, /* unmount and end */
    SUPERVISOR_RELOAD = 21,
    SUPERVISOR_LEAVE = 22, /* commit and exit for a successor. The response is LEAVING or STAYS */

    /* From a daemon. */
    SUPERVISOR_MOUNTED = 30,  /* descriptors as for RESUME */
    SUPERVISOR_CHECKED = 31,  /* value: 0, or a negative code and why */
    SUPERVISOR_RELAY = 32,    /* a socket for notifications and probes: fuse/supervisor/cvfs_relay.h */
    SUPERVISOR_READY = 33,    /* it serves */
    SUPERVISOR_ALIVE = 34,    /* at least once a second */
    SUPERVISOR_LEAVING = 35,  /* its end follows, and is no crash */
    SUPERVISOR_STAYS = 36,    /* value: a negative code, and why */
    SUPERVISOR_STOPPING = 37, /* the mount ends */
    /* value: the exit status. The daemon continues alone until a master has its last changes. */
    SUPERVISOR_LINGERS = 38,
};

enum supervisor_end {
    SUPERVISOR_LEFT = 0,
    SUPERVISOR_KILLED = 1, /* by somebody else */
    SUPERVISOR_FAULT = 2,  /* it crashed or hung, or nobody knows: a request may be the cause */
};

enum { SUPERVISOR_STATE, SUPERVISOR_DEVICE, SUPERVISOR_ABORT, SUPERVISOR_FDS };

#define SUPERVISOR_RELAY_BYTES 8192

struct supervisor_message {
    uint32_t type;
    int32_t value;
    char text[4096];
    int fds[SUPERVISOR_FDS]; /* -1: none */
};

/* text may be NULL. The descriptors stay the caller's; the first -1 ends them. Errors: errno. */
int supervisor_send(int fd, enum supervisor_type type, int value, const char *text, const int *fds, unsigned count);

/* Waits for a message. Errors: -CV_CLOSED; errno. */
int supervisor_receive(int fd, struct supervisor_message *ret);
void supervisor_message_fini(struct supervisor_message *m); /* closes the descriptors that nobody took */

/* name: a path, or '@' and an abstract name. Return a descriptor. Errors: errno. */
int supervisor_connect(const char *name);
int supervisor_listen(const char *name);
