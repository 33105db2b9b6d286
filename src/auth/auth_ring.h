/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holds a program's keys and certificates, and the cluster's access mode (open, closed or tls), in a *key ring*. A ring
 * reads its files again while it is in use, so new keys and certificates need no restart. If a file is missing or
 * damaged, the ring keeps its previous content. The keys lie in memory that core dumps leave out. Any thread. NULL is a
 * ring of an open cluster without keys.
 *
 * A daemon has the cluster key: cluster.key_file, or cluster.key beside its configuration. A client takes the first of
 * these that is named:
 *
 *      the option key, the option key_file, $CURVINE_KEY, $CURVINE_KEY_FILE, cluster.key_file
 *
 * If none is, it uses the first key of the cluster that it finds in cluster.key beside its configuration,
 * ~/.config/curvine/client.key, and client.key beside its configuration. Once a client has a key, every server on TCP
 * must prove that it knows that key too.
 */
#pragma once

#include "auth/auth_file.h"
#include "base/cleanup.h"
#include "conf/config.h"

#define AUTH_NO_KEY      "none"   /* in place of a client's key or key file: use none, and trust an open cluster */
#define AUTH_ACCESS_FILE "access" /* in a daemon's data directory: the name of the cluster's mode, and a newline */

struct auth_ring; /* opaque */
struct ssl_st;

/* A set of this host's accounts. */
struct auth_group {
    enum { GROUP_EMPTY, GROUP_BY_ID, GROUP_EVERYBODY } kind;
    gid_t id;
};

struct auth_ring_options {
    const struct config *config;   /* supplies the section "cluster"; NULL: all defaults */
    const char *config_path;       /* the configuration file; NULL: the path of the installed one */
    const char *key, *key_file;    /* the key, or the key file, that a client's options name; may be NULL */
    const char *local_dir;         /* the directory of a `cv local up` cluster, whose key is tried too; may be NULL */
    const char *data_dir;          /* the daemon's data directory; NULL: this program is a client */
    struct auth_group local_group; /* a daemon's cluster.local_group */
};

/* Creates a ring and reads its files. Errors, logged: -CV_KEY_BAD a key that was named, or a daemon's, cannot be
 * read; -CV_NO_CLUSTER_KEY a new daemon of a closed cluster has none; -CV_TLS_FAILED; -ENOMEM. */
int auth_ring_new(const struct auth_ring_options *o, struct auth_ring **ret);
struct auth_ring *auth_ring_free(struct auth_ring *r);
DEFINE_CLEANUP(struct auth_ring *, auth_ring_free)

/* Opens the default ring of a daemon or of cv, for all connections that are given none. Call this before the first
 * connection. It is never freed. */
int auth_process_open(const struct auth_ring_options *o);
struct auth_ring *auth_process_ring(void);

/* Writes the path of this configuration's cluster key, which need not exist. Errors: -ENAMETOOLONG. */
int auth_cluster_key_path(const struct config *config, const char *config_path, char *out, size_t size);

/* Rereads the ring's files, unless that was done within age_ms. Returns a number that changes when the keys do. */
uint64_t auth_ring_refresh(struct auth_ring *r, uint32_t age_ms);

enum access_mode auth_ring_mode(const struct auth_ring *r); /* never returns ACCESS_UNSET */
/* Sets the access mode that a master has found in its namespace, before it serves. Any thread. The next
 * auth_ring_obey() writes the mode to disk. */
void auth_ring_adopt(struct auth_ring *r, enum access_mode mode);
/* On a client, sets the access mode that an authenticated server has reported. Daemons ignore the call. */
void auth_ring_receive_mode(struct auth_ring *r, enum access_mode mode);
/* On a daemon, sets the access mode that the leader has reported, which may be ACCESS_UNSET. The daemon stores its mode
 * in a file, so this may wait for the disk. Clients ignore the call. */
void auth_ring_obey(struct auth_ring *r, enum access_mode mode);

/* Sets the data directory in which a daemon stores its access mode. Call it on the thread that calls
 * auth_ring_obey(). */
void auth_ring_move(struct auth_ring *r, const char *data_dir);

/* Returns whether this daemon was formatted with --open. */
bool auth_ring_began_open(const struct auth_ring *r);
/* Returns whether an account with these groups is in cluster.local_group. */
bool auth_ring_is_local_member(const struct auth_ring *r, const gid_t *groups, size_t count);

bool auth_ring_has_key(struct auth_ring *r);
/* Returns the file from which a daemon has its cluster key, or NULL. */
const char *auth_ring_cluster_file(struct auth_ring *r);
/* Chooses the key to present to a server. `issuers` lists the issuer ids of that server's cluster keys. A key that the
 * user has named is chosen in any case. Returns false if there is none. */
bool auth_ring_choose(struct auth_ring *r, struct text issuers, struct auth_key *ret);
/* Returns the concatenated issuers of the ring's cluster keys. The first one issues new keys. The result borrows
 * from `out`. */
struct text auth_ring_issuers(struct auth_ring *r, char out[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE]);
/* Finds the key with this id: one that the ring has, or that one of its cluster keys has issued. */
bool auth_ring_find(struct auth_ring *r, struct text id, struct auth_key *ret);

/* Like auth_key_encrypt() and auth_key_decrypt(), with the ring's cluster key. Errors: theirs; -CV_NO_CLUSTER_KEY. */
int auth_ring_encrypt(struct auth_ring *r, struct text name, struct text clear, struct buf *out);
int auth_ring_decrypt(struct auth_ring *r, struct text name, struct text encrypted, struct buf *out);

/* Creates a TLS session with the ring's certificates, like auth_tls_session(). */
struct ssl_st *auth_ring_tls(struct auth_ring *r, const char *host);
/* Returns whether the ring has a certificate authority, and so accepts only servers with a certificate from it. */
bool auth_ring_needs_tls(const struct auth_ring *r);
/* Returns when the ring's certificate or authority expires, in ns since 1970, if that is soon or past. Otherwise
 * returns 0. */
uint64_t auth_ring_certificate_due(struct auth_ring *r);
