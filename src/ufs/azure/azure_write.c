/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the requests that write to Azure, and interprets their responses.
 *
 * A multipart upload is a set of uncommitted blocks, and no request begins it. The upload's id is "HEX:SCOPE", since
 * each block must name the encryption scope. The ids of its blocks begin with HEX. The service drops such blocks at the
 * blob's next write or delete, or after a week. Until then it refuses blocks whose ids have another length, and each
 * tool has its own length. It lists only the ids and sizes of blocks. So a block's id also has its MD5, which serves as
 * the part's ETag, and its number.
 *
 * Copies use Put Blob From URL, which is atomic. Copy Blob would show an empty blob while it runs.
 *
 * We drop the blocks of an abandoned upload, unless an older blob must stay: the write would change its ETag and time,
 * and might bill a version.
 *
 * If a firewall stops a copy inside the account, the bytes pass through a worker.
 */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "ufs/azure/azure.h"

#define ID_DIGITS      16
#define BLOCK_ID_BYTES 65
#define NUMBER_DIGITS  (BLOCK_ID_BYTES - 1 - ID_DIGITS - UFS_MD5_DIGITS)

enum step { FIRST, CHECK_FOLDER, CHECK_PARENT, CHANGE_FOLDER, CHECK_BLOCKS, DROP_BLOCKS, COUNT_BLOCKS };

/* ---- the description ---- */

static bool is_ascii(const char *s)
{
    while (*s >= ' ' && *s <= '~')
        s++;
    return !*s;
}

/* Adds a metadata entry to the request. Returns false if Azure cannot store it: a name must be a C# identifier, and
 * unique without regard to case. */
static bool add_entry(struct bucket_headers *h, const char *entry)
{
    const size_t n = strspn(entry, UFS_ALPHANUMERIC "_");
    if (ufs_begins(entry, "cv-write:")) {
        bucket_headers_add(h, AZURE_META "cv_write: %s", bucket_line_value(entry));
        return true;
    }
    if (!n || entry[n] != ':' || isdigit((unsigned char)*entry) || !is_ascii(entry) ||
        strncasecmp(entry, AZURE_FOLDER ":", n + 1) == 0 || strncasecmp(entry, "cv_write:", n + 1) == 0 ||
        strncasecmp(entry, AZURE_RIGHTS ":", n + 1) == 0)
        return false;
    for (const char *line = NULL; (line = bucket_headers_next(h, line));)
        if (ufs_begins(line, AZURE_META) && strncasecmp(line + strlen(AZURE_META), entry, n + 1) == 0)
            return false;
    bucket_headers_add(h, AZURE_META "%s", entry);
    return true;
}

static bool add_tags(struct bucket_write *x, const char *tags)
{
    struct buf plain cleanup(buf_fini) = {};
    ufs_print(&plain, "%s", tags);
    plain.p[plain.n = url_decode((char *)plain.p, plain.n)] = '\0';
    if (azure_of(x->job)->refuses_tags || strstr(tags, "%26") ||
        strspn(ufs_string(&plain), UFS_ALPHANUMERIC " +-./:=_&") < plain.n)
        return false;
    bucket_headers_add(&x->call.headers, "x-ms-tags: %s", tags);
    return true;
}

/* Adds one of the object's headers, which has S3's name, to the request. Returns false if a blob cannot hold it. */
static bool add_line(struct bucket_write *x, const char *line, bool only_metadata)
{
    struct bucket_headers *h = &x->call.headers;
    if (ufs_begins(line, BUCKET_META))
        return add_entry(h, line + strlen(BUCKET_META));
    if (ufs_begins(line, BUCKET_KMS_KEY ":"))
        bucket_headers_add(h, "x-ms-encryption-scope: %s", bucket_line_value(line));
    else if (only_metadata || ufs_begins(line, BUCKET_ENCRYPTION) || ufs_begins(line, BUCKET_CHECKSUM) ||
             azure_is_of_access(line))
        return true;
    else if (ufs_begins(line, BUCKET_TAGS ":"))
        return add_tags(x, bucket_line_value(line));
    else if (ufs_begins(line, BUCKET_CLASS ":"))
        bucket_headers_add(h, "x-ms-access-tier: %s", bucket_line_value(line));
    else if ((ufs_begins(line, "content-") || ufs_begins(line, "cache-control:")) && is_ascii(line))
        bucket_headers_add(h, "x-ms-blob-%s", line);
    else
        return false;
    return true;
}

