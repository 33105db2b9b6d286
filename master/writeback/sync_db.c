/* SPDX-License-Identifier: Apache-2.0 */
/* Writes sync.db, the SQLite file in which administrators can query the state of write-back. */
#include "master/writeback/sync_db.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "wire/writeback_flags.h"

#define RATES_RETENTION_S (7 * 24 * 3600ull)

const char *const sync_db_migrations[] = {
    "CREATE TABLE info (leading INTEGER, updated INTEGER, history_since INTEGER);"
    "INSERT INTO info VALUES (0, 0, 0);"
    "CREATE TABLE mounts (mount INTEGER PRIMARY KEY, path TEXT, uri TEXT, paused INTEGER, pending INTEGER,"
    " pending_bytes INTEGER, blocked INTEGER, oldest INTEGER, uploaded INTEGER, uploaded_bytes INTEGER,"
    " sent_bytes INTEGER, copied INTEGER, deleted INTEGER, spared INTEGER);"
    "CREATE TABLE objects (mount INTEGER, inode INTEGER, key TEXT, state TEXT, removed INTEGER, bytes INTEGER,"
    " done_bytes INTEGER, since INTEGER, due INTEGER, attempts INTEGER, error TEXT, message TEXT, worker TEXT,"
    " upload_id TEXT, parts INTEGER, parts_done INTEGER, pass INTEGER, PRIMARY KEY (mount, inode)) WITHOUT ROWID;"
    "CREATE TABLE history (id INTEGER PRIMARY KEY, time INTEGER, mount INTEGER, inode INTEGER, key TEXT, step TEXT,"
    " done INTEGER, sent_bytes INTEGER, took_ms INTEGER, parts INTEGER, etag TEXT, error TEXT, message TEXT, worker "
    "TEXT);"
    "CREATE TABLE rates (minute INTEGER, mount INTEGER, steps INTEGER, failures INTEGER, sent_bytes INTEGER,"
    " PRIMARY KEY (minute, mount)) WITHOUT ROWID;",
    "CREATE TABLE parts (mount INTEGER, inode INTEGER, upload_id TEXT, number INTEGER, bytes INTEGER, etag TEXT,"
    " UNIQUE (mount, inode, number));",
    NULL,
};

enum statement {
    INFO,
    ATTACHMENT,
    OBJECT,
    PASS_END,
    STEP,
    RATE,
    PART,
    END_PARTS,
    TRIM_PARTS,
    TRIM_HISTORY,
    TRIM_RATES,
    STATEMENTS
};
static const char *const statements[STATEMENTS] = {
    [INFO] = "UPDATE info SET leading = ?1, updated = ?2, history_since = CASE WHEN ?3 THEN ?2 ELSE history_since END",
    [ATTACHMENT] = "INSERT INTO mounts VALUES (?, ?, ?, ?, ?, ?, ?, nullif(?, 0), ?, ?, ?, ?, ?, ?)",
    [OBJECT] = "REPLACE INTO objects VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?,"
               " nullif(printf('%016x', ?), printf('%016x', 0)), ?, ?, ?, ?)",
    [PASS_END] = "DELETE FROM objects WHERE mount = ? AND pass != ?",
    [STEP] = "INSERT INTO history VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, printf('%016x', ?))",
    [RATE] = "INSERT INTO rates VALUES (?1 / 60 * 60, ?2, ?3, ?4, ?5) ON CONFLICT (minute, mount)"
             " DO UPDATE SET steps = steps + ?3, failures = failures + ?4, sent_bytes = sent_bytes + ?5",
    [PART] = "REPLACE INTO parts VALUES (?, ?, ?, ?, ?, ?)",
    [END_PARTS] = "DELETE FROM parts WHERE upload_id IS NOT"
                  " (SELECT upload_id FROM objects WHERE mount = parts.mount AND inode = parts.inode)",
    [TRIM_PARTS] = "DELETE FROM parts WHERE rowid <= (SELECT rowid FROM parts ORDER BY rowid DESC LIMIT 1 OFFSET ?)",
    [TRIM_HISTORY] = "DELETE FROM history WHERE id <= (SELECT max(id) FROM history) - ?",
    [TRIM_RATES] = "DELETE FROM rates WHERE minute < ?",
};

