/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether two URLs with their parameters name the same store (store_name.h). */
#include "attachment/store_name.h"

#include <ctype.h>
#include <strings.h>

#include "base/cleanup.h"

#define AZURE_DOMAIN "core.windows.net"
#define ARN          "arn:aws"

static const char *const spellings[][2] = {
    {"s3a", "s3"},   {"s3n", "s3"},   {"r2", "s3"},   {"gcs", "gs"},   {"cosn", "cos"},     {"abfs", "az"},
    {"abfss", "az"}, {"azure", "az"}, {"wasb", "az"}, {"wasbs", "az"}, {"webhdfs", "hdfs"}, {"swebhdfs", "hdfs"},
};

/* The public clouds that we recognize by their host names. The first row of a scheme is its default. */
static const struct cloud {
    const char *scheme, *domain;
    /* How the label that names the service begins in a host name, as "s3" in s3.amazonaws.com. NULL: the host's first
     * label is an account, which has a separate bucket namespace. */
    const char *service;
} clouds[] = {
    {"r2", ".r2.cloudflarestorage.com"},  {"s3", ".amazonaws.com", "s3"},
    {"s3", ".amazonaws.com.cn", "s3"},    {"s3", ".amazonaws.eu", "s3"},
    {"gs", ".googleapis.com", "storage"}, {"oss", ".aliyuncs.com", "oss-"},
    {"cos", ".myqcloud.com", "cos"},      {"az", "." AZURE_DOMAIN},
    {"az", ".core.chinacloudapi.cn"},     {"az", ".core.usgovcloudapi.net"},
};

/* The prefixes of the regions in Amazon's other partitions (partitions.json of botocore). */
static const char *const partitions[] = {"cn-north", "us-gov-", "eusc-", "us-iso-", "us-isob-", "us-isof-", "eu-isoe-"};

/* ---- texts ---- */

/* Removes the text up to the separator from *rest and returns it. The separator is dropped. */
static struct text split(struct text *rest, char separator)
{
    const char *at = rest->n ? memchr(rest->p, separator, rest->n) : NULL;
    const struct text first = {rest->p, at ? (uint32_t)(at - rest->p) : rest->n};
    *rest = at ? (struct text){at + 1, rest->n - first.n - 1} : TEXT("");
    return first;
}

static struct text before(struct text text, char separator)
{
    return split(&text, separator);
}

static struct text trimmed(struct text t)
{
    while (t.n && (isspace((unsigned char)t.p[t.n - 1]) || t.p[t.n - 1] == '/'))
        t.n--;
    while (t.n && isspace((unsigned char)*t.p))
        t = (struct text){t.p + 1, t.n - 1};
    return t;
}

static bool same_word(struct text a, struct text b)
{
    return a.n == b.n && (!a.n || strncasecmp(a.p, b.p, a.n) == 0);
}

static bool word_is(struct text t, const char *word)
{
    return same_word(t, text_of(word));
}

static bool ends_with(struct text t, const char *end)
{
    const uint32_t n = (uint32_t)strlen(end);
    return t.n >= n && word_is((struct text){t.p + t.n - n, n}, end);
}

static bool begins(struct text t, const char *start)
{
    const uint32_t n = (uint32_t)strlen(start);
    return t.n >= n && word_is((struct text){t.p, n}, start);
}

/* Returns the text after the mark, or an empty text if the mark is missing. */
static struct text after(struct text t, const char *mark)
{
    const uint32_t n = (uint32_t)strlen(mark);
    while (t.n && !begins(t, mark))
        t = (struct text){t.p + 1, t.n - 1};
    return t.n ? (struct text){t.p + n, t.n - n} : TEXT("");
}

static bool are_known_to_differ(struct text a, struct text b)
{
    return a.n && b.n && !same_word(a, b);
}

/* ---- addresses ---- */

struct address {
    struct text host, port, path; /* `port` is empty for the usual ports */
};

/* Parses [SCHEME://]HOST[:PORT][/PATH][?QUERY], or the ARN of an access point. */
static struct address address_of(struct text url)
{
    url = trimmed(before(url, '?'));
    if (begins(url, ARN))
        return (struct address){.host = url};
    const char *slashes = url.n ? memmem(url.p, url.n, "://", 3) : NULL;
    struct address a = {.path = slashes ? (struct text){slashes + 3, (uint32_t)(url.p + url.n - slashes - 3)} : url};
    a.port = split(&a.path, '/');
    a.host = split(&a.port, a.port.n && *a.port.p == '[' ? ']' : ':');
    if (a.port.n && *a.port.p == ':')
        split(&a.port, ':');
    if (word_is(a.port, "80") || word_is(a.port, "443"))
        a.port = TEXT("");
    if (word_is(a.host, "localhost"))
        a.host = TEXT("127.0.0.1");
    return a;
}

