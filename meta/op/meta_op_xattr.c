/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations on extended attributes: user., trusted. and security. (xattr(7)). The inode row has their number and the
 * total length of their names, so an inode without any needs no further read. ACLs appear as attributes, but are part
 * of the inode. OBJECT_XATTR (wire/objects.h) is an ordinary row, whose value begins with the inode's `change` at the
 * time of writing.
 */
#include "base/bytes.h"
#include "meta/access/meta_acl.h"
#include "meta/access/meta_restriction.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/writeback.h"
#include "meta/writeback/writeback_xattr.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

enum { CREATE = 1, REPLACE = 2 };
enum name_space { SPACE_USER, SPACE_TRUSTED, SPACE_SECURITY };

static bool is_object(struct text name)
{
    return text_equal(name, TEXT(OBJECT_XATTR));
}

static int space_of(struct text name, enum name_space *ret)
{
    static const struct {
        struct text prefix;
        enum name_space space;
    } spaces[] = {{{"user.", 5}, SPACE_USER}, {{"trusted.", 8}, SPACE_TRUSTED}, {{"security.", 9}, SPACE_SECURITY}};
    if (name.n == 0 || name.n > META_NAME_MAX)
        return -ERANGE;
    for (size_t i = 0; i < array_size(spaces); i++) {
        struct text p = spaces[i].prefix;
        if (name.n < p.n || memcmp(name.p, p.p, p.n) != 0)
            continue;
        if (name.n == p.n || memchr(name.p, 0, name.n))
            return -EINVAL;
        *ret = spaces[i].space;
        return 0;
    }
    return -EOPNOTSUPP;
}

/*
 * Checks permissions as Linux's xattr_permission() does: user. on files and directories only, by their mode; trusted.
 * for root alone.
 */
static int may_xattr(const struct meta_caller *c, const struct meta_inode *i, enum name_space space, bool write)
{
    if (write && is_protected(i))
        return -EPERM;
    switch (space) {
    case SPACE_TRUSTED: return is_privileged(c) ? 0 : write ? -EPERM : -ENODATA;
    case SPACE_SECURITY: return write && !is_privileged(c) ? -EPERM : 0;
    default: break;
    }
    if (!S_ISREG(i->mode) && !S_ISDIR(i->mode))
        return write ? -EPERM : -ENODATA;
    if (write && S_ISDIR(i->mode) && i->mode & S_ISVTX && c->uid != i->uid && !is_privileged(c))
        return -EPERM;
    return may(c, i, write ? MAY_WRITE : MAY_READ);
}

/*
 * Is this a removal of security.capability that needs no privilege? The file's owner and its writers need none. The
 * kernel removes it in their name before a write, a truncation or a change of owner, so they could remove it anyway.
 */
static bool drops_capability(const struct run *u, const struct meta_inode *i, struct text name)
{
    const struct meta_caller *c = &u->q->caller;
    return u->q->type == MSG_removexattr && text_equal(name, TEXT("security.capability")) && S_ISREG(i->mode) &&
           !is_protected(i) && (c->uid == i->uid || may(c, i, MAY_WRITE) == 0);
}

static int read_value(struct run *u, const struct meta_inode *i, struct text name, struct text *value)
{
    uint8_t key[META_KEY_MAX];
    if (!i->xattr_count)
        return -ENODATA;
    int r = read_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, name, key)), value);
    if (r < 0)
        return r == -ENOENT ? -ENODATA : r;
    if (value->n == 0 || (uint8_t)value->p[0] != META_ROW_VERSION)
        return value->n && (uint8_t)value->p[0] > META_ROW_VERSION ? -CV_FORMAT_TOO_NEW : -CV_BAD_FORMAT;
    *value = (struct text){value->p + 1, value->n - 1};
    return 0;
}

/* Read the inode and the attribute, and check permissions. Errors: -ENODATA there is no such attribute. */
static int read_xattr(struct run *u, uint64_t id, struct text name, bool write, struct meta_inode *i,
                      struct text *value)
{
    enum name_space space = SPACE_USER;
    int r = read_target(u, id, i);
    if (r == 0 && !is_object(name))
        r = space_of(name, &space);
    if (r == 0 && !drops_capability(u, i, name))
        r = may_xattr(&u->q->caller, i, space, write);
    return r < 0 ? r : read_value(u, i, name, value);
}

static int get_acl(struct run *u, uint64_t id, enum acl_kind kind)
{
    struct meta_inode i;
    int r = read_target(u, id, &i);
    if (r == 0)
        r = acl_get(&i, kind, &u->q->data);
    if (r == 0)
        acl_to_client(&u->q->rights, &u->q->data);
    u->q->response.getxattr.value = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    return r;
}

