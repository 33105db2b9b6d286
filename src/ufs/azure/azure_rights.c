/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives a new file or folder in Azure's hierarchical namespace the owner, group and ACL (the *rights*) of the previous
 * one. Put Blob cannot set them, and it may replace the only blob that has them. So the write records them in the new
 * blob's metadata, where a later attempt finds them:
 *
 *      write, with "OWNER;GROUP;ACL" -> HEAD -> set the rights that differ -> remove the record
 */
#include "base/error.h"
#include "ufs/azure/azure.h"

#define DEFAULT   "default:"
#define USUAL_ACL "user::rwx,group::r-x,other::---" /* the default ACL of a folder: 0777 with the umask 0027 */

/* The headers that set a blob's owner, group and ACL. If Azure refuses the request, we retry without the owner, and
 * then without the group. The ACL is never left out. */
static const char *const rights[] = {AZURE_OWNER, AZURE_GROUP, AZURE_ACL};

void azure_rights_record(struct bucket_write *x)
{
    const struct bucket_headers *d = &x->description;
    if (!azure_rights_are_due(x))
        return;
    bucket_headers_add(&x->call.headers, AZURE_META AZURE_RIGHTS ": %s;%s;%s", bucket_headers_value(d, AZURE_OWNER),
                       bucket_headers_value(d, AZURE_GROUP), bucket_headers_value(d, AZURE_ACL));
    /* Add the write's tag even if the object's metadata had no space left for it. A retry needs it to recognize the
     * blob as its own. */
    if (!*bucket_headers_value(d, BUCKET_META "cv-write"))
        bucket_headers_add(&x->call.headers, AZURE_META "cv_write: %016llx", (unsigned long long)x->w->tag);
}

void azure_rights_recall(struct bucket_write *x)
{
    const struct bucket_headers *seen = &x->job->seen;
    struct buf record cleanup(buf_fini) = {};
    bucket_headers_clear(&x->description);
    for (const char *line = NULL; (line = bucket_headers_next(seen, line));)
        if (!azure_is_of_access(line))
            bucket_headers_add(&x->description, "%s", line);
    ufs_print(&record, "%s", bucket_headers_value(seen, BUCKET_UNFINISHED));
    char *rest = (char *)record.p;
    for (size_t i = 0; rest && i < array_size(rights); i++) {
        const char *wanted = strsep(&rest, ";");
        if (strcmp(wanted, bucket_headers_value(seen, rights[i])) != 0)
            bucket_headers_set(&x->description, rights[i], wanted);
    }
}

static const char *first_due(const struct bucket_write *x)
{
    for (size_t i = 0; i < array_size(rights); i++)
        if (*bucket_headers_value(&x->description, rights[i]))
            return rights[i];
    return "";
}

bool azure_rights_are_due(const struct bucket_write *x)
{
    return *first_due(x);
}

void azure_rights_request(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    c->kind.method = "PATCH";
    ufs_print(&c->query, "action=setAccessControl");
    bucket_headers_add(&c->headers, "content-length: 0");
    for (const char *line = NULL; (line = bucket_headers_next(&x->description, line));)
        if (azure_is_of_access(line))
            bucket_headers_add(&c->headers, "%s", line);
}

/* Handles the response to setting a blob's owner, group and ACL. Only a superuser can change the owner, and an owner
 * can choose only among their own groups. So after a refusal we retry without the owner, and then without the group. */
int azure_rights_written(struct bucket_write *x, int result)
{
    const struct bucket_job *j = x->job;
    const bool refused = (j->http.status == 403 || j->http.status == 400) && !bucket_code_of(j)->flags;
    if (result == 0) {
        for (size_t i = 0; i < array_size(rights); i++)
            bucket_headers_remove(&x->description, rights[i]);
    } else if (refused && strcmp(first_due(x), AZURE_ACL) != 0) {
        ufs_change_drop(j->op->change, first_due(x));
        bucket_headers_remove(&x->description, first_due(x));
    } else {
        return result;
    }
    return BUCKET_SEND;
}

/* ---- what a new folder inherits ("Access control lists in Azure Data Lake Storage") ---- */

void azure_rights_fetch_parent(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    const char *key = x->job->key, *slash = memrchr(key, '/', x->job->key_n - 1);
    x->names.n = 0;
    ufs_print(&x->names, "%.*s/", slash ? (int)(slash - key) : 0, key); /* the root folder is CONTAINER/ */
    c->kind = (struct bucket_kind_row){"HEAD", UFS_HEAD};
    c->key = (const char *)x->names.p;
    ufs_print(&c->query, "action=getAccessControl");
}

static void print_defaults(const char *of_parent, const char *scope, struct buf *acl)
{
    for (const char *at = of_parent; (at = strstr(at, DEFAULT));) {
        at += strlen(DEFAULT);
        ufs_print(acl, "%s%s%.*s", acl->n ? "," : "", scope, (int)strcspn(at, ","), at);
    }
}

/* Prints the ACL of a new folder: the parent's default ACL, or else the mode that Azure's umask gives. */
void azure_rights_of_child(const struct bucket_write *x, struct buf *acl)
{
    const char *of_parent = bucket_headers_value(&x->job->seen, AZURE_ACL);
    assert(!acl->n);
    print_defaults(of_parent, "", acl);
    print_defaults(of_parent, DEFAULT, acl);
    if (!acl->n)
        ufs_print(acl, USUAL_ACL);
}
