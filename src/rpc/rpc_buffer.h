/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Buffers for frames that are larger than a connection's own receive buffer, within one limit for the process. A
 * connection that gets none stops reading until one is free. Any thread.
 */
#pragma once

#include <stdint.h>

/* Returns n bytes, or NULL if the limit is reached or there is no memory. */
uint8_t *rpc_buffer_new(uint32_t n);

/* Frees a buffer, which may be NULL. */
void rpc_buffer_free(uint8_t *buffer);

void rpc_buffer_set_limit(uint64_t bytes); /* the default limit is 512 MiB */
uint64_t rpc_buffer_used(void);
