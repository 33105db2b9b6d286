/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Addresses and sockets for the loop. An address is written "host:port", "[v6]:port", ":port" (like "[::]:port") or
 * "unix:/path". All descriptors made here are non-blocking and close-on-exec. Any thread; only net_resolve may block.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/un.h>

struct net_address {
    socklen_t n;
    union {
        struct sockaddr any;
        struct sockaddr_storage storage;
        struct sockaddr_un local;
    };
};

#define NET_TEXT_MAX       (sizeof(struct sockaddr_un) + 8)
#define NET_CANDIDATES_MAX 8 /* so many addresses of one host name are tried */

/* Parses an address without DNS: numbers, "localhost", "*" and unix paths. default_port is used when the text has
 * none; 0: a port is required (but "host:0" is allowed: any free port). Errors: -EINVAL malformed; -ENAMETOOLONG a
 * unix path of more than 107 bytes; -EADDRNOTAVAIL a name: net_resolve. */
int net_parse(const char *text, uint16_t default_port, struct net_address *ret);

/* Like net_parse(), but also resolves names (getaddrinfo: seconds; call it through io_work). Sets up to limit
 * addresses. Returns how many, at least 1. Errors: those of net_parse; -CV_UNREACHABLE no such name or no response. */
int net_resolve(const char *text, uint16_t default_port, struct net_address *ret, int limit);

/* Formats the address as net_parse() reads it. out has NET_TEXT_MAX bytes. Returns out. */
char *net_text(const struct net_address *address, char *out);

bool net_is_unix(const struct net_address *address);
/* Returns the port of an address that is not a unix socket's. */
uint16_t net_port(const struct net_address *address);

/* Creates a listening socket. For TCP it has SO_REUSEADDR, and accepted sockets inherit TCP_NODELAY. "[::]" accepts
 * both IPv4 and IPv6, and only IPv4 if the kernel has no IPv6. For unix, `mode` is that of the socket file, and a stale
 * file is replaced. Errors: -EADDRINUSE somebody listens there; -EACCES; -EADDRNOTAVAIL. */
int net_listen(const struct net_address *address, mode_t mode, int *ret);

/* Like net_listen(), but waits up to 2 s while the address is in use. When a process with io_uring is killed, the
 * kernel closes its listeners a moment after the process is gone, and it may have been restarted by then. */
int net_listen_at_start(const struct net_address *address, mode_t mode, int *ret);

/* Creates a socket with TCP_NODELAY, for io_connect() to this address. */
int net_socket(const struct net_address *address, int *ret);

/* Creates a connected pair of unix stream sockets. */
int net_pair(int ret[2]);

/* Return a socket's local address, and its peer's. An IPv4 connection to "[::]" has IPv4 addresses. */
int net_local(int fd, struct net_address *ret);
int net_peer(int fd, struct net_address *ret);

/* The credentials of a unix socket's peer, as of its connect. Errors: -ENOTSUP not a unix socket. */
struct net_credentials {
    pid_t pid;
    uid_t uid;
    gid_t gid;
};
int net_credentials(int fd, struct net_credentials *ret);

/* Gets the supplementary groups of a unix socket's peer, as of its connect. Returns how many. Errors: -ENOTSUP not a
 * unix socket; -ERANGE more than limit. */
int net_groups(int fd, gid_t *groups, unsigned limit);

/* Enables TCP keepalive: probes begin after idle_s, and the connection breaks after about idle_s more. */
int net_keepalive(int fd, int idle_s);

/* Makes a TCP connection break when sent data is not acknowledged for so long. Call this after net_keepalive(),
 * which sets that limit too. */
int net_give_up(int fd, uint32_t unacknowledged_ms);

/* Descriptors over a unix socket (SCM_RIGHTS). net_put_fds makes message carry n descriptors, for io_sendmsg; control
 * stays until the op is done, and so do the descriptors, which remain the caller's. net_fd_prepare makes message ready
 * to receive some; net_take_fds moves what arrived to fds (the caller's from then on), closing what is above limit.
 * Returns how many. Errors: -EMFILE some were lost on the way (those that came are closed). */
#define NET_FDS_MAX 16
union net_control {
    size_t align; /* aligns the buffer for struct cmsghdr, which begins with a size_t */
    char space[CMSG_SPACE(NET_FDS_MAX * sizeof(int))];
};
void net_put_fds(struct msghdr *message, union net_control *control, const int *fds, unsigned n);
void net_fd_prepare(struct msghdr *message, union net_control *control);
int net_take_fds(struct msghdr *message, int *fds, unsigned limit);
