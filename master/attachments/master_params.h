/* SPDX-License-Identifier: Apache-2.0 */
/* Parameters of an attachment that the master refuses before it asks the store. Any thread. */
#pragma once

#include "master/attachments/master_ufs.h"

/* c has the parameters that the attachment would get. A refusal sets c->result and c->message. */

/* For an administrator of a subtree. Whoever receives a token can use it, so he may not direct one that he has not given himself. */
void master_params_guard_tokens(struct master_ufs_check *c, const struct wire_list *given);

/* After the check and master_ufs_check_amend(): a new attachment of one repository gets the commit that the check has found. */
void master_params_fix_commit(struct master_ufs_check *c, struct wire_list *params);

/* Other credentials may need another API, in which every object has another identity. Another commit has other files. */
void master_params_guard_api(struct master_ufs_check *c, const struct wire_list *before);
