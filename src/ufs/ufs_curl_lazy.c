/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines stubs of libcurl's functions for cv, which load the library at the first call. Few commands talk to a store
 * themselves, and loading libcurl with its 26 libraries would add half to the time of a short command. The daemons link
 * libcurl as usual, so this file is not in the module's archive. Any thread.
 */
#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void *lazy_curl_find(void *_Atomic *found, const char *name)
{
    void *known = atomic_load(found);
    if (known)
        return known;
    void *library = dlopen("libcurl.so.4", RTLD_LAZY | RTLD_LOCAL), *function = library ? dlsym(library, name) : NULL;
    if (!function) {
        fprintf(stderr, "cv: this command needs libcurl: %s\n", dlerror());
        _exit(EXIT_FAILURE);
    }
    *found = function;
    return function;
}

#define LOADED(name)                                                                                                   \
    ({                                                                                                                 \
        static void *_Atomic found;                                                                                    \
        (typeof(name) *)lazy_curl_find(&found, #name);                                                                 \
    })

#define FORWARD(type, name, parameters, ...)                                                                           \
    type name parameters                                                                                               \
    {                                                                                                                  \
        return LOADED(name)(__VA_ARGS__);                                                                              \
    }

/* The stubs forward the variadic argument of setopt and getinfo as a pointer. It may also be a long or a curl_off_t, so
 * all three must have one size. */
_Static_assert(sizeof(long) == sizeof(void *) && sizeof(curl_off_t) == sizeof(void *), "64-bit hosts only");
#define FORWARD_OPTION(type, name, handle_type, option_type)                                                           \
    type(name)(handle_type handle, option_type option, ...)                                                            \
    {                                                                                                                  \
        va_list rest;                                                                                                  \
        va_start(rest, option);                                                                                        \
        void *value = va_arg(rest, void *);                                                                            \
        va_end(rest);                                                                                                  \
        return LOADED(name)(handle, option, value);                                                                    \
    }

/* clang-format off */
FORWARD(CURLcode, curl_global_init, (long flags), flags)
FORWARD(time_t, curl_getdate, (const char *text, const time_t *unused), text, unused)
FORWARD(struct curl_slist *, curl_slist_append, (struct curl_slist *list, const char *text), list, text)
FORWARD(void, curl_slist_free_all, (struct curl_slist *list), list)
FORWARD(CURL *, curl_easy_init, (void))
FORWARD(void, curl_easy_cleanup, (CURL *easy), easy)
FORWARD(CURLcode, curl_easy_pause, (CURL *easy, int what), easy, what)
FORWARD(CURLcode, curl_easy_perform, (CURL *easy), easy)
FORWARD(const char *, curl_easy_strerror, (CURLcode code), code)
FORWARD(CURLM *, curl_multi_init, (void))
FORWARD(CURLMcode, curl_multi_cleanup, (CURLM *multi), multi)
FORWARD(CURLMcode, curl_multi_add_handle, (CURLM *multi, CURL *easy), multi, easy)
FORWARD(CURLMcode, curl_multi_remove_handle, (CURLM *multi, CURL *easy), multi, easy)
FORWARD(CURLMcode, curl_multi_assign, (CURLM *multi, curl_socket_t s, void *data), multi, s, data)
FORWARD(CURLMsg *, curl_multi_info_read, (CURLM *multi, int *count), multi, count)
FORWARD(CURLMcode, curl_multi_socket_action, (CURLM *multi, curl_socket_t s, int what, int *count), multi, s, what, count)
FORWARD_OPTION(CURLcode, curl_easy_setopt, CURL *, CURLoption)
FORWARD_OPTION(CURLcode, curl_easy_getinfo, CURL *, CURLINFO)
FORWARD_OPTION(CURLMcode, curl_multi_setopt, CURLM *, CURLMoption)
/* clang-format on */
