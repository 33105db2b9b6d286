/* SPDX-License-Identifier: Apache-2.0 */
/* Explains why RocksDB ended the process. Some builds of it (Debian's 7.8.3) have assertions. When a disk fails in the
 * middle of a write, an assertion may fail before the error is reported, and the only message is a line of RocksDB's
 * source. This module adds an explanation. */
#pragma once

/* Installs a SIGABRT handler for the whole process. When an assertion inside RocksDB fails, it prints the name of the
 * database, its directory and `advice`. */
void rocks_abort_explain(const char *database, const char *dir, const char *advice);
