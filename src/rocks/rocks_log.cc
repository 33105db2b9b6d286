// SPDX-License-Identifier: Apache-2.0
// Gives RocksDB a logger that passes its warnings and errors to a callback (rocks_log.h). This relies on
// rocksdb_options_t beginning with its Options.
#include "rocks/rocks_log.h"

#include <cstdio>
#include <memory>

#include <rocksdb/env.h>
#include <rocksdb/options.h>

struct rocks_log : rocksdb::Logger {
    void (*sink)(const char *line) = nullptr;

    using Logger::Logv;
    __attribute__((format(printf, 2, 0))) void Logv(const char *format, va_list arguments) override
    {
        char line[512];
        vsnprintf(line, sizeof(line), format, arguments);
        sink(line);
    }

    void LogHeader(const char *, va_list) override // all options, at each open
    {
    }
};

void rocks_log_set(rocksdb_options_t *o, void (*sink)(const char *line))
{
    auto log = std::make_shared<rocks_log>();
    log->sink = sink;
    log->SetInfoLogLevel(rocksdb::WARN_LEVEL);
    reinterpret_cast<rocksdb::Options *>(o)->info_log = log;
}
