/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the catalog, a compact cache of the names and layouts of unchanged objects in attachments (wire/catalog.h).
 * It is filled in *pages* of neighbouring inodes, and notices invalidate individual entries. An entry never expires,
 * but its name is valid only while its directory is fresh. The catalog never says that a name is missing. Beside the
 * pages it keeps the latest singles, which serve only opens.
 *
 * A full catalog evicts only unused pages, and else takes no more: when files are read in random order, one page is as
 * good as another. Any thread may call it. It reads no clock and sends nothing: api/client_local_open.c does.
 */
#pragma once

#include "client/curvine.h"
#include "wire/catalog.h"
#include "wire/message.h"
#include "wire/meta_flags.h"

struct client_catalog;

struct client_catalog *client_catalog_new(uint64_t bytes_max); /* NULL: no memory */
struct client_catalog *client_catalog_free(struct client_catalog *c);
void client_catalog_clear(struct client_catalog *c);
void client_catalog_drop(struct client_catalog *c, uint32_t attachment); /* drops one attachment's entries */
uint64_t client_catalog_bytes(struct client_catalog *c);

struct catalog_file {
    struct curvine_attr attr;
    struct rec_layout layout;
    uint64_t rights, parent;
    uint32_t name_n;
    char name[UINT8_MAX];
    char inline_data[INLINE_MAX]; /* the file's inline content, to which the layout points */
};

/* Serves a LOOKUP or a GETATTR: result, attr and lease_ms. The caller has checked permissions. until_ns: the end of the
 * session's lease. *ret_renew is set once when it is time for client_catalog_begin_renewal(). */
bool client_catalog_serve(struct client_catalog *c, struct curvine_request *q, uint64_t now_ns, uint64_t until_ns,
                          bool *ret_renew);
/* Finds a file's entry by inode, for an open. It does not matter whether the name is still fresh. */
bool client_catalog_find(struct client_catalog *c, uint64_t inode, uint64_t now_ns, struct catalog_file *ret);
/* Appends to *ret the object's metadata (OBJECT_XATTR) that came with the file's catalog entry, or nothing if the file
 * has none. The catalog gives it out only once. False: the catalog does not know the metadata. */
bool client_catalog_take_record(struct client_catalog *c, uint64_t inode, struct buf *ret);
/* Applies a NOTICE_CATALOG. True: a page had the entry, which is now in *ret. */
bool client_catalog_notice(struct client_catalog *c, const struct rec_notice *n, struct catalog_file *ret);
/* Applies a NOTICE_CATALOG_ATIMES. */
void client_catalog_put_atimes(struct client_catalog *c, const struct rec_notice *n);

/* Counts a miss for this inode, for which the leader gave these attr.flags. Returns 1: fetch its page; 0: do not;
 * -ENOSPC the catalog is full. */
int client_catalog_missed(struct client_catalog *c, uint64_t inode, uint32_t flags, uint64_t now_ns);
/* Notes that the file was opened, if is_open. If `flags` lacks ATTR_UNCHECKED, which limits a name to opening the file,
 * the entry loses that flag too. Call it whenever the catalog could not serve a request, even if no page can be fetched
 * now. */
void client_catalog_learn(struct client_catalog *c, uint64_t inode, uint32_t flags, bool is_open);
void client_catalog_put_page(struct client_catalog *c, uint64_t inode, const struct msg_catalog_page_response *a,
                             uint64_t requested_ns);
/* Stores the single entry of a file. attr: the attributes of that file. */
void client_catalog_put_single(struct client_catalog *c, const struct rec_catalog_single *from,
                               const struct curvine_attr *attr);

/* Starts a renewal. Appends a struct rec_catalog_use, not encoded, to `uses` for each directory whose freshness has
 * ended or ends soon. */
void client_catalog_begin_renewal(struct client_catalog *c, uint64_t now_ns, struct buf *uses);
void client_catalog_put_renewal(struct client_catalog *c, const struct msg_catalog_renew_response *a,
                                uint64_t requested_ns);
void client_catalog_end_renewal(struct client_catalog *c, uint64_t now_ns);
