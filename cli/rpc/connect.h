/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the commands that use the cluster: the connection, and paths of the namespace. */
#pragma once

#include "cli/cli.h"
#include "client/curvine.h"
#include "wire/message.h"

static inline void curvine_closep(struct curvine **cv)
{
    curvine_close(*cv);
}

/* Opens a session as the configuration says. Returns CLI_OK, or reports the failure and returns an exit status. */
int cli_connect(struct cli *cli, struct curvine **ret);

/* Returns the advice for when no master responds: how to start this command's cluster. */
const char *cli_start_hint(struct cli *cli);

/* Returns the advice for when masters respond, but none of them leads. */
const char *cli_leaderless_hint(struct cli *cli);

/* The advice for a local path that does not exist. */
#define CLI_COLON_HINT "paths of the namespace begin with a colon, as in :/data"

/* Takes a local path that does not exist, and returns whether its longest existing prefix lies in a Curvine mount. */
bool cli_begins_in_mount(const char *missing);

/* Gets the namespace path of an argument ":/x" or "cv:///x". Returns CLI_OK, or reports an invalid argument. */
int cli_path(struct cli *cli, const char *argument, const char **ret);

/* Gets the namespace path of ":/x", or of a local path below one of our mounts. Returns CLI_OK, or reports the
 * failure. */
int cli_any_path(struct cli *cli, const char *argument, char *out, size_t size);
/* Like cli_any_path(), where `argument` is the prefix of the path `whole` that still exists. The advice after a failure
 * names the whole path. */
int cli_start_of_path(struct cli *cli, const char *argument, const char *whole, char *out, size_t size);

/* Opens a session for a command with any number of namespace paths. *ret_paths receives them as typed (":/x"),
 * NULL-terminated, or ":/" if there is none. */
int cli_connect_paths(struct cli *cli, char **argv, char ***ret_paths, struct curvine **ret);

/* Reports a failed operation on a path. Returns an exit status. */
int cli_fail_path(struct cli *cli, int r, const char *what, const char *path);

/* Returns the request header for calls of client_query() that check permissions. It has this process's effective
 * ids. */
struct rec_op_head cli_head(void);

/* The timeout and the request header for calls that wait for a store. With this header, the timeout counts from the
 * store's last progress. */
#define CLI_STORE_MS 30000
struct rec_op_head cli_patient_head(void);

/* Sends a message to the leader, and decodes its response, which borrows from *body. Errors: of client_query(). */
int cli_query(struct curvine *cv, uint16_t type, const void *message, struct buf *body, void *ret_response);

/* Gets the ":/path" of an inode, for administrators only. Errors: those of MSG path_of. */
int cli_path_of(struct curvine *cv, uint64_t inode, char *out, size_t size);

/* Fetches the list of attachments, which borrows from *body. Errors: those of client_query(). */
int cli_attachment_list(struct curvine *cv, struct buf *body, struct msg_attachment_list_response *ret);

struct cluster_map;
/* Fetches the map of workers, for commands that depend on the workers' space. After a change of leader, it prints a
 * notice and waits for the workers to report. Errors: those of client_query(). */
int cli_worker_space(struct cli *cli, struct curvine *cv, struct cluster_map *ret);
