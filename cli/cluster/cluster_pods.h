/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts the advice of cv health to Kubernetes, with pods, nodes and kubectl. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* If a Helm release runs the cluster, replaces each problem's advice that needs systemd by advice for Kubernetes. */
void cluster_pods_advise(struct cluster_survey *l);
