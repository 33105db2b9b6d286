/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the flat listing (LIST without a delimiter) of an attached bucket, for ListObjects (s3_flat.h). Azure and
 * Google have none here. For an access key that is not root, each object dir/ costs a HEAD. Such a key lists through
 * the cache instead while the cluster writes below the prefix.
 */
#include "gateway/s3/s3_flat.h"

#include <inttypes.h>
#include <stdio.h>

#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"

static int fetch_page(struct flat *f, const char *after)
{
    const struct msg_object_list question = {client_thread_head(), f->directory, text_of(f->prefix), text_of(after)};
    struct msg_object_list_response response;
    buf_fini(&f->page);
    int r = client_query(f->cv, MSG_object_list, message_desc(MSG_object_list), &question, 0, &f->page);
    if (r < 0 || (r = msg_object_list_response_decode(f->page.p, f->page.n, &response)) < 0)
        return r;
    f->rest = response.objects;
    f->is_last_page = !response.more;
    return response.more && !response.objects.count ? -EOPNOTSUPP : 0;
}

/* Makes a listed object the current one. Errors: -EOPNOTSUPP its key does not fit, or the store's ETag is not of S3's
 * form, so that the object needs an inode to get one. */
static int take_object(struct flat *f, const struct rec_listed_object *o)
{
    snprintf(f->key, sizeof(f->key), TEXT_FMT, TEXT_ARG(o->key));
    snprintf(f->tag, sizeof(f->tag), FACTS_MARK "%" PRIu64 " %" PRIu32 " 1 " TEXT_FMT, o->mtime_ns, o->storage_class,
             TEXT_ARG(o->etag));
    f->attr = (struct curvine_attr){.mode = S_IFREG, .size = o->size};
    const struct tag tag = tag_of(&f->attr, f->tag);
    return strlen(f->key) == o->key.n && text_equal(o->etag, text_of(tag.etag)) ? 0 : -EOPNOTSUPP;
}

int flat_seek(struct flat *f, const char *after)
{
    int r = 0;
    while (r == 0 && strcmp(f->key, after) <= 0) {
        struct rec_listed_object o;
        if (wire_list_next(rec_listed_object_desc(), &f->rest, &o))
            r = take_object(f, &o);
        else if (f->is_last_page)
            return 0;
        else
            r = fetch_page(f, after);
    }
    return r < 0 ? r : 1;
}

void flat_fini(struct flat *f)
{
    buf_fini(&f->page);
    *f = (struct flat){};
}