static bool list_has_address(struct text addresses, struct text url, bool any_port)
{
    const struct address b = address_of(url);
    while (b.host.n && addresses.n) {
        const struct address a = address_of(split(&addresses, ','));
        if (same_word(a.host, b.host) && (any_port || text_equal(a.port, b.port)) && text_equal(a.path, b.path))
            return true;
    }
    return false;
}

bool store_aliases_are_valid(struct text value)
{
    for (struct text rest = word_is(value, "none") ? TEXT("") : value; rest.n;) {
        const struct text url = trimmed(split(&rest, ','));
        if (!(begins(url, "http://") || begins(url, "https://") || begins(url, ARN)) || memchr(url.p, ' ', url.n) ||
            !address_of(url).host.n)
            return false;
    }
    return true;
}

/* ---- services ---- */

/* The service that holds a store. A realm is a part of a cloud with a separate namespace: a partition of Amazon, a
 * domain of Azure, a jurisdiction of R2. */
struct service {
    struct text endpoint;
    const struct cloud *cloud;  /* NULL: an unknown cloud, or the endpoint itself names a bucket or access point */
    struct text realm, account; /* the service's realm (see above) and account; empty: not known */
    bool is_any;                /* a job has named no endpoint, so any service matches */
};

static bool is_of(const struct cloud *c, const char *scheme)
{
    return c && strcmp(c->scheme, scheme) == 0;
}

static const struct cloud *cloud_at(struct text host)
{
    for (const struct cloud *c = clouds; c < clouds + array_size(clouds); c++)
        if (ends_with(host, c->domain) || word_is(host, c->domain + 1))
            return c;
    return NULL;
}

static const struct cloud *default_cloud(const struct store_name *s)
{
    for (const struct cloud *c = clouds; c < clouds + array_size(clouds); c++)
        if (word_is(s->scheme, c->scheme) || word_is(s->family, c->scheme))
            return c;
    return NULL;
}

/* Strips the labels before the service's label from *host, as "b." from b.s3.amazonaws.com. Returns false if they name
 * another bucket or an access point. */
static bool find_service(const struct cloud *c, struct text bucket, struct text *host)
{
    struct text front = TEXT("");
    const struct text whole = *host;
    for (struct text rest = after(whole, "."); rest.n; rest = after(rest, "."))
        if (begins(rest, c->service)) {
            front = (struct text){whole.p, whole.n - rest.n - 1};
            *host = rest;
        }
    return !front.n || same_word(front, bucket) || begins(front, "bucket.vpce-");
}

/* Returns whether a host belongs to S3. Amazon's domain also contains its customers' servers, and services whose
 * names are not bucket names. */
static bool is_of_s3(struct text host)
{
    const struct text word = before(before(host, '.'), '-');
    return (word_is(word, "s3") || word_is(word, "s3express")) && !after(host, ".elb.").n &&
           !begins(host, "s3-accesspoint") && !begins(host, "s3-object-lambda") && !begins(host, "s3-outposts");
}

static struct text partition_of(struct text host, struct text region)
{
    for (size_t i = 0; i < array_size(partitions); i++)
        if (after(host.n && !word_is(host, "s3.amazonaws.com") ? host : region, partitions[i]).n)
            return text_of(partitions[i]);
    return TEXT("global");
}

static void place_in_azure(const struct store_name *s, struct service *v)
{
    const struct text host = address_of(v->endpoint.n ? v->endpoint : s->host).host;
    if (host.n)
        v->realm = after(host, after(host, ".dfs.").n ? ".dfs." : ".blob.");
    else if (s->domain.n)
        v->realm = before(s->domain, ':');
    else if (!s->any_service && !s->is_masked)
        v->realm = TEXT(AZURE_DOMAIN);
    if (v->realm.n)
        v->cloud = cloud_at(v->realm);
    if (v->cloud) /* hosts such as ACCOUNT-secondary belong to the same account */
        v->account = before(v->account, '-');
}

/* Returns the endpoint of a store. For OSS, a job's URL takes precedence over its settings. ABFS requires a host, so
 * the host of a public cloud does not count as an endpoint. */