static void add_description(struct bucket_write *x, bool only_metadata)
{
    for (const char *line = NULL; (line = bucket_headers_next(&x->description, line));)
        if (!add_line(x, line, only_metadata))
            ufs_change_drop(x->job->op->change, line);
    if (!only_metadata) /* set the MD5 ourselves: the service computes none for a list of blocks */
        bucket_headers_set(&x->call.headers, "x-ms-blob-content-md5", bucket_headers_value(&x->inherited, BUCKET_MD5));
}

/* ---- blocks ---- */

static bool is_upload_id(const char *id)
{
    return strspn(id, "0123456789abcdef") == ID_DIGITS && id[ID_DIGITS] == ':' && ufs_is_word(id);
}

/* Formats the id of a block. 64 letters and digits are valid Base64, so the id needs no encoding. */
static void block_id(const struct ufs_write *w, const char *etag, uint32_t number, char out[BLOCK_ID_BYTES])
{
    snprintf(out, BLOCK_ID_BYTES, "%.*s%.*s%0*u", ID_DIGITS, w->upload_id.p, UFS_MD5_DIGITS, etag, NUMBER_DIGITS,
             number);
}

/* The ETag of a block is its MD5, or zeros for a copied block. */
static void block_etag(const struct bucket_write *x, char out[UFS_MD5_DIGITS + 1])
{
    static const uint8_t unknown[UFS_MD5_BYTES];
    ufs_md5_hex(*x->md5 ? x->body.md5 : unknown, out);
}

static void request_block(struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    const char *scope = w->upload_id.p + ID_DIGITS + 1;
    char id[BLOCK_ID_BYTES], etag[UFS_MD5_DIGITS + 1];
    block_etag(x, etag);
    block_id(w, etag, w->number, id);
    ufs_print(&x->call.query, "blockid=%s&comp=block", id);
    if (*scope)
        bucket_headers_add(&x->call.headers, "x-ms-encryption-scope: %s", scope);
    x->call.copies = w->kind == UFS_WRITE_PART_COPY;
    if (x->call.copies)
        bucket_headers_add(&x->call.headers, "x-ms-source-range: bytes=%" PRIu64 "-%" PRIu64, w->offset,
                           w->offset + w->size - 1);
}

static void request_block_list(struct bucket_write *x)
{
    char id[BLOCK_ID_BYTES];
    ufs_print(&x->call.query, "comp=blocklist");
    ufs_print(&x->call.before, "<?xml version=\"1.0\" encoding=\"utf-8\"?><BlockList>");
    for (uint32_t i = 0; i < x->w->part_count; i++) {
        block_id(x->w, x->w->parts[i].etag, x->w->parts[i].number, id);
        ufs_print(&x->call.before, "<Latest>%s</Latest>", id);
    }
    ufs_print(&x->call.before, "</BlockList>");
    bucket_headers_add(&x->call.headers, "content-type: application/xml");
    /* The request that commits the blocks must name the encryption scope with which they were uploaded. The upload id
     * carries it. */
    bucket_headers_set(&x->description, BUCKET_KMS_KEY, x->w->upload_id.p + ID_DIGITS + 1);
    add_description(x, false);
    azure_rights_record(x);
}

