/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the Hub's metadata of a repository. Clients act on many fields of the Hub's responses, so the gateway passes
 * them on. The attachment has them as files (ufs/hub/hub_key.h). */
#include <fcntl.h>
#include <jansson.h>

#include "base/error.h"
#include "base/log.h"
#include "conf/json.h"
#include "gateway/hub/hub_call.h"

#define TRIES 3 /* attempts to read a record, which may change while it is read */

static int read_place(struct hub_call *c, const char *place, struct text *ret)
{
    struct curvine_file *file cleanup(files_close_p) = NULL;
    struct curvine_attr attr;
    int64_t r = files_open(c->cv, place, O_RDONLY | CURVINE_ONE_STATE, &file, &attr);
    if (r < 0 || (r = exchange_hold(c->x, attr.size)) < 0)
        return (int)r;
    char *p = arena_take(&c->x->arena, attr.size + 1);
    r = curvine_pread(file, p, attr.size, 0);
    *ret = (struct text){p, (uint32_t)max(r, (int64_t)0)};
    return (int)min(r, (int64_t)0);
}

/* Reads a metadata record of the repository. Errors: -ENOENT the Hub has no such record, or the
 * bucket is no attachment of hf://. */
static int read_record(struct hub_call *c, const char *what, struct text *ret)
{
    struct buf place cleanup(buf_fini) = {};
    int r = -ESTALE;
    put(&place, "%s/%s/" HUB_RECORDS_FOLDER "/", c->x->gateway->root, c->bucket);
    must(hub_repository_folder(&c->repository, &place));
    put(&place, "@%s", what);
    for (int i = 0; i < TRIES && r < 0 && cv_error_errno(r) == ESTALE; i++)
        r = read_place(c, text_in(&place).p, ret);
    return r;
}

static bool is_ours(const char *field)
{
    return equals(field, "id") || equals(field, "sha") || equals(field, "siblings");
}

static bool needs_record(const struct hub_call *c)
{
    fields_for_each (p, &c->x->params)
        if (begins(p->name, "expand") && !is_ours(p->value))
            return true;
    return hub_wants_field(c, "tags");
}

/* Begins the response with the Hub's metadata (record) of the commit. A download needs no record, so if the record
 * cannot be read, as while the Hub is down, the response goes without it. But a client that requests a field by name
 * gets the error instead of a response without the field. */
int hub_put_record(struct hub_call *c)
{
    struct text text = TEXT("{}");
    const char *name;
    json_t *value;
    const int r = needs_record(c) ? read_record(c, c->commit, &text) : 0;
    if (r < 0 && r != -ENOENT && !hub_wants_field(c, ""))
        return r;
    if (r < 0 && r != -ENOENT)
        log_warn(r, "read the Hub's record of %s, answering without its tags", c->repository.name);
    json_t *record cleanup(json_decrefp) = r < 0 ? NULL : json_loadb(text.p, text.n, 0, NULL);
    put(&c->x->body, "{\"id\":");
    must(json_write_text(&c->x->body, json_string_value(json_object_get(record, "id")) ?: c->repository.name));
    put(&c->x->body, ",\"sha\":\"%s\"", c->commit);
    json_object_foreach (record, name, value) {
        if (is_ours(name) || !hub_wants_field(c, name))
            continue;
        char *written cleanup(freep) = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
        must(written ? 0 : -ENOMEM);
        put(&c->x->body, ",");
        must(json_write_text(&c->x->body, name));
        put(&c->x->body, ":%s", written);
    }
    return 0;
}

/* Lists the branches and tags. Without the Hub's list, only the branch main is known. llama.cpp needs no more, so it
 * gets a cached model while the Hub is down. Other clients get the error, because they would conclude that the branches
 * and tags are gone. */
int hub_get_refs(struct hub_call *c)
{
    struct text refs;
    const char *folder;
    int r = hub_find_repository(c, &folder);
    if (r < 0)
        return r;
    r = read_record(c, param_of(c->x, "include_prs") ? HUB_RECORD_ALL_REFS : HUB_RECORD_REFS, &refs);
    if (r < 0 && r != -ENOENT && !begins(header_of(c->x, "user-agent") ?: "", "llama-cpp"))
        return r;
    if (r == 0)
        put_text(&c->x->body, refs);
    else if ((r = hub_find_commit(c)) == 0)
        put(&c->x->body,
            "{\"branches\":[{\"name\":\"main\",\"ref\":\"refs/heads/main\",\"targetCommit\":\"%s\"}],\"tags\":[],"
            "\"converts\":[],\"pullRequests\":[]}",
            c->commit);
    return r < 0 ? r : hub_respond_json(c);
}

int hub_check_access(struct hub_call *c)
{
    struct text denial = {};
    const char *folder;
    const int r = hub_find_repository(c, &folder) ?: read_record(c, HUB_RECORD_DENIAL, &denial);
    if (r < 0 && r != -ENOENT)
        return r;
    if (denial.n)
        return hub_refuse(c, 403, text_equal(denial, TEXT("GatedRepo")) ? "GatedRepo" : NULL,
                          "the Hub does not let the attachment read %s: check its parameter token", c->repository.name);
    put(&c->x->body, "{}");
    return hub_respond_json(c);
}

/* Responds with the client's identity. The token is Curvine's, so the key is reported as its user. */
int hub_get_user(struct hub_call *c)
{
    const char *id = c->x->account->key.id;
    put(&c->x->body,
        "{\"type\":\"user\",\"name\":\"%s\",\"fullname\":\"a key of "
        "Curvine\",\"orgs\":[],\"auth\":{\"type\":\"access_token\","
        "\"accessToken\":{\"displayName\":\"%s\",\"role\":\"read\"}}}",
        id, id);
    return hub_respond_json(c);
}