struct sync_db {
    sqlite3 *sql;
    sqlite3_stmt *prepared[STATEMENTS];
    int error; /* the first error of this transaction */
    bool led;
    uint64_t now_s;
};

static int check(struct sync_db *db, int code)
{
    if (db->error || code == SQLITE_OK || code == SQLITE_ROW || code == SQLITE_DONE)
        return db->error;
    bool damaged = code == SQLITE_CORRUPT || code == SQLITE_NOTADB || code == SQLITE_ERROR;
    db->error = damaged ? -CV_BAD_FORMAT : code == SQLITE_BUSY ? -EBUSY : code == SQLITE_FULL ? -ENOSPC : -EIO;
    return db->error;
}

static int script(struct sync_db *db, const char *sql)
{
    return db->error ? db->error : check(db, sqlite3_exec(db->sql, sql, NULL, NULL, NULL));
}

/* A parameter of a statement. An empty string is bound as NULL. */
struct value {
    uint64_t number;
    bool is_text;
    struct text text;
};
#define T(text_)                                                                                                       \
    {                                                                                                                  \
        0, true, text_                                                                                                 \
    }
#define RUN(db, which, ...) run(db, which, (const struct value[]){__VA_ARGS__})

static void run(struct sync_db *db, enum statement which, const struct value *v)
{
    sqlite3_stmt *s = db->prepared[which];
    for (int n = 1; n <= sqlite3_bind_parameter_count(s); n++, v++)
        check(db, v->is_text ? sqlite3_bind_text(s, n, v->text.n ? v->text.p : NULL, (int)v->text.n, SQLITE_STATIC)
                             : sqlite3_bind_int64(s, n, (sqlite3_int64)v->number));
    if (!db->error)
        check(db, sqlite3_step(s));
    sqlite3_reset(s);
}

/* ---- opening ---------------------------------------------------------------------------------------------------- */

static int query_number(struct sync_db *db, const char *sql)
{
    sqlite3_stmt *s = NULL;
    bool has = check(db, sqlite3_prepare_v2(db->sql, sql, -1, &s, NULL)) == 0 && check(db, sqlite3_step(s)) == 0;
    int n = has ? sqlite3_column_int(s, 0) : 0;
    sqlite3_finalize(s);
    return n;
}

static int migrate(struct sync_db *db, const char *const *migrations)
{
    int newest = 0, version = query_number(db, "PRAGMA user_version");
    while (migrations[newest])
        newest++;
    if (version < 0 || version > newest || !query_number(db, "SELECT quick_check = 'ok' FROM pragma_quick_check"))
        return check(db, SQLITE_CORRUPT);
    for (; version < newest; version++) {
        char end[64];
        snprintf(end, sizeof(end), "PRAGMA user_version = %d; COMMIT", version + 1);
        script(db, "BEGIN IMMEDIATE");
        script(db, migrations[version]);
        script(db, end);
    }
    return db->error;
}

static void remove_logs(const char *path)
{
    static const char *const endings[] = {"-wal", "-shm"};
    char name[PATH_MAX + 8];
    for (size_t i = 0; i < array_size(endings); i++) {
        snprintf(name, sizeof(name), "%s%s", path, endings[i]);
        unlink(name);
    }
}

static int open_once(const char *path, const char *const *migrations, struct sync_db **ret)
{
    /* The mode is restrictive, because the file names the files of all users. */
    int fd = open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0640);
    if (fd >= 0) {
        close(fd);
        remove_logs(path);
    }
    struct sync_db *db = calloc(1, sizeof(*db));
    if (!db)
        return -ENOMEM;
    check(db, sqlite3_open_v2(path, &db->sql, SQLITE_OPEN_READWRITE, NULL));
    int r = script(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; PRAGMA journal_size_limit = 16777216");
    if (r == 0)
        r = migrate(db, migrations);
    for (int s = 0; s < STATEMENTS && r == 0; s++)
        r = check(db, sqlite3_prepare_v2(db->sql, statements[s], -1, &db->prepared[s], NULL));
    if (r < 0)
        sync_db_free(db);
    else
        *ret = db;
    return r;
}

