// SPDX-License-Identifier: Apache-2.0

package keeper

import (
	"context"
	"log"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
)

const heldNote = "curvine/rollout-held"

// HoldRollout keeps Kubernetes from restarting the masters of this StatefulSet: it would begin with the last pod, however sick the
// others are.
func HoldRollout(ctx context.Context, client *api.Client, path string) error {
	return setStrategy(ctx, client, path, "OnDelete", "until all masters are well")
}

func setStrategy(ctx context.Context, client *api.Client, path, strategy string, note any) error {
	return client.Patch(ctx, path, api.Object{
		"metadata": api.Object{"annotations": api.Object{heldNote: note}},
		"spec":     api.Object{"updateStrategy": api.Object{"type": strategy, "rollingUpdate": nil}},
	})
}

// settleMasters gives sick masters the new revision, and lets the rollout go on once all are well.
func (k *Keeper) settleMasters(ctx context.Context) error {
	var set struct {
		Metadata api.Meta
		Status   struct{ UpdateRevision string }
	}
	path := api.Apps(k.api.Namespace, "statefulsets/"+k.Name+"-master")
	if err := k.api.Get(ctx, path, &set); err != nil && !api.NotFound(err) {
		return err
	}
	if set.Metadata.Annotations[heldNote] == "" {
		return nil
	}
	masters, err := k.pods(ctx, "master")
	if err != nil {
		return err
	}
	well := true
	for _, p := range masters {
		well = well && p.ready()
		if !p.ready() && p.Metadata.DeletionTimestamp == "" && p.Metadata.Labels["controller-revision-hash"] != set.Status.UpdateRevision {
			log.Printf("restarting the sick master %s with the new revision", p.Metadata.Name)
			return k.api.Delete(ctx, k.core("pods/"+p.Metadata.Name))
		}
	}
	if !well {
		return nil
	}
	if err := cv.Run(ctx, "raft", "wait-caught-up"); err != nil {
		return err
	}
	return setStrategy(ctx, k.api, path, "RollingUpdate", nil)
}
