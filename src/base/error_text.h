/* SPDX-License-Identifier: Apache-2.0 */
/* The size of buffers that keep the text of an error. */
#pragma once

#define ERROR_TEXT_SIZE 256 /* holds any cv_error_text(), with its final zero; error.c asserts this size */
