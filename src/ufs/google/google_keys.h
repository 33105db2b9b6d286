/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and validates Google's credential files (application default credentials). */
#pragma once

#include "ufs/keys/keys_fetch.h"

/* Writes the path of the file of this user's application default credentials. Returns whether
 * GOOGLE_APPLICATION_CREDENTIALS names it. */
bool google_default_file(char *out, size_t size);

/* Returns whether these credentials work on any host. Others name files or services of the host that has them. */
bool google_is_portable(const json_t *credentials);

/* Validates a credential file. Errors: -EINVAL, with the reason in why. */
int google_check_credentials(const json_t *credentials, char *why, size_t size);
