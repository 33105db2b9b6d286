/* SPDX-License-Identifier: Apache-2.0 */
/* What commands share that talk to the cluster: the connection, and paths of the namespace. */
#pragma once

#include "cli/cli.h"
#include "client/curvine.h"
#include "wire/message.h"

static inline void curvine_closep(struct curvine **cv)
{
    curvine_close(*cv);
}

/* Open a session as the configuration says. Returns CLI_OK, or reports and returns the status to exit with. */
int cli_connect(struct cli *cli, struct curvine **ret);

/* What to try when no master answers: how the cluster is started that this command was to talk to. */
const char *cli_start_hint(struct cli *cli);

/* Masters answer, and none of them leads: what to do about it. */
const char *cli_leaderless_hint(struct cli *cli);

/* For a local path that does not exist. */
#define CLI_COLON_HINT "paths of the namespace begin with a colon, as in :/data"

/* Is the part of this missing local path that exists below one of our mounts? */
bool cli_begins_in_mount(const char *missing);

/* The namespace path of an argument ":/x" or "cv:///x". Returns CLI_OK, or reports what is wrong with it. */
int cli_path(struct cli *cli, const char *argument, const char **ret);

/* The namespace path of ":/x" or of a local path below a mount of ours. Returns CLI_OK, or reports what is wrong. */
int cli_any_path(struct cli *cli, const char *argument, char *out, size_t size);
/* The same for the part of `whole` that still exists. The advice names the whole path. */
int cli_start_of_path(struct cli *cli, const char *argument, const char *whole, char *out, size_t size);

/* Of a command with any number of namespace paths: they, ":/x" as typed, ending with NULL; without any ":/". And a session. */
int cli_connect_paths(struct cli *cli, char **argv, char ***ret_paths, struct curvine **ret);

/* Report a failed operation on a path. Returns the status. */
int cli_fail_path(struct cli *cli, int r, const char *what, const char *path);

/* Who asks, for messages of client_query() that go by permissions: this process's effective ids. */
struct rec_op_head cli_head(void);

/* For calls that wait for a store. With this head, their deadline counts from its last progress. */
#define CLI_STORE_MS 30000
struct rec_op_head cli_patient_head(void);

/* Send a message to the leader, and decode its response, which borrows from *body. Errors: of client_query(). */
int cli_query(struct curvine *cv, uint16_t type, const void *message, struct buf *body, void *ret_response);

/* For administrators: ":/path" of an inode. Errors: of MSG path_of. */
int cli_path_of(struct curvine *cv, uint64_t inode, char *out, size_t size);

/* What is attached; the list borrows from *body. Errors: of client_query(). */
int cli_attachment_list(struct curvine *cv, struct buf *body, struct msg_attachment_list_response *ret);

/* The workers, for commands that go by their space: after a change of leader it waits for them, and says so. Errors: of client_query(). */
struct cluster_map;
int cli_worker_space(struct cli *cli, struct curvine *cv, struct cluster_map *ret);