/* Sets or removes an ACL. A call that changes nothing writes no row, because cp -a sets or removes both ACLs of every
 * file. */
static int set_acl(struct run *u, uint64_t id, enum acl_kind kind, struct text value)
{
    struct meta_inode old;
    int r = read_target(u, id, &old);
    if (r == 0 && value.n && u->q->rights.squash == SQUASH_UNMAPPED) {
        r = buf_append(&u->q->data, value.p, value.n);
        r = r ? r : acl_to_cluster(&u->q->rights, &u->q->data);
        value = key_of(u->q->data.p, value.n);
    }
    if (r < 0)
        return r;
    struct meta_inode i = old;
    r = acl_set(&u->q->caller, &i, kind, value) ?: restriction_check(u, &old, &i);
    u->result.inode = id;
    if (r < 0 || (r = vacant_revive(u, &old)) < 0 || u->dry ||
        (i.mode == old.mode && text_equal(i.acl, old.acl) && text_equal(i.default_acl, old.default_acl)))
        return r;
    r = put_reserve(u, 1, PUT_INODE_BYTES);
    if (r < 0)
        return r;
    i.ctime_ns = inode_time(u);
    i.flags |= i.attachment ? INODE_LOCAL_ATTRS : 0;
    writeback_attributes(u, &i, acl_narrowed_mode(&i) != acl_narrowed_mode(&old) ? WRITEBACK_SET_MODE : 0);
    put_inode(u, &i);
    put_op(u, REDO_setattr, id, SETATTR_MODE, 0);
    return 0;
}

int op_getxattr(struct run *u)
{
    const struct msg_getxattr *msg = &u->q->message.getxattr;
    struct meta_inode i;
    struct text value;
    if (acl_kind_of(msg->name))
        return get_acl(u, msg->inode, acl_kind_of(msg->name));
    int r = read_xattr(u, msg->inode, msg->name, false, &i, &value);
    if (is_object(msg->name) && (r == 0 || r == -ENODATA))
        r = object_record_show(u, &i, &u->q->data);
    else if (r == 0)
        r = buf_append(&u->q->data, value.p, value.n);
    if (r == 0)
        u->q->response.getxattr.value = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    return r;
}

int op_listxattr(struct run *u)
{
    struct meta_inode i;
    struct scan s;
    struct text k, value;
    uint8_t key[META_KEY_MAX];
    struct buf *names = &u->q->data;
    uint64_t id = u->q->message.listxattr.inode;
    int r = read_target(u, id, &i);
    if (r == 0)
        r = acl_list(&i, names);
    u->q->response.listxattr.names = key_of(names->p, (uint32_t)names->n);
    if (r < 0 || !i.xattr_count)
        return r;
    r = scan_init(&s, u, META_TABLE_xattr, key_of(key, meta_key_xattr(id, (struct text){}, key)), 9, 512, true);
    while (r == 0 && (r = scan_next(&s, &k, &value)) == 0) {
        struct text name = {k.p + 9, k.n - 9};
        enum name_space space;
        if (space_of(name, &space) == 0 && (space != SPACE_TRUSTED || is_root(&u->q->caller))) {
            r = buf_append(names, name.p, name.n);
            if (r == 0)
                r = buf_append(names, "", 1);
        }
    }
    scan_fini(&s);
    u->q->response.listxattr.names = (struct text){(const char *)names->p, (uint32_t)names->n};
    return r == -ENODATA ? 0 : r;
}

/* The two rows that may change with an attribute. */
struct change {
    struct writeback_xattr_change names;
    struct buf record;
};

static void change_fini(struct change *c)
{
    writeback_xattr_change_fini(&c->names);
    buf_fini(&c->record);
}

static int change_read(struct run *u, const struct meta_inode *i, struct text name, const struct text *old,
                       const struct text *value, struct change *c)
{
    return writeback_xattr_change_read(u, i, name, old, value, &c->names) ?: object_record_outdate(u, i, &c->record);
}

static uint64_t change_bytes(const struct change *c)
{
    return c->names.row.n + PUT_RECORD_BYTES(c->record);
}

static void change_put(struct run *u, struct meta_inode *i, const struct change *c)
{
    /* Keep the inode's storage class, which may be newer than the record's. */
    const uint32_t storage_class = i->ufs_flags;
    writeback_xattr_change_put(u, i, &c->names);
    if (c->record.n)
        object_record_put(u, i, key_of(c->record.p, (uint32_t)c->record.n), true);
    i->ufs_flags = storage_class;
}

