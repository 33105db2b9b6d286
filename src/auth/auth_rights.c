/* SPDX-License-Identifier: Apache-2.0 */
/* Checks requests against the table of rights, and principals against the records of their keys (auth_rights.h). */
#include "auth/auth_rights.h"

#include "base/cleanup.h"
#include "base/error.h"

#define ROLE(name) (1u << AUTH_##name)

enum who {
    WHO_DAEMON = ROLE(DAEMON),
    WHO_ADMIN = WHO_DAEMON | ROLE(ADMIN),
    WHO_GATEWAY = WHO_ADMIN | ROLE(GATEWAY),
    WHO_WRITER = WHO_ADMIN | ROLE(READ_WRITE),
    WHO_READER = WHO_WRITER | ROLE(READ_ONLY),
    WHO_ANYBODY = WHO_READER | ROLE(GATEWAY),
};

enum scope { SCOPE_NO_ROW, SCOPE_WHOLE, SCOPE_PART };

struct row {
    enum who who;
    enum scope scope;
    enum auth_need need;
};

static struct row row_of(uint16_t type)
{
    switch (type) {
#define RIGHT(message, who, scope, need)                                                                               \
    case MSG_##message:                                                                                                \
        return (struct row){WHO_##who, SCOPE_##scope, NEED_##need};
#include "auth/auth_rights.def"
#undef RIGHT
    default: return (struct row){WHO_ADMIN, SCOPE_NO_ROW, NEED_NOTHING};
    }
}

bool auth_has_row(uint16_t type)
{
    return row_of(type).scope != SCOPE_NO_ROW;
}

bool auth_has_admin_row(uint16_t type)
{
    const struct row row = row_of(type);
    return row.scope != SCOPE_NO_ROW && row.who == WHO_ADMIN;
}

enum auth_need auth_need_of(uint16_t type)
{
    return row_of(type).need;
}

int auth_permits(const struct auth_principal *p, uint16_t type)
{
    if (p->role == AUTH_DAEMON)
        return 0;
    const struct row row = row_of(type);
    bool by_role = p->role < AUTH_DAEMON && row.who & 1u << p->role;
    if (by_role && (!p->subtree || row.scope == SCOPE_PART))
        return 0;
    if (!message_desc(type)) /* a distinct error lets a newer client fall back to an older message */
        return -CV_UNKNOWN_MESSAGE;
    if (p->proof != AUTH_BY_CLIENT_KEY)
        return p->proof == AUTH_BY_KERNEL ? -EPERM : -CV_KEY_NEEDED;
    if (by_role)
        return -CV_OUTSIDE_SUBTREE;
    return p->role == AUTH_READ_ONLY && row.who == WHO_WRITER ? -CV_KEY_READ_ONLY : -CV_KEY_TOO_WEAK;
}

bool auth_is_refusal(int error)
{
    return error == -CV_AUTH_FAILED || error == -CV_NOT_ADMITTED ||
           (-error >= CV_KEY_NEEDED && -error <= CV_NO_CLUSTER_KEY);
}

int auth_principal_settle(struct auth_principal *p, const struct rec_key *record, uint64_t wall_ns)
{
    bool old = text_equal(record->old_id, text_of(p->key));
    if ((!old && !text_equal(record->id, text_of(p->key))) || !record->role || record->role > AUTH_GATEWAY)
        return -CV_KEY_REVOKED;
    snprintf(p->name, sizeof(p->name), TEXT_FMT, TEXT_ARG(record->name));
    if (old ? wall_ns >= record->old_ends_ns : record->ends_ns && wall_ns >= record->ends_ns)
        return -CV_KEY_EXPIRED;
    p->role = record->role;
    p->subtree = record->subtree;
    p->squash = record->squash <= SQUASH_UNMAPPED ? record->squash : SQUASH_ALL;
    p->uid = record->uid;
    p->gid = record->gid;
    return 0;
}

static const char *const role_names[] = {
    [AUTH_NOBODY] = "none", [AUTH_READ_ONLY] = "read-only", [AUTH_READ_WRITE] = "read-write",
    [AUTH_ADMIN] = "admin", [AUTH_GATEWAY] = "gateway",
};

const char *auth_role_name(enum auth_role role)
{
    return role_names[role <= AUTH_GATEWAY ? role : AUTH_NOBODY];
}

enum auth_role auth_role_of(const char *name)
{
    enum auth_role role = AUTH_GATEWAY;
    while (role && strcmp(name, role_names[role]) != 0)
        role--;
    return role;
}
