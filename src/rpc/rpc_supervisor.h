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

#define SUPERVISOR_SOCKET    "@curvine-supervisor-%d" /* an abstract socket; %d is the supervisor's pid */
#define SUPERVISOR_DAEMON    "cv-mountd"              /* argv[0] of the daemons that a supervisor starts */
#define SUPERVISOR_LINK_FD   3 /* a daemon inherits its connection to the supervisor at this descriptor */
#define SUPERVISOR_REPORT_FD 4 /* a daemon inherits the listener for cv stats here; may be closed */

enum supervisor_type {
    /* The first message of a connection. */
    SUPERVISOR_HELLO = 1, /* a daemon introduces itself */
    /* cv requests a restart of the mount's daemon. text: the path of the new program; "": the path that the supervisor
     * was started from. */
    SUPERVISOR_RESTART = 2,

    /* The response to cv. value: 0 and the daemon's pid as text, or a negative code and its reason. */
    SUPERVISOR_RESTARTED = 3,

    /* The supervisor sends one of the next four messages to a new daemon, to give it its task. */
    SUPERVISOR_MOUNT = 10,
    /* Asks whether the new daemon could take over from the one that serves. Carries the descriptor of the mount's
     * state. RESUME may follow. */
    SUPERVISOR_CHECK = 11,
    SUPERVISOR_RESUME =
        12, /* descriptors: state, device, perhaps the abort file. value: the predecessor's supervisor_end */
    SUPERVISOR_FINISH = 13, /* the mount is dead: send the changes left in the attached state, and end the session */

    /* From the supervisor to a daemon that serves. */
    SUPERVISOR_STOP = 20, /* unmount and end */
    SUPERVISOR_RELOAD = 21,
    SUPERVISOR_LEAVE = 22, /* commit and exit for a successor. The response is LEAVING or STAYS */

    /* From a daemon to the supervisor. */
    SUPERVISOR_MOUNTED = 30,  /* the daemon has mounted; descriptors as for SUPERVISOR_RESUME */
    SUPERVISOR_CHECKED = 31,  /* the response to CHECK. value: 0, or a negative code and its reason */
    SUPERVISOR_RELAY = 32,    /* carries the socket of fuse/supervisor/cvfs_relay.h */
    SUPERVISOR_READY = 33,    /* the daemon serves the mount */
    SUPERVISOR_ALIVE = 34,    /* the daemon's heartbeat, at least once a second */
    SUPERVISOR_LEAVING = 35,  /* the daemon is about to exit, which is no crash */
    SUPERVISOR_STAYS = 36,    /* the daemon refuses to leave. value: a negative code; text: the reason */
    SUPERVISOR_STOPPING = 37, /* the mount ends */
    /* The daemon keeps running without its supervisor until a master has its last changes. value: the exit status. */
    SUPERVISOR_LINGERS = 38,
};

enum supervisor_end {
    SUPERVISOR_LEFT = 0,
    SUPERVISOR_KILLED = 1, /* another process has killed the daemon */
    SUPERVISOR_FAULT = 2,  /* the daemon crashed or hung, or the cause is unknown, so a request may be to blame */
};

enum { SUPERVISOR_STATE, SUPERVISOR_DEVICE, SUPERVISOR_ABORT, SUPERVISOR_FDS };

#define SUPERVISOR_RELAY_BYTES 8192

struct supervisor_message {
    uint32_t type;
    int32_t value;
    char text[4096];
    int fds[SUPERVISOR_FDS]; /* -1: none */
};

/* Sends a message. text may be NULL. The descriptors stay the caller's; the first -1 ends them. Errors: errno. */
int supervisor_send(int fd, enum supervisor_type type, int value, const char *text, const int *fds, unsigned count);

/* Waits for a message. Errors: -CV_CLOSED; errno. */
int supervisor_receive(int fd, struct supervisor_message *ret);
void supervisor_message_fini(struct supervisor_message *m); /* closes the descriptors that nobody took */

/* These functions return a socket for `name`, which is a path, or '@' and an abstract name. Errors: errno. */
int supervisor_connect(const char *name);
int supervisor_listen(const char *name);
