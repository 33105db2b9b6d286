/* SPDX-License-Identifier: Apache-2.0 */
/* Maps the object metadata of another cluster to modes, owners and times (s3_peer.h). */
#include "gateway/s3/s3_peer.h"

#include <ctype.h>

#include "base/clock.h"
#include "base/error.h"
#include "attachment/object_record.h"
#include "wire/writeback_flags.h"

#define FIELD_MODE  "x-amz-meta-mode"
#define FIELD_UID   "x-amz-meta-uid"
#define FIELD_GID   "x-amz-meta-gid"
#define FIELD_MTIME "x-amz-meta-mtime"

struct rights {
    uint32_t mode, uid, gid;
};

static uint32_t usual_permissions(const struct call *c, uint32_t mode)
{
    return (S_ISDIR(mode) ? ACCESSPERMS : DEFFILEMODE) & ~c->x->gateway->umask;
}

/* Returns whether the key is a staging key of another cluster (s3_peer.h). Such keys lie at the top of its store, where
 * their directories do not protect them. */
static bool is_set_aside(const struct call *c)
{
    return strstr(c->at.path, "/" WRITEBACK_STAGING);
}

/* Returns the permissions for a file that cannot get the requested owners. The access key keeps its access. Group and
 * others get at most the rights that both were meant to have. */
static uint32_t narrow_permissions(const struct call *c, uint32_t mode)
{
    const uint32_t of_all = is_set_aside(c) ? 0 : mode & mode >> 3 & S_IRWXO;
    return (S_ISDIR(mode) ? S_IRWXU : S_IRUSR | S_IWUSR) | (mode & (S_IXUSR | S_ISVTX)) | of_all << 3 | of_all;
}

bool peer_is_file(const struct call *c, uint32_t mode)
{
    return S_ISREG(mode) || (S_ISLNK(mode) && c->x->of_peer);
}

bool peer_shows_directory(const struct call *c, const struct curvine_attr *attr, const char *tag)
{
    const bool is_implicit = *tag ? equals(tag, TAG_IMPLICIT) : attr->flags & (ATTR_IN_BUCKET | CURVINE_READ_ONLY);
    return c->x->of_peer && (!is_implicit || (attr->mode & ALLPERMS) != usual_permissions(c, attr->mode));
}

/* Parses the mode in an object's metadata. A peer passes on modes that s3fs has written in decimal, and that rclone has
 * written in octal without a leading zero. */
uint32_t peer_mode(const struct call *c, const struct fields *fields)
{
    const char *text = c->x->of_peer ? fields_get(fields, FIELD_MODE) : NULL;
    for (int base = 0; text && base <= 8; base += 8) {
        const unsigned long mode = strtoul(text, NULL, base);
        if (mode <= UINT16_MAX && (c->at.directory ? S_ISDIR(mode) : S_ISREG(mode) || S_ISLNK(mode)))
            return (uint32_t)mode;
    }
    return 0;
}

static struct rights recorded_rights(const struct call *c, const struct fields *fields)
{
    return (struct rights){peer_mode(c, fields), (uint32_t)strtoul(fields_get(fields, FIELD_UID) ?: "", NULL, 10),
                           (uint32_t)strtoul(fields_get(fields, FIELD_GID) ?: "", NULL, 10)};
}

/* Returns the rights to report for a file. An ACL is not sent to the peer, and without the ACL the bits of group and
 * others would allow too much. */
static struct rights rights_of(const struct curvine_attr *attr)
{
    const uint32_t hidden = attr->flags & CURVINE_HAS_ACL ? S_IRWXG | S_IRWXO : 0;
    return (struct rights){attr->mode & ~hidden, attr->uid, attr->gid};
}

static bool are_same(struct rights a, struct rights b)
{
    return a.mode == b.mode && a.uid == b.uid && a.gid == b.gid;
}

void peer_reply(struct call *c, const struct curvine_attr *attr, const struct fields *fields)
{
    if (!c->x->of_peer)
        return;
    const struct rights own = rights_of(attr);
    const uint32_t mode = peer_mode(c, fields), now = own.mode & ALLPERMS;
    const int64_t ns = (int64_t)attr->mtime_ns, unit = NS_PER_S;
    if (!fields_get(fields, FIELD_MTIME))
        exchange_reply(c->x, FIELD_MTIME,
                       arena_printf(c->arena, "%s%lld.%09lld", ns < 0 ? "-" : "", llabs(ns / unit), llabs(ns % unit)));
    if (mode && (now == usual_permissions(c, mode) || now == narrow_permissions(c, mode)))
        return;
    exchange_reply(c->x, FIELD_MODE, arena_printf(c->arena, "0%o", own.mode));
    exchange_reply(c->x, FIELD_UID, arena_printf(c->arena, "%u", own.uid));
    exchange_reply(c->x, FIELD_GID, arena_printf(c->arena, "%u", own.gid));
}

