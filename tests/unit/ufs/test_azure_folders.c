/* SPDX-License-Identifier: Apache-2.0 */
/* Writes of folders while the parameters change. The test's thread plays an account with a hierarchical namespace. */
#include "tests/unit/unit.h"

#include <netinet/in.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/ufs_write.h"

#define FOLDER "etag: \"1\"\r\nx-ms-is-hns-enabled: true\r\nx-ms-resource-type: directory\r\nx-ms-acl: user:bob:rwx\r\n"

static struct loop *loop;
static struct ufs *store;
static struct ufs_op op;
static char endpoint[40];
static int listener;

static void listen_on_loopback(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(listener, 4), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &(socklen_t){sizeof(address)}), 0);
    snprintf(endpoint, sizeof(endpoint), "http://127.0.0.1:%u", ntohs(address.sin_port));
}

static int open_store(void *param)
{
    const struct ufs_param params[] = {{"account", "acme"}, {"endpoint", endpoint}, *(struct ufs_param *)param};
    struct ufs *old = store;
    char why[200];
    int r = ufs_open(loop, "az://lake", params, array_size(params), &store, why, sizeof(why));
    if (r == 0 && old)
        ufs_replace(old, store, NULL, NULL);
    return r;
}

static void on_closed(void *arg)
{
    loop_stop(loop);
    shutdown(listener, SHUT_RDWR);
}

static void on_written(struct ufs_op *written)
{
    ufs_close(take(store), on_closed, NULL);
}

static void read_request(int fd, char *line, size_t size)
{
    char head[4000] = "";
    for (size_t n = 0; !strstr(head, "\r\n\r\n"); n++)
        ck_assert(n + 1 < sizeof(head) && read(fd, head + n, 1) == 1);
    snprintf(line, size, "%.*s;", (int)(strstr(head, " HTTP/") - head), head);
}

/* The store gets `param` during request number `at`. Returns the requests after number 0, which asks for the
 * account. */
static const char *requests_of(enum ufs_write_kind kind, unsigned at, struct ufs_param param)
{
    static char requests[1000];
    const struct ufs_write w = {kind, TEXT("d/"), .replaces = kind == UFS_WRITE_MKDIR,
                                .attributes.mode = S_IFDIR | 0755};
    listen_on_loopback();
    ck_assert_int_eq(loop_new(NULL, &loop), 0);
    ck_assert_int_eq(open_store(&(struct ufs_param){"account_key", "b2xk"}), 0);
    op = (struct ufs_op){.deadline_ns = clock_ns() + 60 * NS_PER_S};
    ufs_write(store, &op, &w, on_written);
    ck_assert_int_eq(loop_start(loop), 0);
    char *line = requests;
    unsigned n = 0;
    for (int fd; (fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0; n++) {
        read_request(fd, line, (size_t)(requests + sizeof(requests) - line));
        if (n == at)
            ck_assert_int_eq(loop_call(loop, open_store, &param), 0);
        dprintf(fd, "HTTP/1.1 %d -\r\n" FOLDER "content-length: 0\r\nconnection: close\r\n\r\n",
                strcmp(line, "PUT /lake/d;") == 0 ? 409 : 200);
        close(fd);
        line += n ? strlen(line) : 0;
    }
    ck_assert_int_eq(loop_join(loop), 0);
    loop = loop_free(loop);
    close(listener);
    return requests;
}

static const struct ufs_param new_key = {"account_key", "bmV3"};

TEST(a_new_key_does_not_interrupt_the_write_of_a_folder)
{
    for (unsigned at = 2; at <= 5; at++) {
        ck_assert_str_eq(requests_of(UFS_WRITE_MKDIR, at, new_key),
                         "PUT /lake/d;HEAD /lake/d;HEAD /lake/?action=getAccessControl;HEAD /lake/d;"
                         "PUT /lake/d?comp=metadata;HEAD /lake/d;");
        ck_assert_int_eq(op.result, 0);
    }
}

TEST(a_new_key_does_not_interrupt_the_deletion_of_a_folder)
{
    ck_assert_str_eq(requests_of(UFS_WRITE_DELETE, 1, new_key), "HEAD /lake/d;DELETE /lake/d;");
    ck_assert_int_eq(op.result, 0);
}

TEST(the_write_of_a_folder_fails_if_the_store_changes_to_markers)
{
    requests_of(UFS_WRITE_MKDIR, 2, (struct ufs_param){"directories", "markers"});
    ck_assert_int_eq(op.result, -CV_UNREACHABLE);
}