struct blocks {
    const struct ufs_write *w;
    struct ufs_part *read;                    /* the block that is being parsed; NULL: it belongs to another upload */
    struct ufs_part parts[UFS_PARTS_MAX + 1]; /* indexed by the part's number */
    /* The part was uploaded with different contents, and the newest is not known. */
    bool repeated[UFS_PARTS_MAX + 1];
};

static int take_block(void *arg, const struct xml_end *e)
{
    struct blocks *b = arg;
    const bool ours = strlen(e->value) == BLOCK_ID_BYTES - 1 && memcmp(e->value, b->w->upload_id.p, ID_DIGITS) == 0;
    if (strcmp(e->path, "UncommittedBlocks/Block/Name") == 0) {
        const unsigned long number = ours ? strtoul(e->value + ID_DIGITS + UFS_MD5_DIGITS, NULL, 10) : 0;
        b->read = number && number <= UFS_PARTS_MAX ? &b->parts[number] : NULL;
        if (!b->read)
            return 0;
        b->repeated[number] = b->read->number;
        b->read->number = (uint32_t)number;
        memcpy(b->read->etag, e->value + ID_DIGITS, UFS_MD5_DIGITS);
    } else if (strcmp(e->path, "UncommittedBlocks/Block/Size") == 0 && b->read) {
        b->read->size = strtoull(e->value, NULL, 10);
    }
    return ours && strcmp(e->path, "CommittedBlocks/Block/Name") == 0 ? -CV_UPLOAD_GONE : 0;
}

static int emit_blocks(struct bucket_write *x)
{
    struct blocks *b cleanup(freep) = calloc(1, sizeof(*b));
    if (!b)
        return -ENOMEM;
    b->w = x->w;
    int r = xml_walk(ufs_text(&x->job->response), "BlockList", take_block, b);
    for (uint32_t number = 1; r >= 0 && number <= UFS_PARTS_MAX; number++)
        if (b->parts[number].size && !b->repeated[number])
            r = x->w->each_part(x->job->op, &b->parts[number]);
    return min(r, 0);
}

/* ---- aborts ---- */

/* Builds the next request of an abort. If the blob has only uncommitted blocks, Delete Blob removes them. If it also
 * has committed content, only a write would drop them. That would change the ETag under the blob's readers, and bill a
 * new version. So those blocks stay, and the abort's message says so. */
static int request_abort(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    if (!is_upload_id(x->w->upload_id.p))
        return BUCKET_DONE;
    if (!(x->job->op->ufs->enforced & UFS_ENFORCES_DELETE))
        x->step = COUNT_BLOCKS;
    if (x->step == FIRST) {
        c->kind = (struct bucket_kind_row){"HEAD", UFS_HEAD};
    } else if (x->step != DROP_BLOCKS) {
        c->kind = (struct bucket_kind_row){"GET", UFS_LIST};
        ufs_print(&c->query, "blocklisttype=%s&comp=blocklist", x->step == COUNT_BLOCKS ? "uncommitted" : "all");
    } else { /* the old date makes the DELETE fail if somebody has committed the blob since our check */
        c->kind = (struct bucket_kind_row){"DELETE", UFS_DELETE};
        bucket_headers_add(&c->headers, "if-unmodified-since: Sat, 01 Jan 2000 00:00:00 GMT");
    }
    return BUCKET_SEND;
}

static int refuse_foreign_block(void *arg, const struct xml_end *e)
{
    const struct ufs_write *w = arg;
    const bool foreign = strstr(e->path, "/Block/Name") && strncmp(e->value, w->upload_id.p, ID_DIGITS) != 0;
    return foreign && !w->of_anybody ? -EBUSY : 0;
}

struct leftovers {
    const char *upload_id;
    bool is_ours; /* the block that is being parsed belongs to this upload */
    uint64_t bytes;
};