static struct text endpoint_of(const struct store_name *s)
{
    const bool in_url =
        word_is(s->family, "oss") ? s->any_service : !s->endpoint.n && !cloud_at(address_of(s->host).host);
    return in_url && s->host.n ? s->host : s->endpoint;
}

static struct service service_of(const struct store_name *s)
{
    struct service v = {.endpoint = endpoint_of(s), .account = s->account};
    struct address at = address_of(v.endpoint);
    v.is_any = s->any_service && !v.endpoint.n;
    v.cloud = at.host.n ? cloud_at(at.host) : default_cloud(s);
    if (at.host.n && v.cloud && !v.cloud->service && !v.account.n)
        v.account = before(at.host, '.');
    if (at.host.n && v.cloud && v.cloud->service &&
        (at.path.n || !find_service(v.cloud, s->bucket, &at.host) || (is_of(v.cloud, "s3") && !is_of_s3(at.host))))
        v.cloud = NULL;
    if (word_is(s->family, "az"))
        place_in_azure(s, &v);
    else if (is_of(v.cloud, "s3") && (!v.is_any || s->region.n))
        v.realm = partition_of(at.host, s->region);
    else if (is_of(v.cloud, "r2") && !v.is_any)
        v.realm = at.host.n ? after(at.host, ".") : text_of(v.cloud->domain + 1);
    return v;
}

/* ---- names ---- */

bool store_name_parse(struct text url, struct store_name *ret)
{
    struct store_name s = {.scheme = split(&url, ':')};
    if (url.n < 2 || memcmp(url.p, "//", 2) != 0)
        return false;
    s.key = (struct text){url.p + 2, url.n - 2};
    struct text host = s.bucket = split(&s.key, '/');
    while (s.key.n && s.key.p[s.key.n - 1] == '/')
        s.key.n--;
    s.family = s.scheme;
    for (size_t i = 0; i < array_size(spellings); i++)
        if (word_is(s.scheme, spellings[i][0]))
            s.family = text_of(spellings[i][1]);
    if (word_is(s.family, "oss")) { /* the host is BUCKET.ENDPOINT, and bucket names of OSS have no dots */
        s.bucket = split(&host, '.');
        s.host = host;
    }
    if (word_is(s.family, "az")) { /* CONTAINER@ACCOUNT.DOMAIN */
        s.bucket = split(&host, '@');
        s.account = before(host, '.');
        s.host = s.account.n < host.n ? host : TEXT("");
    }
    *ret = s;
    return true;
}

static void take_connection_string(struct store_name *s, struct text settings)
{
    s->is_masked = !memchr(settings.p, '=', settings.n);
    s->domain = s->is_masked ? TEXT("") : TEXT(AZURE_DOMAIN);
    s->host = TEXT("");
    while (settings.n) {
        struct text value = split(&settings, ';');
        const struct text name = trimmed(split(&value, '='));
        if (word_is(name, "AccountName") && !s->account.n)
            s->account = trimmed(value);
        else if (word_is(name, "BlobEndpoint") && !s->endpoint.n)
            s->endpoint = trimmed(before(value, '?'));
        else if (word_is(name, "EndpointSuffix"))
            s->domain = trimmed(value);
    }
}

void store_name_set(struct store_name *s, struct text name, struct text value)
{
    if (!value.n)
        return;
    if (word_is(name, "endpoint"))
        s->endpoint = value;
    else if (word_is(name, "account"))
        s->account = value;
    else if (word_is(name, "region"))
        s->region = value;
    else if (word_is(name, "aliases"))
        s->aliases = value;
    else if (word_is(name, "namenodes"))
        s->namenodes = value;
    else if (word_is(name, "connection_string"))
        take_connection_string(s, value);
}

void store_name_set_by_job(struct store_name *s, struct text endpoint)
{
    s->endpoint = before(endpoint, '?');
    s->region = after(endpoint, "?region=");
    s->any_service = true;
}

bool store_name_of(struct text url, const struct wire_list *params, struct store_name *ret)
{
    if (!store_name_parse(url, ret))
        return false;
    rec_for_each (attachment_param, p, params)
        store_name_set(ret, p.name, p.value);
    return true;
}

bool store_name_is_within(const struct store_name *s, const struct store_name *top)
{
    const uint32_t n = top->key.n;
    return !n || (s->key.n >= n && memcmp(s->key.p, top->key.p, n) == 0 && (s->key.n == n || s->key.p[n] == '/'));
}

/* ---- comparing ---- */

/* Decides about two addresses that did not match. If either store has the parameter `aliases`, that list is taken to be
 * complete, so the stores differ. Otherwise they may still be the same. */
