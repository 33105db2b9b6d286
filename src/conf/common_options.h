/* SPDX-License-Identifier: Apache-2.0 */
/* The sections of curvine.yaml that every program reads: "cluster" and "log". */
#pragma once

#include "base/log.h"
#include "conf/options.h"

/* The values of the option that selects the I/O backend. They have the numbers of enum loop_backend, which conf
 * cannot include. bin/sections.h asserts that, so a cast converts between them. */
enum io_choice { IO_AUTO, IO_URING, IO_EPOLL };

#define OPTIONS_DEF "conf/cluster_options.def"
struct cluster_options {
#include "conf/option_fields.h"
};
extern const struct option_section cluster_section;

#define OPTIONS_DEF "conf/log_options.def"
struct log_options {
#include "conf/option_fields.h"
};
extern const struct option_section log_section;

/* Checks that a daemon's port and its HTTP port do not collide. For the checks of sections. Errors: -CV_CONFIG_BAD,
 * with the reason in `why`. */
int ports_check(const char *listen, uint32_t port, const char *http_listen, uint32_t http_port, char *why, size_t size);