static int count_block(void *arg, const struct xml_end *e)
{
    struct leftovers *l = arg;
    if (strcmp(e->path, "UncommittedBlocks/Block/Name") == 0)
        l->is_ours = strncmp(e->value, l->upload_id, ID_DIGITS) == 0;
    else if (strcmp(e->path, "UncommittedBlocks/Block/Size") == 0 && l->is_ours)
        l->bytes += strtoull(e->value, NULL, 10);
    return 0;
}

static void report_leftovers(struct bucket_write *x)
{
    struct leftovers l = {x->w->upload_id.p};
    (void)xml_walk(ufs_text(&x->job->response), "BlockList", count_block, &l);
    if (!l.bytes)
        return;
    struct ufs_op *op = x->job->op;
    snprintf(op->message, sizeof(op->message),
             "an abandoned upload leaves %" PRIu64 " bytes of uncommitted blocks. "
             "The next write or delete of this blob drops them. Until then, for a week at most, "
             "Azure bills them and may refuse the blocks of other tools there",
             l.bytes);
    log_warn(0, "'%s' in %s: %s", x->job->key, op->ufs->uri, op->message);
}

static int abort_written(struct bucket_write *x, int result)
{
    if (x->step == FIRST && (result == 0 || result == -ENOENT)) {
        x->step = result == 0 ? COUNT_BLOCKS : CHECK_BLOCKS;
        return BUCKET_SEND;
    }
    if (result < 0 || x->step == DROP_BLOCKS) /* an append blob has no list of blocks */
        return result == -CV_STALE_IDENTITY || (x->step == COUNT_BLOCKS && result != -ECANCELED) ? BUCKET_DONE : result;
    if (x->step == CHECK_BLOCKS &&
        xml_walk(ufs_text(&x->job->response), "BlockList", refuse_foreign_block, x->w) >= 0) {
        x->step = DROP_BLOCKS;
        return BUCKET_SEND;
    }
    report_leftovers(x);
    return BUCKET_DONE;
}

/* ---- creating and deleting folders: a file with the folder's name must not be replaced or deleted ---- */

static bool is_of_folder(const struct bucket_write *x)
{
    return (x->w->kind == UFS_WRITE_MKDIR || x->w->kind == UFS_WRITE_DELETE) &&
           azure_is_folder_key(x->job, x->job->key);
}

static void request_folder(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    if (x->w->kind == UFS_WRITE_DELETE && x->step == FIRST)
        x->step = CHECK_FOLDER;
    c->body = NULL;
    if (x->step == CHECK_FOLDER) {
        c->kind = (struct bucket_kind_row){"HEAD", UFS_HEAD};
        return;
    }
    if (x->step == CHECK_PARENT)
        return azure_rights_fetch_parent(x);
    if (x->step == CHANGE_FOLDER)
        bucket_headers_add(&c->headers, "if-match: \"%s\"", x->job->op->entry.identity.etag);
    if (x->w->kind == UFS_WRITE_DELETE) {
        c->kind = (struct bucket_kind_row){"DELETE", UFS_DELETE};
        return;
    }
    add_description(x, true);
    bucket_headers_add(&c->headers, AZURE_META AZURE_FOLDER ": true");
    if (x->token.n)
        bucket_headers_set(&x->description, AZURE_ACL, (const char *)x->token.p);
    if (x->step == FIRST || strcmp(x->from_key, x->job->key) != 0)
        azure_rights_record(x);
    if (x->step == CHANGE_FOLDER)
        return ufs_print(&c->query, "comp=metadata");
    bucket_headers_add(&c->headers, "x-ms-blob-type: BlockBlob");
    bucket_headers_add(&c->headers, "if-none-match: *");
}

/* Returns whether the write needs the ACL of the parent folder. A renamed folder brings its own ACL. */
static bool needs_parents_acl(const struct bucket_write *x)
{
    return x->w->replaces && !x->w->previous.n && !x->token.n && *bucket_headers_value(&x->job->seen, AZURE_ACL);
}

