// SPDX-License-Identifier: Apache-2.0

// Package keeper is the part of the controller that looks after the cluster's own pods: it holds a node until its written data is
// elsewhere (nodes.go), and finishes a rollout that began while a master was sick (masters.go). Every step can be repeated.
package keeper

import (
	"context"
	"errors"
	"log"
	"net/url"
	"slices"
	"sync"
	"time"

	"curvine/kubernetes/internal/api"
)

const pause = 3 * time.Second

// Keeper is filled from JSON that the chart writes.
type Keeper struct {
	Name     string     // the beginning of the names of the release's objects
	Selector string     // of its pods
	Guard    api.Object // the pod that holds a node; nil: none is held

	api  *api.Client
	busy sync.Map // names of nodes with a step that still runs
}

type condition struct{ Type, Status string }

type pod struct {
	Metadata api.Meta
	Spec     struct {
		NodeName   string
		Containers []api.Object
	}
	Status struct {
		Phase      string
		Conditions []condition
	}
}

func (p *pod) ready() bool {
	return p.Metadata.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, condition{"Ready", "True"})
}

func (k *Keeper) core(resource string) string { return api.Core(k.api.Namespace, resource) }

func (k *Keeper) pods(ctx context.Context, component string) ([]pod, error) {
	var list struct{ Items []pod }
	err := k.api.Get(ctx, k.core("pods?labelSelector="+url.QueryEscape(k.Selector+",app.kubernetes.io/component="+component)), &list)
	return list.Items, err
}

// Run returns when ctx ends. In a large cluster it looks less often.
func (k *Keeper) Run(ctx context.Context, client *api.Client) {
	k.api = client
	for said := ""; ctx.Err() == nil; {
		began := time.Now()
		err := errors.Join(k.settleMasters(ctx), k.settleNodes(ctx))
		if err != nil && err.Error() != said {
			said = err.Error()
			log.Printf("look after masters and nodes, retrying: %s", said)
		}
		time.Sleep(min(max(pause, 5*time.Since(began)), 10*pause))
	}
}