static enum store_match match_by_aliases(const struct store_name *a, const struct store_name *b)
{
    return a->aliases.n || b->aliases.n ? STORE_OTHER : STORE_UNSURE;
}

/* Compares the hosts of two stores without their ports, because a NameNode has different ports for RPC, HTTP and
 * HTTPS. */
static enum store_match compare_hosts(const struct store_name *a, const struct store_name *b)
{
    const bool other_protocol = !same_word(a->scheme, b->scheme) || word_is(a->scheme, "hdfs");
    enum store_match match = STORE_OTHER;
    for (struct text hosts = b->bucket; hosts.n;) {
        const struct text host = split(&hosts, ',');
        const bool any_port = other_protocol || !address_of(host).port.n || !address_of(before(a->bucket, ',')).port.n;
        if (list_has_address(a->bucket, host, any_port) || list_has_address(a->namenodes, host, false) ||
            list_has_address(a->aliases, host, false))
            return STORE_SAME;
        if (list_has_address(a->bucket, host, true))
            match = match_by_aliases(a, b);
    }
    return match;
}

/* Returns whether none of the NameNodes in the job's endpoint belongs to store s. The name of the nameservice is not
 * enough, because two HDFS clusters may use the same name. */
static bool names_other_namenodes(const struct store_name *job, const struct store_name *s)
{
    for (struct text hosts = job->endpoint; hosts.n;) {
        const struct text host = split(&hosts, ',');
        if (list_has_address(s->bucket, host, true) || list_has_address(s->namenodes, host, true) ||
            list_has_address(s->aliases, host, true))
            return false;
    }
    return job->endpoint.n;
}

static enum store_match compare_clusters(const struct store_name *a, const struct store_name *b)
{
    const enum store_match match = max(compare_hosts(a, b), compare_hosts(b, a));
    return match == STORE_SAME && (names_other_namenodes(a, b) || names_other_namenodes(b, a)) ? match_by_aliases(a, b)
                                                                                               : match;
}

static bool have_same_provider(const struct service *x, const struct service *y)
{
    return x->cloud && is_of(y->cloud, x->cloud->scheme);
}

/* Returns whether two services have the same buckets. All endpoints of a realm show the same buckets. */
static bool show_same_buckets(const struct service *x, const struct service *y)
{
    const bool same_account = x->account.n && same_word(x->account, y->account);
    if (list_has_address(x->endpoint, y->endpoint, false))
        return true;
    if (have_same_provider(x, y))
        return !are_known_to_differ(x->realm, y->realm) && (x->cloud->service || same_account);
    return x->realm.n && same_word(x->realm, y->realm) && same_account && /* a private cloud of Azure */
           text_equal(address_of(x->endpoint).port, address_of(y->endpoint).port);
}

static bool has_alias(const struct store_name *s, const struct service *other)
{
    for (struct text rest = s->aliases; rest.n;) {
        const struct service alias =
            service_of(&(struct store_name){.family = s->family, .bucket = s->bucket, .endpoint = split(&rest, ',')});
        if (alias.endpoint.n && show_same_buckets(&alias, other))
            return true;
    }
    return false;
}

static enum store_match compare_services(const struct store_name *a, const struct store_name *b)
{
    const struct service x = service_of(a), y = service_of(b);
    if (are_known_to_differ(x.account, y.account) ||
        (have_same_provider(&x, &y) ? are_known_to_differ(x.realm, y.realm) : !same_word(a->family, b->family)))
        return STORE_OTHER;
    if (show_same_buckets(&x, &y) || has_alias(a, &y) || has_alias(b, &x) || (x.is_any && !x.account.n) ||
        (y.is_any && !y.account.n))
        return STORE_SAME;
    if (x.is_any || y.is_any)
        return x.account.n && y.account.n && !are_known_to_differ(x.realm, y.realm) ? STORE_SAME
                                                                                    : match_by_aliases(a, b);
    if (x.cloud && y.cloud)
        return have_same_provider(&x, &y) ? match_by_aliases(a, b) : STORE_OTHER;
    return x.endpoint.n || y.endpoint.n || are_known_to_differ(x.realm, y.realm) ? match_by_aliases(a, b) : STORE_SAME;
}

enum store_match store_compare(const struct store_name *a, const struct store_name *b)
{
    if (word_is(a->family, "hdfs") && word_is(b->family, "hdfs"))
        return compare_clusters(a, b);
    return text_equal(a->bucket, b->bucket) ? compare_services(a, b) : STORE_OTHER;
}
