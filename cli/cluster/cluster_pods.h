/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts the advice of cv health to Kubernetes, with pods, nodes and kubectl. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* Replaces each action that needs systemd, if a Helm release runs the cluster. */
void cluster_pods_advise(struct cluster_survey *l);