static int folder_written(struct bucket_write *x, int result)
{
    if (x->step == CHECK_PARENT && result < 0)
        return result;
    if (x->step == CHECK_PARENT) {
        azure_rights_of_child(x, &x->token);
        x->step = CHECK_FOLDER; /* check the folder again, to get its ETag */
        return BUCKET_SEND;
    }
    if (x->step == CHECK_FOLDER && result == 0)
        x->step = needs_parents_acl(x) ? CHECK_PARENT : CHANGE_FOLDER;
    else if (x->step == CHECK_FOLDER)
        return result == -ENOENT && x->w->kind == UFS_WRITE_MKDIR ? -ENOTDIR : result;
    else if (x->step == FIRST && (result == -CV_STALE_IDENTITY || x->job->http.status == 409))
        x->step = CHECK_FOLDER;
    else if (result == -CV_STALE_IDENTITY && x->w->kind == UFS_WRITE_MKDIR)
        return BUCKET_VERIFY; /* our earlier attempt may have succeeded, or another program has changed it: check */
    else
        return result;
    return BUCKET_SEND;
}

/* ---- blobs ---- */

static void request_blob(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    add_description(x, bucket_write_sets_only_metadata(x));
    if (bucket_write_sets_only_metadata(x)) {
        ufs_print(&c->query, "comp=metadata");
        if (!x->sends_condition)
            bucket_headers_add(&c->headers, "if-match: \"%s\"", x->w->from.identity->etag);
        return;
    }
    bucket_headers_add(&c->headers, "x-ms-blob-type: BlockBlob");
    azure_rights_record(x);
    c->copies = x->w->kind == UFS_WRITE_COPY;
    if (c->copies)
        bucket_headers_add(&c->headers, "x-ms-copy-source-blob-properties: false");
}

/* Builds the next request that finishes a write: first sets the blob's owner, group and ACL, and then removes the
 * metadata entry that recorded them. */
static void request_finish(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    c->body = NULL;
    bucket_headers_add(&c->headers, "if-match: \"%s\"", x->job->op->entry.identity.etag);
    if (azure_rights_are_due(x))
        return azure_rights_request(x);
    ufs_print(&c->query, "comp=metadata");
    add_description(x, true);
    if (is_of_folder(x))
        bucket_headers_add(&c->headers, AZURE_META AZURE_FOLDER ": true");
}

static void add_guards(struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    struct bucket_headers *h = &x->call.headers;
    if (x->sends_condition && ufs_is_absent(w->expect))
        bucket_headers_add(h, "if-none-match: *");
    else if (x->sends_condition) /* replace an ETag of another form, which would give 400, by one that never matches */
        bucket_headers_add(h, "if-match: \"%s\"", ufs_begins(w->expect->etag, "0x") ? w->expect->etag : "0x1");
    if (x->call.copies && w->from.identity && *w->from.identity->etag)
        bucket_headers_add(h, "x-ms-source-if-match: \"%s\"", w->from.identity->etag);
    if (*x->md5)
        bucket_headers_add(h, "content-md5: %s", x->md5);
}

/* Returns whether the service would normalize the key, and so write to another name. */
static bool is_rewritten(const struct bucket_job *j)
{
    return strchr(j->key, '\\') || strstr(j->key, "./") || j->key[j->key_n - 1] == '.';
}

