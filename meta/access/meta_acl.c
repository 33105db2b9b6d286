/* SPDX-License-Identifier: Apache-2.0 */
/* Checks, inherits, validates and translates POSIX access control lists (meta_acl.h). */
#include "meta/access/meta_acl.h"

/* A value is a u32 version, then entries of u16 tag, u16 rights and u32 id, sorted by tag. */
enum { ACL_VERSION = 2, HEAD_BYTES = 4, ENTRY_BYTES = 8, RIGHTS_AT = 2, ID_AT = 4, ALL_RIGHTS = 7 };
enum { TAG_OWNER = 1, TAG_USER = 2, TAG_OWNING_GROUP = 4, TAG_GROUP = 8, TAG_MASK = 16, TAG_OTHER = 32 };
enum { TAGS_NEEDED = TAG_OWNER | TAG_OWNING_GROUP | TAG_OTHER, TAGS_NAMED = TAG_USER | TAG_GROUP, NEEDED_COUNT = 3 };

static const char access_name[] = "system.posix_acl_access", default_name[] = "system.posix_acl_default";

struct entry {
    uint32_t tag, rights, id;
};

static uint32_t count_of(struct text acl)
{
    return acl.n < HEAD_BYTES ? 0 : (acl.n - HEAD_BYTES) / ENTRY_BYTES;
}

static size_t offset_of(uint32_t index)
{
    return HEAD_BYTES + (size_t)index * ENTRY_BYTES;
}

static struct entry entry_of(struct text acl, uint32_t index)
{
    const char *p = acl.p + offset_of(index);
    return (struct entry){get_le16(p), get_le16(p + RIGHTS_AT), get_le32(p + ID_AT)};
}

/* Returns the permission bits that the ACL implies. The last entry but one is the mask, or without a mask the owning
 * group. */
static uint32_t mode_of(struct text acl)
{
    uint32_t n = count_of(acl);
    return entry_of(acl, 0).rights << 6 | entry_of(acl, n - 2).rights << 3 | entry_of(acl, n - 1).rights;
}

enum acl_kind acl_kind_of(struct text name)
{
    return text_equal(name, text_of(access_name))    ? ACL_ACCESS
           : text_equal(name, text_of(default_name)) ? ACL_DEFAULT
                                                     : ACL_NONE;
}

bool acl_allows(const struct meta_caller *c, const struct meta_inode *i, uint32_t mask)
{
    bool in_a_group = false;
    for (uint32_t k = 0; k < count_of(i->acl); k++) {
        const struct entry e = entry_of(i->acl, k);
        bool enough = !(mask & ~(e.rights & i->mode >> 3));
        if (e.tag == TAG_USER && e.id == c->uid)
            return enough;
        if ((e.tag == TAG_OWNING_GROUP && in_group(c, i->gid)) || (e.tag == TAG_GROUP && in_group(c, e.id))) {
            if (enough)
                return true;
            in_a_group = true;
        }
    }
    return !in_a_group && !(mask & ~i->mode);
}

uint32_t acl_narrowed_mode(const struct meta_inode *i)
{
    const uint32_t mask = i->mode >> 3 & ALL_RIGHTS;
    uint32_t group = mask, other = i->mode & ALL_RIGHTS;
    for (uint32_t k = 0; k < count_of(i->acl); k++) {
        const struct entry e = entry_of(i->acl, k);
        if (e.tag == TAG_OWNING_GROUP || e.tag == TAG_USER) /* a named user may be in the owning group */
            group &= e.rights;
        if (e.tag & TAGS_NAMED)
            other &= e.rights & mask;
    }
    return (i->mode & ~(uint32_t)(S_IRWXG | S_IRWXO)) | group << 3 | other;
}

void acl_inherit(const struct meta_inode *parent, uint32_t masked, struct meta_inode *i)
{
    const struct text acl = parent->default_acl;
    if (count_of(acl) < NEEDED_COUNT || S_ISLNK(i->mode))
        return;
    i->mode = (i->mode | (masked & ACCESSPERMS)) & (mode_of(acl) | ~(uint32_t)ACCESSPERMS);
    if (count_of(acl) > NEEDED_COUNT)
        i->acl = acl;
    if (S_ISDIR(i->mode))
        i->default_acl = acl;
}

int acl_get(const struct meta_inode *i, enum acl_kind kind, struct buf *to)
{
    const struct text acl = kind == ACL_ACCESS ? i->acl : i->default_acl;
    uint32_t n = count_of(acl);
    int r = n < NEEDED_COUNT ? -ENODATA : buf_append(to, acl.p, acl.n);
    if (r < 0 || kind == ACL_DEFAULT)
        return r;
    uint8_t *rights = to->p + to->n - acl.n + RIGHTS_AT;
    put_le16(rights + offset_of(0), i->mode >> 6 & ALL_RIGHTS);
    put_le16(rights + offset_of(n - 2), i->mode >> 3 & ALL_RIGHTS);
    put_le16(rights + offset_of(n - 1), i->mode & ALL_RIGHTS);
    return 0;
}