int op_setxattr(struct run *u)
{
    const struct msg_setxattr *msg = &u->q->message.setxattr;
    struct meta_inode i;
    struct text old;
    uint8_t key[META_KEY_MAX];
    if (msg->flags & ~(uint32_t)(CREATE | REPLACE))
        return -EINVAL;
    if (msg->value.n > META_XATTR_MAX)
        return -E2BIG;
    if (acl_kind_of(msg->name))
        return set_acl(u, msg->inode, acl_kind_of(msg->name), msg->value);
    int r = read_xattr(u, msg->inode, msg->name, true, &i, &old);
    bool has = r == 0;
    if (r < 0 && r != -ENODATA)
        return r;
    const bool object = is_object(msg->name), shown = object ? object_record_show(u, &i, &u->q->data) == 0 : has;
    u->q->data.n = 0;
    if (object && msg->value.n > OBJECT_RECORD_MAX)
        return -E2BIG;
    /* Wait if the directory is being removed in the store. That removal may have been allowed because of the record
     * that this call replaces. */
    if (object && S_ISDIR(i.mode) && (r = writeback_read_doomed(u, &i)) < 0)
        return r;
    if (shown && msg->flags & CREATE)
        return -EEXIST;
    if (!shown && msg->flags & REPLACE)
        return -ENODATA;
    if (!has && i.xattr_name_bytes + msg->name.n + 1 > META_XATTR_MAX)
        return -ENOSPC;
    struct change change cleanup(change_fini) = {};
    const bool is_same = has && !object && text_equal(old, msg->value);
    r = object    ? object_record_check(u, &i, msg->value)
        : is_same ? 0
                  : change_read(u, &i, msg->name, has ? &old : NULL, &msg->value, &change);
    if (r < 0 || (r = vacant_revive(u, &i)) < 0 || u->dry)
        return r;
    r = put_reserve(u, 4,
                    PUT_INODE_BYTES + PUT_RECORD_BYTES(msg->value) + PUT_NAME_BYTES +
                        (object ? META_WRITEBACK_MAX : change_bytes(&change)));
    if (r == 0)
        r = buf_reserve(&u->q->data, msg->value.n + 1);
    if (r < 0)
        return r;
    i.ctime_ns = inode_time(u);
    if (object) {
        object_record_put(u, &i, msg->value, has);
        writeback_described(u, &i, msg->value);
    } else {
        buf_append(&u->q->data, &(uint8_t){META_ROW_VERSION}, 1);
        buf_append(&u->q->data, msg->value.p, msg->value.n);
        put_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i.id, msg->name, key)),
                key_of(u->q->data.p, (uint32_t)u->q->data.n));
        i.xattr_count += !has;
        i.xattr_name_bytes += has ? 0 : msg->name.n + 1;
        change_put(u, &i, &change);
        if (!is_same)
            writeback_attributes(u, &i, WRITEBACK_SET_XATTR);
    }
    put_inode(u, &i);
    put_op(u, REDO_setxattr, i.id, 0, msg->value.n);
    u->result.inode = i.id;
    return 0;
}

int op_removexattr(struct run *u)
{
    const struct msg_removexattr *msg = &u->q->message.removexattr;
    struct meta_inode i;
    struct text old;
    uint8_t key[META_KEY_MAX];
    if (acl_kind_of(msg->name))
        return set_acl(u, msg->inode, acl_kind_of(msg->name), (struct text){});
    int r = read_xattr(u, msg->inode, msg->name, true, &i, &old);
    struct change change cleanup(change_fini) = {};
    if (r == 0 && !is_object(msg->name))
        r = change_read(u, &i, msg->name, &old, NULL, &change);
    if (r < 0 || (r = vacant_revive(u, &i)) < 0 || u->dry)
        return r;
    r = put_reserve(u, 4, PUT_INODE_BYTES + 2 * PUT_NAME_BYTES + change_bytes(&change));
    if (r < 0)
        return r;
    put_no_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i.id, msg->name, key)));
    i.xattr_count--;
    i.xattr_name_bytes -= msg->name.n + 1;
    i.ctime_ns = (int64_t)date_of(u);
    change_put(u, &i, &change);
    if (!is_object(msg->name))
        writeback_attributes(u, &i, WRITEBACK_SET_XATTR | WRITEBACK_REMOVED_XATTR);
    put_inode(u, &i);
    put_op(u, REDO_removexattr, i.id, 0, 0);
    u->result.inode = i.id;
    return 0;
}
