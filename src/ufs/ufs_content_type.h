/* SPDX-License-Identifier: Apache-2.0 */
/* Guesses the Content-Type of an upload from the extension of its key. */
#pragma once

#include "base/text.h"

/* Returns the media type for the extension of a key, or NULL if it is unknown. The table is the same on every host. */
const char *ufs_content_type(struct text key);