int acl_list(const struct meta_inode *i, struct buf *to)
{
    int r = i->acl.n ? buf_append(to, access_name, sizeof(access_name)) : 0;
    return r == 0 && i->default_acl.n ? buf_append(to, default_name, sizeof(default_name)) : r;
}

static enum id_kind kind_of(const struct entry *e)
{
    return e->tag == TAG_USER ? ID_USER : ID_GROUP;
}

int acl_named(const struct meta_inode *i, uint32_t index, enum id_kind *ret_kind, uint32_t *ret)
{
    if (index >= count_of(i->acl))
        return -ENOENT;
    const struct entry e = entry_of(i->acl, index);
    *ret_kind = kind_of(&e);
    *ret = e.id;
    return (e.tag & TAGS_NAMED) != 0;
}

int acl_to_cluster(const struct meta_rights *rights, struct buf *value)
{
    const struct text acl = key_of(value->p, (uint32_t)value->n);
    for (uint32_t k = 0; k < count_of(acl); k++) {
        struct entry e = entry_of(acl, k);
        if (e.tag & TAGS_NAMED && (e.id == ID_UNKNOWN || !id_map_to_cluster(rights->id_map, kind_of(&e), e.id, &e.id)))
            return -EINVAL;
        put_le32(value->p + offset_of(k) + ID_AT, e.id);
    }
    return 0;
}

void acl_to_client(const struct meta_rights *rights, struct buf *value)
{
    const struct text acl = key_of(value->p, (uint32_t)value->n);
    for (uint32_t k = 0; k < count_of(acl); k++) {
        const struct entry e = entry_of(acl, k);
        if (e.tag & TAGS_NAMED)
            put_le32(value->p + offset_of(k) + ID_AT, id_shown(rights, kind_of(&e), e.id));
    }
}

static int check_value(struct text acl)
{
    uint32_t tags = 0, before = 0;
    if (acl.n != offset_of(count_of(acl)))
        return -EINVAL;
    if (get_le32(acl.p) != ACL_VERSION)
        return -EOPNOTSUPP;
    if (acl.n > META_ACL_MAX)
        return -E2BIG;
    for (uint32_t k = 0; k < count_of(acl); k++) {
        const struct entry e = entry_of(acl, k);
        bool known = e.tag <= TAG_OTHER && __builtin_popcount(e.tag) == 1 && e.rights <= ALL_RIGHTS;
        if (!known || e.tag < before || (e.tag & TAGS_NAMED ? e.id == UINT32_MAX : e.tag == before))
            return -EINVAL;
        tags |= e.tag;
        before = e.tag;
    }
    uint32_t needed = TAGS_NEEDED | (tags & TAGS_NAMED ? TAG_MASK : 0);
    return tags && needed & ~tags ? -EINVAL : 0;
}

/*
 * Does the inode keep its set-gid bit when the caller sets this ACL? Linux lets a caller with CAP_FSETID keep the
 * set-gid bit, but its request does not say whether the caller has that. A caller who passed the kernel's check without
 * being the owner has capabilities. An owner may lack them, and so keeps the bit only if the mode stays, and if the ACL
 * lets nobody else run the program. cp -a sets such an ACL after its chmod.
 */
static bool keeps_set_group_id(const struct meta_caller *c, const struct meta_inode *i, struct text acl)
{
    const bool is_harmless =
        mode_of(acl) == (i->mode & ACCESSPERMS) && (S_ISDIR(i->mode) || (count_of(acl) == NEEDED_COUNT && !i->acl.n));
    return is_root(c) || in_group(c, i->gid) || (is_privileged(c) && (c->uid != i->uid || is_harmless));
}

int acl_set(const struct meta_caller *c, struct meta_inode *i, enum acl_kind kind, struct text value)
{
    int r = value.n ? check_value(value) : 0;
    uint32_t n = count_of(value);
    if (r < 0)
        return r;
    if (S_ISLNK(i->mode))
        return -EOPNOTSUPP;
    if (kind == ACL_DEFAULT && !S_ISDIR(i->mode))
        return n ? -EACCES : 0;
    if (is_protected(i) || (!is_privileged(c) && c->uid != i->uid))
        return -EPERM;
    if (kind == ACL_DEFAULT) {
        i->default_acl = n ? value : (struct text){};
        return 0;
    }
    if (n && !keeps_set_group_id(c, i, value))
        i->mode &= ~(uint32_t)S_ISGID;
    i->acl = n > NEEDED_COUNT ? value : (struct text){};
    if (n)
        i->mode = (i->mode & ~(uint32_t)ACCESSPERMS) | mode_of(value);
    return 0;
}
