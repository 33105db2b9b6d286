/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells the two causes of CV_SYNC_CONFLICT apart. Usually the key that a step writes has another program's object. But
 * the object that the step takes its content from may also be gone. The error is the same for both, since scripts
 * match on it. So the worker's message says which it is. Any other message counts as the usual cause.
 */
#pragma once

#include "base/error.h"
#include "base/text.h"

/* Do not reword this sentence: the masters store it, and programs of other versions compare it. */
#define WRITEBACK_SOURCE_GONE "another program has deleted or replaced the object that held this file's content"

static inline bool writeback_source_is_gone(uint32_t error, struct text message)
{
    return error == CV_SYNC_CONFLICT && text_equal(message, TEXT(WRITEBACK_SOURCE_GONE));
}
