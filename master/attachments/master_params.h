/* SPDX-License-Identifier: Apache-2.0 */
/* Checks an attachment's new parameters for leaked tokens and for changes of identity, before the master contacts the
 * store. Any thread. */
#pragma once

#include "master/attachments/master_ufs.h"

/* In all functions here, c has the parameters that the attachment would get. A refusal sets c->result
 * and c->message. */

/* Refuses a change by a subtree's administrator that could send an existing token to another address, because whoever
 * receives a token can use it. A token that the change itself supplies is exempt. */
void master_params_guard_tokens(struct master_ufs_check *c, const struct wire_list *given);

/* Refuses credentials from a subtree's administrator that mean the daemons' identity, whatever its source. An
 * attachment that a cluster's administrator has given that identity keeps it. */
void master_params_guard_identity(struct master_ufs_check *c, const struct wire_list *given);

/* For a new attachment that must not get the daemons' identity: adds credentials=none if it has no credentials. */
void master_params_withhold_identity(struct master_ufs_check *c, struct wire_list *params);

/* For a new attachment of one repository of a model hub, adds the repository's commit that the preflight has found to
 * the parameters. Call it after master_ufs_check_amend(). */
void master_params_fix_commit(struct master_ufs_check *c, struct wire_list *params);

/* Refuses new credentials that need another API of the store, because every object's identity would change. Also
 * refuses to change the commit of an attached repository, because another commit has other files. */
void master_params_guard_api(struct master_ufs_check *c, const struct wire_list *before);
