/* SPDX-License-Identifier: Apache-2.0 */
/* Constants for stores that have commits. The directories of a commit are *final*: once listed, they are never
 * revalidated against the store. */
#pragma once

/* The parameter that pins an attachment of hf:// to one commit. It cannot be changed. */
#define ATTACHMENT_COMMIT "commit"

/* The ETag that a store returns for a directory that can never change, because it belongs to a commit. */
#define FINAL_ETAG "/final/"
