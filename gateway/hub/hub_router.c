/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticates a Hub request, and dispatches it to its operation (hub_router.h). */
#include "gateway/hub/hub_router.h"

#include "auth/auth_token.h"
#include "base/clock.h"
#include "gateway/hub/hub_call.h"

#define BEARER    "Bearer "
#define FORM_MAX  (1u << 20)
#define PARTS_MAX 2 /* the most path segments in a repository's name */

static const struct route {
    bool of_api, posts, has_revision;
    const char *word; /* the path segment between the repository and the revision */
    int (*run)(struct hub_call *c);
} routes[] = {
    {false, false, true, "resolve", hub_get_content}, {true, false, true, "revision", hub_get_revision},
    {true, false, true, "tree", hub_get_tree},        {true, true, true, "paths-info", hub_get_paths},
    {true, false, false, "refs", hub_get_refs},       {true, false, false, "auth-check", hub_check_access},
};

/* Returns whether the request is for the Hub protocol. A Hub client without a token is routed here too, so that it gets
 * an error which names the missing token. */
bool hub_router_is_meant(const struct exchange *x)
{
    const char *authorization = header_of(x, "authorization"), *agent = header_of(x, "user-agent") ?: "";
    if (authorization)
        return begins(authorization, BEARER);
    return (strstr(agent, "hf_hub/") || begins(agent, "llama-cpp")) && !strstr(x->raw_query ?: "", "Signature=");
}

/* Checks the request's token. It refuses with 403, because clients interpret a 401 as a repository that does not
 * exist. */
static int authenticate(struct hub_call *c)
{
    const char *header = header_of(c->x, "authorization");
    struct auth_token token;
    if (!header || !auth_token_parse(header + strlen(BEARER), &token))
        return hub_refuse(c, 403, NULL,
                          "this is a gateway of Curvine: HF_TOKEN needs what cv auth token NAME --hub prints");
    int r = account_find(c->x->gateway->accounts, token.id, &c->x->account);
    if (r < 0)
        return r;
    const char *attachment = arena_printf(&c->x->arena, "%s/%s", c->x->gateway->root, c->bucket);
    if (!auth_token_check(&token, &c->x->account->key, attachment))
        return hub_refuse(c, 403, NULL,
                          "the token is wrong, or not for '%s': check HF_ENDPOINT, and see cv auth token --help",
                          c->bucket);
    if (token.ends_s <= clock_wall_ns() / NS_PER_S)
        return hub_refuse(c, 403, NULL, "the token has expired; make another: cv auth token NAME --hub");
    r = exchange_connect(c->x);
    c->cv = c->x->account->cv;
    return r;
}

/* ---- the target: /BUCKET/[api/models/ | api/datasets/ | datasets/]REPOSITORY/WORD/REVISION[/PATH] ---- */

static bool skip(const char **rest, const char *start)
{
    const bool has = begins(*rest, start);
    *rest += has ? strlen(start) : 0;
    return has;
}

/* Takes the next path segment. A segment is decoded only after the split, because a revision may contain encoded
 * slashes. */
static const char *take_part(struct hub_call *c, const char **rest)
{
    const struct text part = {*rest, (uint32_t)strcspn(*rest, "/")};
    *rest += part.n + (part.p[part.n] == '/');
    return arena_decode(&c->x->arena, part, false) ?: "";
}

/* Tries to match a route, assuming that the repository's name has `parts` segments. */
static bool take_route(struct hub_call *c, bool of_api, const char *kind, const char *rest, int parts)
{
    const char *name = take_part(c, &rest);
    if (parts > 1)
        name = arena_printf(&c->x->arena, "%s/%s", name, take_part(c, &rest));
    const char *word = *rest ? take_part(c, &rest) : "revision";
    c->revision = *rest ? take_part(c, &rest) : "main";
    c->path = arena_decode(
        &c->x->arena, (struct text){rest, (uint32_t)strlen(rest) - (*rest && rest[strlen(rest) - 1] == '/')}, false);
    if (!c->path || !hub_repository_parse(text_of(arena_printf(&c->x->arena, "%s%s", kind, name)), &c->repository))
        return false;
    const bool posts = equals(c->x->method, "POST"), gets = equals(c->x->method, "GET") || equals(c->x->method, "HEAD");
    for (const struct route *r = routes; r < routes + array_size(routes); r++)
        if (r->of_api == of_api && equals(word, r->word) && (r->posts ? posts : gets)) {
            c->run = r->run;
            c->has_revision = r->has_revision;
        }
    return c->run;
}

/* rest: what follows the bucket. */
static int take_target(struct hub_call *c, const char *rest)
{
    if (equals(rest, "api/whoami-v2")) {
        c->run = hub_get_user;
        return 0;
    }
    const bool of_api = skip(&rest, "api/"), dataset = skip(&rest, HUB_DATASET_PREFIX);
    const bool known = !strchr(c->bucket, '/') && !files_path_fault(text_of(c->bucket)) &&
                       (!of_api || dataset || skip(&rest, "models/"));
    for (int parts = PARTS_MAX; known && parts > 0; parts--)
        if (take_route(c, of_api, dataset ? HUB_DATASET_PREFIX : "", rest, parts))
            return 0;
    return hub_refuse(
        c, 404, NULL,
        "this gateway only serves downloads of models and data sets, with HF_ENDPOINT=http://GATEWAY/NAME "
        "for hf:// at :/NAME");
}

/* ---- the request ---- */

static void on_fini(struct exchange *x)
{
    buf_fini(&((struct hub_call *)x->call)->form);
}

static void on_body(struct exchange *x, const uint8_t *p, size_t n)
{
    struct hub_call *c = x->call;
    if (c->form.n + n > FORM_MAX)
        hub_refuse(c, 413, NULL, "the request has more than 1 MiB");
    else
        put_text(&c->form, (struct text){(const char *)p, (uint32_t)n});
}

static void on_end(struct exchange *x)
{
    struct hub_call *c = x->call;
    int r = c->has_revision ? hub_find_commit(c) : 0;
    r = r ?: c->run(c);
    if (r < 0)
        hub_fail(c, r);
}

void hub_router_begin(struct exchange *x)
{
    struct hub_call *c = x->call = arena_take(&x->arena, sizeof(*c));
    c->x = x;
    x->op = GATEWAY_HUB;
    x->receive = on_body;
    x->end = on_end;
    x->fini = on_fini;
    const char *rest = x->raw_path + (*x->raw_path == '/');
    c->bucket = take_part(c, &rest);
    int r = x->head_bytes > EXCHANGE_HEAD_MAX || !x->path
                ? hub_refuse(c, 400, NULL, "the request holds a zero, or its head has more than 16 KiB")
                : authenticate(c);
    r = r ?: take_target(c, rest);
    if (r < 0)
        hub_fail(c, r);
}
