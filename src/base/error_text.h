/* SPDX-License-Identifier: Apache-2.0 */
/* Defines the size of a buffer that can hold any error message of cv_error_text(). */
#pragma once

#define ERROR_TEXT_SIZE 256 /* holds any cv_error_text(), with its final zero; error.c asserts this size */
