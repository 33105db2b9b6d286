/* SPDX-License-Identifier: Apache-2.0 */
/* Parses FileStatus and xattrs from the JSON of HDFS. HDFS has names for owners, which become the ids that this host
 * has for them. */
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/hdfs/hdfs_job.h"

#define NOBODY       65534
#define LOOKUP_BYTES 65536 /* the buffer for looking up an owner: a group comes with all its members */

/* Caches the last lookup of an owner's name, since the files of a directory mostly have one owner. */
struct owner {
    const char *name;
    uint32_t id;
};

const char *hdfs_text(const json_t *object, const char *name)
{
    const char *s = json_string_value(json_object_get(object, name));
    return s ? s : "";
}

uint64_t hdfs_number(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static uint32_t look_up(const char *name, bool is_group)
{
    char buffer[LOOKUP_BYTES], *end;
    struct passwd user, *found_user = NULL;
    struct group group, *found_group = NULL;
    if (is_group && getgrnam_r(name, &group, buffer, sizeof(buffer), &found_group) == 0 && found_group)
        return group.gr_gid;
    if (!is_group && getpwnam_r(name, &user, buffer, sizeof(buffer), &found_user) == 0 && found_user)
        return user.pw_uid;
    unsigned long number = strtoul(name, &end, 10);
    return *name && !*end && number < UINT32_MAX ? (uint32_t)number : NOBODY;
}

static uint32_t id_of(struct owner *last, const char *name, bool is_group)
{
    if (!last->name || strcmp(last->name, name) != 0)
        *last = (struct owner){name, look_up(name, is_group)};
    return last->id;
}

void hdfs_owner_names(const struct ufs_attributes *a, char user[HDFS_NAME_BYTES], char group[HDFS_NAME_BYTES])
{
    char buffer[LOOKUP_BYTES];
    struct passwd u, *found_user = NULL;
    struct group g, *found_group = NULL;
    snprintf(user, HDFS_NAME_BYTES, "%u", a->uid);
    snprintf(group, HDFS_NAME_BYTES, "%u", a->gid);
    if (getpwuid_r(a->uid, &u, buffer, sizeof(buffer), &found_user) == 0 && found_user)
        snprintf(user, HDFS_NAME_BYTES, "%s", u.pw_name);
    if (getgrgid_r(a->gid, &g, buffer, sizeof(buffer), &found_group) == 0 && found_group)
        snprintf(group, HDFS_NAME_BYTES, "%s", g.gr_name);
}

static struct ufs_entry entry_of(const json_t *status, struct owner last[2])
{
    const char *type = hdfs_text(status, "type");
    uint64_t mtime_ms = hdfs_number(status, "modificationTime");
    uint32_t mode = (uint32_t)strtoul(hdfs_text(status, "permission"), NULL, 8) & (ACCESSPERMS | S_ISVTX);
    struct ufs_entry e = {
        .type = strcmp(type, "FILE") == 0        ? UFS_FILE
                : strcmp(type, "DIRECTORY") == 0 ? UFS_DIRECTORY
                                                 : UFS_OTHER,
        .identity = {.mtime_ns = mtime_ms * NS_PER_MS, .size = hdfs_number(status, "length")},
        .mtime_ns = mtime_ms ? 0 : STORE_TIME_1970,
        .mode = mode ? mode : S_IRUSR, /* 0 would mean that the store has no modes, and let everybody read */
        .has_acl = json_is_true(json_object_get(status, "aclBit")),
        .uid = id_of(&last[0], hdfs_text(status, "owner"), false),
        .gid = id_of(&last[1], hdfs_text(status, "group"), true),
    };
    snprintf(e.identity.etag, sizeof(e.identity.etag), "%" PRIx64 "-%" PRIx64, hdfs_number(status, "fileId"), mtime_ms);
    return e;
}

json_t *hdfs_statuses(const json_t *response)
{
    const json_t *batch = json_object_get(json_object_get(response, "DirectoryListing"), "partialListing");
    json_t *list = json_object_get(json_object_get(batch ? batch : response, "FileStatuses"), "FileStatus");
    return json_is_array(list) ? list : NULL;
}

int hdfs_take_statuses(struct hdfs_job *j)
{
    struct owner last[2] = {};
    const json_t *one = json_object_get(j->json, "FileStatus"), *list = hdfs_statuses(j->json);
    if (j->web.verb == UFS_LIST ? !list : !one)
        return -CV_BAD_MESSAGE;
    if (one)
        j->entry = entry_of(one, last);
    int r = 0;
    for (size_t i = 0; r == 0 && j->level && i < json_array_size(list); i++) {
        const char *name = hdfs_text(json_array_get(list, i), "pathSuffix");
        struct ufs_entry e = entry_of(json_array_get(list, i), last);
        /* The listing of a file has one entry without a name. */
        r = *name ? ufs_level_add(j->level, text_of(name), &e) : -ENOTDIR;
    }
    return r;
}

void hdfs_xattr(const json_t *response, const char *name, char *out, size_t size)
{
    const json_t *list = json_object_get(response, "XAttrs");
    size_t n = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *hex = hdfs_text(json_array_get(list, i), "value");
        if (strcmp(hdfs_text(json_array_get(list, i), "name"), name) != 0 || strncmp(hex, "0x", 2) != 0)
            continue;
        for (hex += 2; hex[0] && hex[1] && n + 1 < size; hex += 2)
            out[n++] = (char)strtoul((char[]){hex[0], hex[1], 0}, NULL, 16);
    }
    out[n] = '\0';
}

uint64_t hdfs_tag(const json_t *response, const struct ufs_identity *identity)
{
    char value[HDFS_NAME_BYTES], *rest;
    hdfs_xattr(response, UFS_TAG_XATTR, value, sizeof(value));
    uint64_t tag = strtoull(value, &rest, 16);
    return *rest && strcmp(rest + 1, identity->etag) == 0 ? tag : 0;
}
