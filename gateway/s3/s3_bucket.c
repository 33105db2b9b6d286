/* SPDX-License-Identifier: Apache-2.0 */
/* The S3 operations on buckets. A bucket is a directory in gateway.root. */
#include <arpa/inet.h>

#include "base/error.h"
#include "client/tree/tree_walk.h"
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_payload.h"
#include "gateway/s3/s3_staging.h"
#include "gateway/s3/s3_walk.h"
#include "wire/objects.h"

#define BUCKETS_PAGE_MAX 10000u
#define REGION           "us-east-1" /* the region for clients that query it; signatures may name any */

static void put_bucket(struct buf *out, const char *name, const struct curvine_attr *attr)
{
    put(out, "<Bucket>");
    xml_put(out, "Name", name);
    xml_put_time(out, "CreationDate", attr->btime_ns);
    put(out, "<BucketRegion>" REGION "</BucketRegion></Bucket>");
}

/* Lists the one bucket that contains the key's subtree, if the key is confined to one. Returns whether it is. */
static bool put_subtree_bucket(struct call *c, const char *prefix, struct buf *out)
{
    const char *root = arena_printf(c->arena, "%s/", c->x->gateway->root),
               *subtree = account_subtree(c->x->account, c->arena);
    struct curvine_attr attr;
    if (!begins(subtree, root))
        return false;
    const char *path =
        arena_copy(c->arena, (struct text){subtree, (uint32_t)(strchrnul(subtree + strlen(root), '/') - subtree)});
    if (files_stat(c->cv, path, &attr) < 0)
        return false;
    if (begins(path + strlen(root), prefix))
        put_bucket(out, path + strlen(root), &attr);
    return true;
}

int s3_list_buckets(struct call *c)
{
    struct buf out cleanup(buf_fini) = {};
    struct curvine_attr root;
    char last[FILES_NAME_MAX + 1] = "";
    const char *prefix = call_param(c, "prefix");
    uint64_t limit = UINT64_MAX;
    int r = call_number(c, "max-buckets", &limit);
    if (r == 0 && (!limit || (limit > BUCKETS_PAGE_MAX && limit != UINT64_MAX)))
        r = refuse(c, InvalidArgument, "max-buckets must be from 1 to 10000");
    if (r < 0 || (r = files_stat(c->cv, c->x->gateway->root, &root)) < 0)
        return files_is_missing(r)
                   ? refuse(c, NoSuchBucket, "there is no directory :%s (gateway.root)", c->x->gateway->root)
                   : r;
    struct client_listing d cleanup(client_listing_fini) = {.cv = c->cv, .inode = root.inode};
    strncpy(d.name, call_param(c, "continuation-token"), FILES_NAME_MAX);
    call_put_owner(&out, "Owner", root.uid);
    put(&out, "<Buckets>");
    for (limit = min(limit, (uint64_t)BUCKETS_PAGE_MAX); (r = client_listing_next(&d)) > 0;) {
        if (!S_ISDIR(d.attr->mode) || d.name[0] == '.' || !begins(d.name, prefix) || !is_utf8(d.name))
            continue;
        if (!limit--)
            break;
        put_bucket(&out, d.name, d.attr);
        memcpy(last, d.name, sizeof(last));
    }
    if (r < 0 && cv_error_errno(r) == EACCES && put_subtree_bucket(c, prefix, &out))
        r = 0;
    put(&out, "</Buckets>");
    xml_put(&out, "ContinuationToken", r > 0 ? last : NULL);
    xml_put(&out, "Prefix", *prefix ? prefix : NULL);
    return r < 0 ? r : call_respond_xml(c, "ListAllMyBucketsResult", &out);
}

bool s3_is_name_for_new_bucket(const char *name)
{
    const size_t n = strlen(name);
    struct in_addr address;
    return n >= 3 && n <= 63 && !name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789.-")] &&
           !strchr(".-", name[0]) && !strchr(".-", name[n - 1]) && !strstr(name, "..") &&
           inet_pton(AF_INET, name, &address) != 1;
}

int s3_create_bucket(struct call *c)
{
    struct curvine_request q = {
        .op = CURVINE_MKDIR, .path = c->at.bucket_path, .mode = 0777, .umask = c->x->gateway->umask};
    const struct xml *configuration = NULL;
    struct record record = {};
    int r = c->payload.xml.n ? payload_xml(c, "CreateBucketConfiguration", &configuration) : 0;
    if (r < 0 || (r = s3_tags_of_xml(c, xml_child(configuration, "Tags"), &record)) < 0)
        return r;
    if (files_stat(c->cv, q.path, &q.attr) == 0)
        r = -EEXIST;
    else if (!s3_is_name_for_new_bucket(c->at.bucket))
        return refuse(c, InvalidBucketName, "a new bucket has 3 to 63 small letters, digits, dots and hyphens");
    else
        r = files_run(c->cv, &q);
    if (r == -EEXIST && q.attr.inode && !S_ISDIR(q.attr.mode))
        return refuse(c, BucketAlreadyExists, "a file or symlink has this name");
    if (r == -EEXIST)
        return refuse(c, BucketAlreadyOwnedByYou, "the bucket exists");
    if (r < 0 || (record.fields.n && (r = record_put(c->cv, q.attr.inode, &record, 0)) < 0) ||
        (r = files_sync(c->cv, q.attr.inode)) < 0)
        return r;
    exchange_reply(c->x, "x-amz-bucket-arn", arena_printf(c->arena, "arn:aws:s3:::%s", c->at.bucket));
    exchange_reply(c->x, "Location", arena_printf(c->arena, "/%s", c->at.bucket));
    return call_respond(c, 200);
}