int azure_request(struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    struct ufs_op *op = x->job->op;
    if (w->kind == UFS_WRITE_LIST_UPLOADS)
        return BUCKET_DONE;
    if (w->kind == UFS_WRITE_ABORT)
        return request_abort(x);
    if (is_rewritten(x->job))
        return ufs_refuse(op->message, sizeof(op->message),
                          "'%.200s': in Azure no name has a backslash or ends with a dot", x->job->key);
    if (x->is_written || is_of_folder(x)) {
        x->is_written ? request_finish(x) : request_folder(x);
        return BUCKET_SEND;
    }
    if (bucket_write_is_of_upload(x) && !is_upload_id(w->upload_id.p))
        return -CV_UPLOAD_GONE;
    switch (w->kind) {
    case UFS_WRITE_BEGIN:
        snprintf(w->ret_upload_id, UFS_UPLOAD_ID_MAX, "%016" PRIx64 ":%s", random_u64(),
                 bucket_headers_value(&x->description, BUCKET_KMS_KEY));
        return BUCKET_DONE;
    case UFS_WRITE_LIST_PARTS:
        x->call.kind = (struct bucket_kind_row){"GET", UFS_LIST};
        ufs_print(&x->call.query, "blocklisttype=all&comp=blocklist");
        break;
    case UFS_WRITE_PART:
    case UFS_WRITE_PART_COPY: request_block(x); break;
    case UFS_WRITE_COMPLETE: request_block_list(x); break;
    case UFS_WRITE_DELETE: x->call.kind = (struct bucket_kind_row){"DELETE", UFS_DELETE}; break;
    default: request_blob(x); break;
    }
    add_guards(x);
    return BUCKET_SEND;
}

/* Returns whether a write needs further requests. Without a hierarchical namespace, a directory may have both a marker
 * "a/" and a folder blob "a" from Hadoop. A delete must remove both. */
bool azure_follows_up(struct bucket_write *x)
{
    struct bucket_job *j = x->job;
    if (x->w->kind == UFS_WRITE_DELETE && j->key[j->key_n - 1] == '/' && !is_of_folder(x)) {
        j->requests_folder = true;
        x->w->expect = NULL;
        return true;
    }
    if (!*bucket_headers_value(&j->seen, BUCKET_UNFINISHED))
        return false;
    azure_rights_recall(x);
    x->is_written = true;
    return true;
}

static int after_success(struct bucket_write *x)
{
    if (x->w->kind == UFS_WRITE_DELETE && azure_follows_up(x))
        return BUCKET_SEND;
    const bool unfinished = *bucket_headers_value(&x->call.headers, AZURE_META AZURE_RIGHTS);
    return unfinished || x->w->kind == UFS_WRITE_COPY || x->w->kind == UFS_WRITE_COMPLETE ? BUCKET_VERIFY : BUCKET_DONE;
}

static int finish_written(struct bucket_write *x, int result)
{
    struct ufs_entry *e = &x->job->op->entry;
    if (result == -CV_STALE_IDENTITY || result == -ENOENT)
        return BUCKET_VERIFY;
    if (result == 0 && *x->job->http.etag)
        e->identity = bucket_job_entry(x->job, (int64_t)x->w->size).identity;
    if (azure_rights_are_due(x))
        return azure_rights_written(x, result);
    e->unfinished = result < 0;
    return result < 0 ? result : BUCKET_DONE;
}

int azure_written(struct bucket_write *x, int result)
{
    struct bucket_job *j = x->job;
    if (x->w->kind == UFS_WRITE_ABORT)
        return abort_written(x, result);
    if (x->is_written)
        return finish_written(x, result);
    if (is_of_folder(x) && (x->step == CHECK_FOLDER || x->step == CHECK_PARENT || result < 0))
        return folder_written(x, result);
    if (x->w->kind == UFS_WRITE_DELETE && result == -ENOENT)
        return after_success(x);
    if (j->http.status == 400 && strstr(j->code, "Supported") && *bucket_headers_value(&x->call.headers, "x-ms-tags")) {
        azure_of(j)->refuses_tags = true;
        return BUCKET_SEND;
    }
    if (x->w->kind == UFS_WRITE_LIST_PARTS)
        return result == 0 ? emit_blocks(x) : result == -ENOENT ? BUCKET_DONE : result;
    if (result == 0 && (x->w->kind == UFS_WRITE_PART || x->w->kind == UFS_WRITE_PART_COPY))
        block_etag(x, j->op->entry.identity.etag);
    return result < 0 ? result : after_success(x);
}
