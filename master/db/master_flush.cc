// SPDX-License-Identifier: Apache-2.0
// Implements master_flush.h. A C handle of RocksDB is a struct whose first member points to the C++ object. This file
// relies on nothing else, and checks that layout by reading the name of the database.
#include "master/db/master_flush.h"

#include <cstring>
#include <string>
#include <vector>

#include <rocksdb/db.h>

template <typename Object, typename Handle> static Object *inside(Handle *handle)
{
    return *reinterpret_cast<Object **>(handle);
}

void master_flush_all(rocksdb_t *db, const char *path, rocksdb_column_family_handle_t *const *families, size_t count,
                      char **error)
{
    auto *d = inside<rocksdb::DB>(db);
    if (d->GetName() != path) {
        *error = strdup("the C handle of the database is not laid out as expected");
        return;
    }
    std::vector<rocksdb::ColumnFamilyHandle *> all;
    for (size_t i = 0; i < count; i++)
        all.push_back(inside<rocksdb::ColumnFamilyHandle>(families[i]));
    rocksdb::Status s = d->Flush(rocksdb::FlushOptions(), all);
    if (!s.ok())
        *error = strdup(s.ToString().c_str());
}
