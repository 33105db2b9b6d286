/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An HTTP relay that makes a service on loopback look far away. Each request is passed on MS later, and each connection
 * carries at most MIB a second, as that of a large object store does. Bodies go through a pipe, which leaves the
 * processor to what is measured.
 *
 *      cv-far --listen PORT --to PORT [--ms 20] [--mib 40] [--stall TEXT] [--stall-seconds 2] [--gate TEXT FILE]
 *      [--most N]
 *
 *      --stall   of the requests whose line has TEXT, numbers 20, 120, 220 ... wait longer
 *      --gate    requests whose line has TEXT wait while FILE exists
 *      --most    with more requests in flight, the answer to a GET is "503 SlowDown"
 *
 * Prints "ready". Then "VERB IN_FLIGHT PATH" for each request, where VERB may be LIST; "bytes N" for bodies; "refused"
 * for a 503.
 */
#include <err.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/thread.h"

#define PIECE_BYTES ((size_t)256 << 10)
#define HEAD_BYTES  (32u << 10)

static struct {
    double listen, to, ms, mib, stall_seconds, most;
    const char *stall, *blocker, *gate_file;
} o = {.ms = 20, .mib = 40, .stall_seconds = 2};

static _Atomic unsigned in_flight, stall_number;

struct relay {
    int client, server, pipe[2];
    char head[HEAD_BYTES];
};

/* In one write, so that the lines of threads do not mix. */
__attribute__((format(printf, 1, 2))) static void say(const char *format, ...)
{
    char line[HEAD_BYTES];
    va_list args;
    va_start(args, format);
    const int n = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    if (n < 0 || write(STDOUT_FILENO, line, strlen(line)) < 0)
        err(1, "print");
}

static void sleep_until(uint64_t began_ns, double seconds)
{
    const uint64_t due_ns = began_ns + (uint64_t)(seconds * NS_PER_S), now = clock_ns();
    if (now < due_ns)
        nanosleep(&(struct timespec){(time_t)((due_ns - now) / NS_PER_S), (long)((due_ns - now) % NS_PER_S)}, NULL);
}

/* ---- messages. False: a side has closed its connection ---- */

static bool send_text(int to, const char *text)
{
    return send(to, text, strlen(text), 0) == (ssize_t)strlen(text);
}

/* What follows the mark stays in the socket. */
static bool read_through(int from, const char *mark, char text[HEAD_BYTES])
{
    for (size_t have = 0;;) {
        ssize_t n = recv(from, text + have, min(HEAD_BYTES - 1 - have, (size_t)2048), MSG_PEEK);
        const char *end = n > 0 ? memmem(text, have + (size_t)n, mark, strlen(mark)) : NULL;
        if (end)
            n = end + strlen(mark) - (text + have);
        if (n <= 0 || recv(from, text + have, (size_t)n, MSG_WAITALL) != n)
            return false;
        have += (size_t)n;
        text[have] = '\0';
        if (end)
            return true;
    }
}

static bool pass_bytes(const struct relay *r, int from, int to, size_t count)
{
    const uint64_t began_ns = clock_ns();
    size_t sent = 0;
    ssize_t n = 0;
    while (sent < count && !n && (n = splice(from, NULL, r->pipe[1], NULL, min(count - sent, PIECE_BYTES), 0)) > 0) {
        sent += (size_t)n;
        sleep_until(began_ns, (double)sent / (o.mib * (1 << 20)));
        for (ssize_t step; n && (step = splice(r->pipe[0], NULL, to, NULL, (size_t)n, 0)) > 0;)
            n -= step;
    }
    say("bytes %zu\n", sent);
    return sent == count && !n;
}

static bool pass_body(struct relay *r, int from, int to)
{
    const char *length = strcasestr(r->head, "\ncontent-length:");
    if (length)
        return pass_bytes(r, from, to, strtoull(strchr(length, ':') + 1, NULL, 10));
    for (bool more = strcasestr(r->head, "\ntransfer-encoding: chunked"); more;) {
        if (!read_through(from, "\n", r->head) || !send_text(to, r->head))
            return false;
        const size_t size = strtoull(r->head, NULL, 16);
        if (!pass_bytes(r, from, to, size + 2))
            return false;
        more = size;
    }
    return true;
}

/* ---- one request ---- */

static bool is_listing(const char *path)
{
    return strstr(path, "?prefix=") || strstr(path, "&prefix=") || strstr(path, "?list-type=") ||
           strstr(path, "&list-type=");
}