int s3_head_bucket(struct call *c)
{
    exchange_reply(c->x, "x-amz-bucket-region", REGION);
    return call_respond(c, 200);
}

static void show_nothing(struct walk *w, const char *key, const struct curvine_attr *attr, const char *tag)
{
}

/* Before a bucket is deleted, removes what it has besides objects: uploads, implicit directories, and the leftovers of
 * a crash. Any other entry gives -ENOTEMPTY. With `dry`, the function only checks for such other entries. */
static int remove_leftovers(struct call *c, const char *path, uint64_t inode, bool dry)
{
    struct client_listing d cleanup(client_listing_fini) = {
        .cv = c->cv, .inode = inode, .flags = FILES_LIST_TAGS, .page_max = 16};
    int r = 0;
    while ((r == 0 || r == -ENOENT) && (r = client_listing_next(&d)) > 0) {
        const char *below = arena_printf(c->arena, "%s/%s", path, d.name);
        r = 0;
        const bool staging = equals(d.name, STAGING_NAME),
                   temporary = files_name_is_temporary(d.name) && S_ISREG(d.attr->mode);
        if (dry && (staging || temporary))
            continue;
        if (staging)
            staging_tidy(c->x->account, path, true);
        else if (temporary)
            r = files_do(c->cv, .op = CURVINE_UNLINK, .path = below);
        else if (S_ISDIR(d.attr->mode) && equals(d.tag, TAG_IMPLICIT) &&
                 strlen(below) <= strlen(c->at.bucket_path) + KEY_MAX)
            r = remove_leftovers(c, below, d.attr->inode, dry);
        else
            r = -ENOTEMPTY;
    }
    if (r == 0 && !dry)
        r = inode == c->at.bucket_attr.inode ? files_do(c->cv, .op = CURVINE_RMDIR, .path = path)
                                             : directory_prune(c->cv, path);
    return r == -CV_CONFLICT ? -ENOTEMPTY : r;
}

static int remove_empty_bucket(struct call *c)
{
    struct curvine_attr attr;
    int r = tree_check_removal(c->cv, NULL, c->at.bucket_path, CURVINE_NO_SYMLINKS, &attr);
    if (r == 0)
        r = remove_leftovers(c, c->at.bucket_path, c->at.bucket_attr.inode, true);
    return r < 0 ? r : remove_leftovers(c, c->at.bucket_path, c->at.bucket_attr.inode, false);
}

int s3_delete_bucket(struct call *c)
{
    struct walk w = {.call = c, .prefix = "", .delimiter = "", .after = "", .limit = 1, .show = show_nothing};
    int r = files_do(c->cv, .op = CURVINE_RMDIR, .path = c->at.bucket_path);
    if (r == -ENOTEMPTY && (r = walk_bucket(&w)) == 0)
        r = w.count ? -ENOTEMPTY : remove_empty_bucket(c);
    if (r == -ENOTEMPTY)
        return refuse(c, BucketNotEmpty, "%s",
                      w.count ? "the bucket has objects"
                              : "the directory has names that are no objects, such as symlinks");
    if (r == -EBUSY)
        return refuse(c, InvalidBucketState, "an attachment begins at or below :%s; detach it with cv umount",
                      c->at.bucket_path);
    if (r == 0)
        r = files_sync(c->cv, 0);
    return r < 0 ? r : call_respond(c, 204);
}

int s3_get_location(struct call *c)
{
    return call_respond_xml(c, "LocationConstraint", &(struct buf){});
}

int s3_get_versioning(struct call *c)
{
    return call_respond_xml(c, "VersioningConfiguration", &(struct buf){});
}

/* Responds with a private ACL: only keys and file permissions give rights. */
int s3_get_acl(struct call *c)
{
    struct buf out cleanup(buf_fini) = {};
    struct object o = {.attr = c->at.bucket_attr};
    int r = c->at.key ? s3_need_object(c, object_find(c, &c->at, &o)) : 0;
    if (r < 0)
        return r;
    call_put_owner(&out, "Owner", o.attr.uid);
    put(&out,
        "<AccessControlList><Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" "
        "xsi:type=\"CanonicalUser\">"
        "<ID>%u</ID></Grantee><Permission>FULL_CONTROL</Permission></Grant></AccessControlList>",
        o.attr.uid);
    return call_respond_xml(c, "AccessControlPolicy", &out);
}

/* Returns whether the policy equals the ACL that s3_get_acl() reports. */
static bool is_private(struct call *c, const struct xml *policy, uint32_t owner)
{
    const struct xml *grant = xml_child(xml_child(policy, "AccessControlList"), "Grant");
    return grant && !xml_from(grant->next, "Grant") && equals(xml_text(grant, "Permission"), "FULL_CONTROL") &&
           equals(xml_text(xml_child(grant, "Grantee"), "ID"), arena_printf(c->arena, "%u", owner));
}

/* Accepts a private ACL, which changes nothing. The router has refused the headers that request another ACL. */
int s3_put_acl(struct call *c)
{
    const char *canned = call_header(c, "x-amz-acl");
    const struct xml *policy = NULL;
    struct object o = {.attr = c->at.bucket_attr};
    int r = c->at.key ? s3_need_object(c, object_find(c, &c->at, &o)) : 0;
    if (r == 0 && !(canned && *canned))
        r = payload_xml(c, "AccessControlPolicy", &policy);
    if (r < 0)
        return r;
    if (policy && !is_private(c, policy, o.attr.uid))
        return refuse(c, NotImplemented, "only the ACL private is supported");
    r = files_do(c->cv, .op = CURVINE_ACCESS, .inode = o.attr.inode, .mode = W_OK);
    return r < 0 ? r : call_respond(c, 200);
}