bool peer_needs_rights(const struct call *c, const struct fields *fields)
{
    return peer_mode(c, fields) && (is_set_aside(c) || !are_same(recorded_rights(c, fields),
                                                                 (struct rights){S_IFREG | usual_permissions(c, 0)}));
}

/* Sets a file's owner and mode. Metadata of a bucket must not make a set-user-ID program. */
static int set_rights(struct call *c, uint64_t inode, struct rights wanted)
{
    const uint32_t bits = S_ISDIR(wanted.mode) ? ALLPERMS : ACCESSPERMS | S_ISVTX;
    int r = files_do(c->cv, .op = CURVINE_SETATTR, .inode = inode, .uid = wanted.uid, .gid = wanted.gid,
                     .mode = wanted.mode & bits,
                     .valid = CURVINE_SET_UID | CURVINE_SET_GID | (S_ISLNK(wanted.mode) ? 0 : CURVINE_SET_MODE));
    /* Check that the access key can still read and write the file. Only root can, if the mode denies that to the
     * owner. */
    if (r == 0 && ~wanted.mode & (S_IRUSR | S_IWUSR))
        r = files_do(c->cv, .op = CURVINE_ACCESS, .inode = inode, .mode = R_OK | W_OK);
    return r;
}

int peer_give_rights(struct call *c, uint64_t inode, struct fields *fields)
{
    const struct rights wanted = recorded_rights(c, fields);
    struct curvine_attr there;
    if (!wanted.mode)
        return 0;
    const bool unchanged = files_stat(c->cv, c->at.path, &there) == 0 && are_same(rights_of(&there), wanted);
    c->has_new_rights = !unchanged;
    c->peer_mtime = fields_get(fields, FIELD_MTIME);
    int r = is_set_aside(c) && S_ISREG(wanted.mode) ? -EPERM
            : unchanged && there.inode == inode     ? 0
                                                    : set_rights(c, inode, wanted);
    if (cv_error_errno(r) == EPERM || cv_error_errno(r) == EACCES)
        return S_ISLNK(wanted.mode) ? 0
                                    : files_do(c->cv, .op = CURVINE_SETATTR, .inode = inode, .valid = CURVINE_SET_MODE,
                                               .mode = narrow_permissions(c, wanted.mode));
    if (r < 0)
        return r;
    struct fields rest = {}; /* a retry may still need the caller's fields */
    fields_for_each (f, fields)
        if (!equals(f->name, FIELD_MODE) && !equals(f->name, FIELD_UID) && !equals(f->name, FIELD_GID))
            fields_add(&rest, c->arena, f->name, f->value);
    *fields = rest;
    return 0;
}

/* Sets the mtime that a peer has sent. That is skipped in an attached bucket, where it would cost a second write and
 * the object's metadata already has the time. */
void peer_give_time(struct call *c, const struct curvine_attr *attr)
{
    char *rest;
    if (!c->peer_mtime || attr->flags & ATTR_IN_BUCKET)
        return;
    const bool negative = *c->peer_mtime == '-';
    uint64_t unit = NS_PER_S, ns = strtoull(c->peer_mtime + negative, &rest, 10) * unit;
    for (rest += *rest == '.'; isdigit((unsigned char)*rest); rest++)
        ns += (unit /= 10) * (uint64_t)(*rest - '0');
    if (!*rest) /* the result is ignored, because only the owner may set the time */
        (void)files_do(c->cv, .op = CURVINE_SETATTR, .inode = attr->inode, .valid = CURVINE_SET_MTIME,
                       .mtime_ns = negative ? -ns : ns);
}

int peer_read_link(struct call *c, uint64_t inode, struct buf *out)
{
    struct curvine_request q = {.op = CURVINE_READLINK, .inode = inode};
    int r = curvine_run(c->cv, &q);
    if (r >= 0)
        put_text(out, (struct text){q.data.p, q.data.n});
    curvine_request_free(&q);
    return min(r, 0);
}