static void delay(const char *verb, const char *path)
{
    char line[HEAD_BYTES];
    snprintf(line, sizeof(line), "%s %s", verb, path);
    if (o.stall && strstr(line, o.stall) && ++stall_number % 100 == 20)
        sleep_until(clock_ns(), o.stall_seconds);
    while (o.blocker && strstr(line, o.blocker) && access(o.gate_file, F_OK) == 0)
        sleep_until(clock_ns(), 0.05);
    sleep_until(clock_ns(), o.ms / 1000);
}

static bool pass_request(struct relay *r, unsigned flying)
{
    char method[16], path[16384];
    if (sscanf(r->head, "%15s %16383s", method, path) != 2)
        return false;
    const char *verb = strcmp(method, "GET") == 0 && is_listing(path) ? "LIST" : method;
    say("%s %u %s\n", verb, flying, path);
    if (o.most > 0 && flying > o.most && strcmp(verb, "GET") == 0) {
        say("refused\n");
        return send_text(r->client, "HTTP/1.1 503 Slow Down\r\nContent-Length: 0\r\n\r\n");
    }
    delay(verb, path);
    if (!send_text(r->server, r->head) ||
        (strcasestr(r->head, "\nexpect: 100") && !send_text(r->client, "HTTP/1.1 100 Continue\r\n\r\n")) ||
        !pass_body(r, r->client, r->server))
        return false;
    do {
        if (!read_through(r->server, "\r\n\r\n", r->head))
            return false;
    } while (strncmp(r->head, "HTTP/1.1 100", 12) == 0);
    return send_text(r->client, r->head) && (strcmp(verb, "HEAD") == 0 || pass_body(r, r->server, r->client));
}

/* ---- connections ---- */

static struct sockaddr_in loopback(double port)
{
    return (struct sockaddr_in){AF_INET, htons((uint16_t)port), {htonl(INADDR_LOOPBACK)}};
}

static void *serve(void *arg)
{
    struct relay *r cleanup(freep) = arg;
    const struct sockaddr_in to = loopback(o.to);
    r->server = socket(AF_INET, SOCK_STREAM, 0);
    if (r->server < 0 || pipe(r->pipe) < 0)
        err(1, "open a socket and a pipe");
    (void)fcntl(r->pipe[0], F_SETPIPE_SZ, (int)PIECE_BYTES);
    setsockopt(r->client, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(r->server, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    bool is_open = connect(r->server, (const struct sockaddr *)&to, sizeof(to)) == 0;
    while (is_open && read_through(r->client, "\r\n\r\n", r->head)) {
        is_open = pass_request(r, ++in_flight);
        in_flight--;
    }
    close(r->client);
    close(r->server);
    close(r->pipe[0]);
    close(r->pipe[1]);
    return NULL;
}

static void read_options(char **word)
{
    const struct {
        const char *name;
        double *value;
    } numbers[] = {{"--listen", &o.listen}, {"--to", &o.to},     {"--ms", &o.ms},
                   {"--mib", &o.mib},       {"--most", &o.most}, {"--stall-seconds", &o.stall_seconds}};
    for (; word[0] && word[1]; word += 2) {
        size_t i = 0;
        while (i < array_size(numbers) && strcmp(*word, numbers[i].name) != 0)
            i++;
        if (i < array_size(numbers)) {
            *numbers[i].value = strtod(word[1], NULL);
        } else if (strcmp(*word, "--stall") == 0) {
            o.stall = word[1];
        } else if (strcmp(*word, "--gate") == 0 && word[2]) {
            o.blocker = *++word;
            o.gate_file = word[1];
        } else {
            break;
        }
    }
    if (*word || o.listen <= 0 || o.to <= 0 || o.mib <= 0)
        errx(2, "bad arguments: see the head of " __FILE__);
}

int main(int argc, char **argv)
{
    struct rlimit files;
    read_options(argv + 1);
    signal(SIGPIPE, SIG_IGN);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    const struct sockaddr_in here = loopback(o.listen);
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) < 0 ||
        bind(listener, (const struct sockaddr *)&here, sizeof(here)) < 0 || listen(listener, 1024) < 0)
        err(1, "listen on port %.0f", o.listen);
    say("ready\n");
    for (;;) {
        struct relay *r = malloc(sizeof(*r));
        if (!r || (r->client = accept(listener, NULL, NULL)) < 0 || thread_spawn("relay", 0, serve, r, NULL) < 0)
            err(1, "accept a connection");
    }
}
