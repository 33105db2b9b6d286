/* SPDX-License-Identifier: Apache-2.0 */
/* Stores with commits. The directories of a commit are *final*: once listed, they are never compared with the store again. */
#pragma once

/* The parameter that fixes an attachment of hf:// to one commit. It cannot be changed. */
#define ATTACHMENT_COMMIT "commit"

/* What a store gives as the ETag of a final directory. */
#define FINAL_ETAG "/final/"
