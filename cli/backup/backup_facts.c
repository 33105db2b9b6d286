/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the keys and the access mode of a backup or of the running cluster, and compares them (backup_facts.h). */
#include "cli/backup/backup_facts.h"

#include <errno.h>
#include <stdlib.h>

#include "auth/auth_file.h"
#include "base/error.h"
#include "cli/rpc/records.h"
#include "conf/program.h"

#define SAID_BYTES (8u << 20)

void backup_facts_fini(struct backup_facts *f)
{
    json_decref(f->said);
}

int backup_facts_read(const char *dir, struct backup_facts *ret)
{
    char *text cleanup(freep) = malloc(SAID_BYTES);
    json_int_t entry = 0, inodes = 0;
    int access = 0,
        r = text ? program_capture((const char *[]){"cv-master", "describe", dir, NULL}, "/", text, SAID_BYTES)
                 : -ENOMEM;
    if (r < 0)
        return r;
    ret->said = r == 0 ? json_loads(text, 0, NULL) : NULL;
    if (json_unpack(ret->said, "{s:o, s:o, s:I, s:I, s:i}", "keys", &ret->keys, "sealed", &ret->encrypted, "entry",
                    &entry, "inodes", &inodes, "access", &access) < 0)
        return -CV_BAD_FORMAT;
    ret->entry = (uint64_t)entry;
    ret->inodes = (uint64_t)inodes;
    ret->access = (enum access_mode)access;
    return 0;
}

int backup_facts_query(struct curvine *cv, struct backup_facts *ret)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_cluster_status_response status = {};
    struct wire_list records = {};
    struct rec_key k;
    int r = cli_query(cv, MSG_cluster_status, &(struct msg_cluster_status){}, &body, &status)
                ?: cli_record_list(cv, RECORD_KEY, &body, &records);
    if (r < 0)
        return r;
    json_t *keys = json_object();
    *ret = (struct backup_facts){keys, keys, NULL, status.committed, status.inodes, status.access};
    rec_for_each (record, record, &records)
        if (rec_key_decode(record.value.p, record.value.n, &k) == 0 &&
            json_object_setn_new(keys, k.name.p, k.name.n, json_stringn(k.id.p, k.id.n)) < 0)
            r = -ENOMEM;
    return r;
}

static bool has_issuer(const struct auth_file *file, struct text issuer)
{
    for (const struct auth_key *k = file->keys; k < file->keys + file->count; k++)
        if (auth_id_is_cluster(text_of(k->id)) && text_equal(auth_id_issuer(text_of(k->id)), issuer))
            return true;
    return false;
}

bool backup_facts_lack_keys(const struct backup_facts *f, const char *key_file, struct buf *why)
{
    struct auth_file file cleanup(auth_file_wipe) = {.count = 0};
    const char *name;
    json_t *value;
    (void)auth_file_read(key_file, &file);
    json_object_foreach (f->encrypted, name, value)
        if (!has_issuer(&file, text_of(name)))
            (void)buf_printf(why, "  the credentials of %s need the cluster key CV%s...\n", json_string_value(value),
                             name);
    json_object_foreach (f->keys, name, value) {
        const struct text id = text_of(json_string_value(value));
        if (auth_id_is_valid(id) && !has_issuer(&file, auth_id_issuer(id)))
            (void)buf_printf(why, "  the key %s needs the cluster key CV" TEXT_FMT "...\n", name,
                             TEXT_ARG(auth_id_issuer(id)));
    }
    return why->n;
}

bool backup_facts_key_ended(const struct backup_facts *f, const struct backup_facts *later, const char *name)
{
    return later->keys && !json_equal(json_object_get(f->keys, name), json_object_get(later->keys, name));
}
