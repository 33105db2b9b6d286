/* SPDX-License-Identifier: Apache-2.0 */
/* Checks whether an attachment's store can hold a key, since each kind of store limits lengths and characters. A key is
 * relative to the attachment's URI, whose path counts towards the key's length. */
#pragma once

#include "base/text.h"

/* Checks that the store can hold a key. The key of a directory has no trailing '/' here. Errors: -EILSEQ the key is not
 * UTF-8; -EINVAL the store forbids one of its characters; -ENAMETOOLONG. */
int attachment_key_check(struct text uri, struct text key, bool directory);
/* Returns how many ASCII characters the store allows after this key. */
uint32_t attachment_key_space(struct text uri, struct text key);
/* Returns whether every kind of store accepts the characters of this name. */
bool attachment_name_is_portable(struct text name);
/* Explains an error of attachment_key_check(), which is positive here. Returns NULL for other errors. */
const char *attachment_key_problem(uint32_t error);
