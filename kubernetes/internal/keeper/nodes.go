// SPDX-License-Identifier: Apache-2.0

package keeper

// A drain skips the pods of DaemonSets, and so the workers. Therefore each node with a worker gets a guard: a pod that does nothing, under
// a disruption budget that allows no eviction. When the node is cordoned, its worker is drained, and then the guard is deleted.
// A ConfigMap names the workers that were drained here, which are taken back or removed later.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
)

// On a node that will come back with its disks: how long it may be away. Its data then stays there.
const maintenanceNote = "curvine/maintenance"

// On a guard: the image that we gave it. A webhook may have rewritten the one in its spec.
const imageNote = "curvine/image"

// Autoscalers taint a node instead of cordoning it.
var leavingTaints = []string{"ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "karpenter.sh/disruption"}

type taint struct{ Key string }

type node struct {
	Metadata api.Meta
	Spec     struct {
		Unschedulable bool
		Taints        []taint
	}
}

func (n *node) leaves() bool {
	return n.Spec.Unschedulable || n.Metadata.DeletionTimestamp != "" ||
		slices.ContainsFunc(n.Spec.Taints, func(t taint) bool { return slices.Contains(leavingTaints, t.Key) })
}

// worker is a row of "cv fs df".
type worker struct{ Worker, State, Host string }

// host is what is known under the name of one node.
type host struct {
	name        string
	node        *node // nil: it was deleted
	guard       *pod
	hasWorker   bool
	workerReady bool
	drained     []string // ids
	owner       []api.Object
}

func (k *Keeper) drainsPath() string { return k.core("configmaps/" + k.Name + "-drains") }

func (k *Keeper) look(ctx context.Context) (map[string]*host, error) {
	var budget struct{ Metadata api.Meta }
	var nodes struct{ Items []node }
	var drains struct{ Data map[string]string }
	workers, err1 := k.pods(ctx, "worker")
	guards, err2 := k.pods(ctx, "guard")
	if err := errors.Join(err1, err2, k.api.Get(ctx, "/api/v1/nodes", &nodes), k.api.Get(ctx, k.drainsPath(), &drains),
		k.api.Get(ctx, "/apis/policy/v1/namespaces/"+k.api.Namespace+"/poddisruptionbudgets/"+k.Name+"-guard", &budget)); err != nil {
		return nil, err
	}
	// kubectl drain refuses pods without a controller. And the guards end with the release.
	owner := []api.Object{{"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "name": budget.Metadata.Name, "uid": budget.Metadata.UID, "controller": true}}
	hosts := map[string]*host{}
	at := func(name string) *host {
		if hosts[name] == nil {
			hosts[name] = &host{name: name, owner: owner}
		}
		return hosts[name]
	}
	for _, n := range nodes.Items {
		at(n.Metadata.Name).node = &n
	}
	for _, p := range workers {
		at(p.Spec.NodeName).hasWorker = true
		at(p.Spec.NodeName).workerReady = p.ready()
	}
	for _, p := range guards {
		at(p.Spec.NodeName).guard = &p
	}
	for id, name := range drains.Data {
		at(name).drained = append(at(name).drained, id)
	}
	return hosts, nil
}

func (k *Keeper) settleNodes(ctx context.Context) error {
	if k.Guard == nil {
		return nil
	}
	// What look() finds of a node is out of date if its step ends meanwhile.
	wasBusy := map[any]bool{}
	for name := range k.busy.Range {
		wasBusy[name] = true
	}
	hosts, err := k.look(ctx)
	for name, h := range hosts {
		step := k.nextStep(h)
		if step == nil || wasBusy[name] {
			continue
		}
		k.busy.Store(name, true)
		go func() {
			defer k.busy.Delete(name)
			if err := step(ctx, h); err != nil && ctx.Err() == nil {
				log.Printf("node %s, retrying: %v", name, err)
			}
		}()
	}
	return err
}

func (k *Keeper) nextStep(h *host) func(context.Context, *host) error {
	leaves := h.node != nil && h.node.leaves()
	switch {
	case h.guard != nil && h.guard.Metadata.DeletionTimestamp != "":
		return nil
	case h.guard != nil && (h.node == nil || h.guard.Status.Phase == "Failed" || h.guard.Status.Phase == "Succeeded"):
		return k.deleteGuard
	case h.guard == nil && h.node != nil && h.hasWorker && (!leaves || h.drained == nil):
		return k.addGuard
	case h.guard != nil && (leaves || !h.hasWorker):
		return k.release
	case h.drained != nil && !leaves:
		return k.finish
	case h.guard != nil && h.guard.Metadata.Annotations[imageNote] != k.guardImage():
		return k.upgradeGuard
	}
	return nil
}

func (k *Keeper) addGuard(ctx context.Context, h *host) error {
	metadata, spec := maps.Clone(k.Guard["metadata"].(api.Object)), maps.Clone(k.Guard["spec"].(api.Object))
	metadata["name"] = fmt.Sprintf("%s-guard-%.6x", k.Name, sha256.Sum256([]byte(h.name)))
	metadata["ownerReferences"] = h.owner
	metadata["annotations"] = api.Object{imageNote: k.guardImage()}
	spec["nodeName"] = h.name
	return k.api.Create(ctx, k.core("pods"), api.Object{"metadata": metadata, "spec": spec})
}

func (k *Keeper) guardImage() string {
	return k.Guard["spec"].(api.Object)["containers"].([]any)[0].(api.Object)["image"].(string)
}

// upgradeGuard changes the pod in place, so the node is never without one.
func (k *Keeper) upgradeGuard(ctx context.Context, h *host) error {
	for _, container := range h.guard.Spec.Containers {
		if container["name"] == "guard" {
			container["image"] = k.guardImage()
		}
	}
	return k.api.Patch(ctx, k.core("pods/"+h.guard.Metadata.Name), api.Object{
		"metadata": api.Object{"annotations": api.Object{imageNote: k.guardImage()}},
		"spec":     api.Object{"containers": h.guard.Spec.Containers},
	})
}

func (k *Keeper) deleteGuard(ctx context.Context, h *host) error {
	return k.api.Delete(ctx, k.core("pods/"+h.guard.Metadata.Name))
}

func workersOn(ctx context.Context, name string) ([]worker, error) {
	var all []worker
	err := cv.Ask(ctx, &all, "fs", "df")
	return slices.DeleteFunc(all, func(w worker) bool { return w.Host != name }), err
}

// release lets a node go. One that stays and has no worker's pod, as during an upgrade, keeps its guard while the cluster knows its worker.
func (k *Keeper) release(ctx context.Context, h *host) error {
	workers, err := workersOn(ctx, h.name)
	if err != nil || (!h.node.leaves() && len(workers) != 0) {
		return err
	}
	for _, w := range workers {
		command := []string{"node", "drain", "--wait", "1m", w.Worker}
		if duration := h.node.Metadata.Annotations[maintenanceNote]; duration != "" {
			command = []string{"node", "maintain", "--for", duration, w.Worker}
		}
		if err := k.api.Patch(ctx, k.drainsPath(), api.Object{"data": api.Object{w.Worker: h.name}}); err != nil {
			return err
		}
		if err := cv.Wait(ctx, command...); err != nil {
			return fmt.Errorf("it is held: %w", err)
		}
	}
	log.Printf("node %s may go", h.name)
	return k.deleteGuard(ctx, h)
}

// finish takes a worker back that has returned, and removes one that cannot return. It gives up no data.
func (k *Keeper) finish(ctx context.Context, h *host) error {
	workers, err := workersOn(ctx, h.name)
	if err != nil {
		return err
	}
	replaced := slices.ContainsFunc(workers, func(w worker) bool { return w.State == "up" && !slices.Contains(h.drained, w.Worker) })
	for _, id := range h.drained {
		switch i := slices.IndexFunc(workers, func(w worker) bool { return w.Worker == id }); {
		case i < 0:
		case h.node == nil || replaced:
			log.Printf("removing the worker %s of the former node %s", id, h.name)
			err = cv.Wait(ctx, "node", "remove", id)
		case workers[i].State == "down" || !h.workerReady:
			continue
		default:
			err = cv.Run(ctx, "node", "resume", id)
		}
		if err == nil {
			err = k.api.Patch(ctx, k.drainsPath(), api.Object{"data": api.Object{id: nil}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
