/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the header lines of a response. Only for ufs_http.c. */
#pragma once

#include "ufs/ufs_http.h"

/* Set the results of q, and call its header function. */
void ufs_http_head_read(struct ufs_http_request *q, const struct buf *head);
