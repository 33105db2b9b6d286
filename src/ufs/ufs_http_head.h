/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the header lines of a response. Only for ufs_http.c. */
#pragma once

#include "ufs/ufs_http.h"

/* Sets the results of q, and calls its header function. */
void ufs_http_head_read(struct ufs_http_request *q, const struct buf *head);
