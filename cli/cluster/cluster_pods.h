/* SPDX-License-Identifier: Apache-2.0 */
/* Advice in Kubernetes, which names pods, nodes and kubectl. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* Replace each action that needs systemd, if a Helm release runs the cluster. */
void cluster_pods_advise(struct cluster_survey *l);
