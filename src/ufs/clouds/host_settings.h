/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the parameters that a vendor's SDK would take from this process's environment: the source of its credentials,
 * and for S3 the region and the endpoint. The caller adds them to a store's parameters, so that other hosts use the
 * same source.
 *
 * This reads variables and small files, and sends no request. A metadata service counts only if a variable names its
 * address.
 */
#pragma once

#include "ufs/ufs.h"

#define HOST_SETTINGS_MAX 3

struct host_settings {
    struct ufs_param params[HOST_SETTINGS_MAX]; /* the parameters borrow from this struct */
    unsigned count;
    char values[HOST_SETTINGS_MAX][512];
};

/* Returns whether a parameter of this name gives or selects credentials. */
bool ufs_param_is_credential(const char *name);

/* Finds the settings that the parameters in `given` lack. If those have credentials, the environment's endpoint is not
 * added, since they may belong to any service. */
void host_settings_find(const char *uri, const struct ufs_param *given, unsigned count, struct host_settings *ret);