int sync_db_open(const char *path, const char *const *migrations, struct sync_db **ret)
{
    char old[PATH_MAX + 8];
    int r = open_once(path, migrations, ret);
    if (r != -CV_BAD_FORMAT)
        return r;
    snprintf(old, sizeof(old), "%s.old", path);
    log_warn(0, "'%s' is damaged or of a later version: renaming it to '%s' and building a new one", path, old);
    return rename(path, old) < 0 ? -errno : open_once(path, migrations, ret);
}

struct sync_db *sync_db_free(struct sync_db *db)
{
    if (!db)
        return NULL;
    for (int s = 0; s < STATEMENTS; s++)
        sqlite3_finalize(db->prepared[s]);
    sqlite3_close(db->sql);
    free(db);
    return NULL;
}

bool sync_db_is_lost(struct sync_db *db)
{
    int moved = 0;
    sqlite3_file_control(db->sql, "main", SQLITE_FCNTL_HAS_MOVED, &moved);
    return moved;
}

/* ---- changes ---------------------------------------------------------------------------------------------------- */

void sync_db_begin(struct sync_db *db, bool leading, uint64_t now_ns)
{
    db->error = 0;
    db->now_s = now_ns / NS_PER_S;
    script(db, "BEGIN IMMEDIATE; DELETE FROM mounts");
    RUN(db, INFO, {leading}, {db->now_s}, {leading && !db->led});
    db->led = leading;
}

int sync_db_commit(struct sync_db *db)
{
    RUN(db, TRIM_HISTORY, {bound(sync_rows)});
    RUN(db, TRIM_RATES, {db->now_s - min(db->now_s, (uint64_t)RATES_RETENTION_S)});
    script(db, "DELETE FROM objects WHERE mount NOT IN (SELECT mount FROM mounts)");
    RUN(db, END_PARTS, {});
    RUN(db, TRIM_PARTS, {bound(sync_rows)});
    if (script(db, "COMMIT") < 0)
        sqlite3_exec(db->sql, "ROLLBACK", NULL, NULL, NULL);
    return db->error;
}

static struct text error_name(uint32_t error)
{
    return text_of(error ? cv_error_name(-(int)error) : NULL);
}

void sync_db_attachment(struct sync_db *db, const struct rec_writeback_attachment *m, uint64_t oldest_ns)
{
    RUN(db, ATTACHMENT, {m->attachment}, T(m->path), T(m->uri), {m->paused != 0}, {m->pending}, {m->pending_bytes},
        {m->blocked}, {oldest_ns / NS_PER_S}, {m->uploaded}, {m->uploaded_bytes}, {m->sent_bytes}, {m->copied},
        {m->deleted}, {m->kept});
}

void sync_db_object(struct sync_db *db, uint32_t attachment, uint64_t pass, const struct rec_writeback_entry *e)
{
    RUN(db, OBJECT, {attachment}, {e->inode}, T(e->key), T(text_of(writeback_state_name(e->state))), {e->removed},
        {e->bytes}, {e->done_bytes}, {e->since_ns / NS_PER_S}, {e->due_ns / NS_PER_S}, {e->attempts},
        T(error_name(e->error)), T(e->message), {e->worker}, T(e->upload_id), {e->parts}, {e->parts_done}, {pass});
}

void sync_db_pass_end(struct sync_db *db, uint32_t attachment, uint64_t pass)
{
    RUN(db, PASS_END, {attachment}, {pass});
}

void sync_db_step(struct sync_db *db, const struct msg_writeback_report *r)
{
    const char *step = r->step == WRITEBACK_UPLOAD ? "upload" : r->step == WRITEBACK_COPY ? "copy" : "delete";
    bool done = r->outcome == WRITEBACK_DONE;
    rec_for_each (writeback_part, p, &r->part_list)
        RUN(db, PART, {r->attachment}, {r->inode}, T(r->upload_id), {p.number}, {p.size}, T(p.etag));
    if (r->outcome == WRITEBACK_RUNNING)
        return;
    RUN(db, STEP, {db->now_s}, {r->attachment}, {r->inode}, T(r->object.key), T(text_of(step)), {done}, {r->sent_bytes},
        {r->took_ms}, {r->parts}, T(r->object.etag), T(error_name(r->error)), T(r->message), {r->worker});
    RUN(db, RATE, {db->now_s}, {r->attachment}, {done}, {r->error != 0}, {r->sent_bytes});
}
