// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/driver"
)

// Annotations of the controller's Deployment, which Helm deletes after the hook.
const (
	discardNote = "discard-data"  // "yes", by the administrator
	nodesNote   = "nodes-to-wipe" // for a hook that is repeated after the pods have gone
)

const (
	examples = 5
	stepTime = time.Minute // pods of a node that is down never end
)

type pod struct {
	Metadata api.Meta
	Spec     struct{ NodeName string }
	Status   struct{ Phase string }
}

// Uninstall refuses while a volume or unsaved data exists. Otherwise it removes what Helm would leave:
// the masters' claims, the key, and the directories on the nodes.
func (r *Release) Uninstall(ctx context.Context, client *api.Client) error {
	dir, err := r.configure(client)
	if err != nil {
		return err
	}
	var controller struct{ Metadata api.Meta }
	controllerPath := r.apps("deployments/" + r.Name + "-controller")
	if err := r.api.Get(ctx, controllerPath, &controller); api.NotFound(err) {
		log.Print("the release was never installed whole: its key and its data, if any, stay")
		return nil
	} else if err != nil {
		return err
	}
	discard := controller.Metadata.Annotations[discardNote] == "yes"
	// The note of an earlier attempt outlives a rollback. It spares the check only while no master is there to ask.
	masters, err := r.pods(ctx, "master")
	if err != nil {
		return err
	}
	_, begun := controller.Metadata.Annotations[nodesNote]
	checked := begun && len(masters) == 0
	err = r.checkVolumes(ctx, discard)
	if err == nil && !discard && r.Masters != 0 && !checked {
		if err = r.fetchKey(ctx, dir); err == nil {
			err = saveData(ctx)
		}
	}
	if err == nil && !discard && r.Masters == 0 {
		err = r.checkWorkers(ctx)
	}
	if err != nil {
		return fmt.Errorf("refusing to uninstall: %w. "+
			"To stop the pods and keep all data: helm uninstall --no-hooks. "+
			"To delete unsaved data: kubectl -n %s annotate deployment %s-controller %s=yes",
			err, r.api.Namespace, r.Name, discardNote)
	}
	pods, err := r.pods(ctx, "supervisor,mount,worker")
	if err != nil {
		return err
	}
	nodes := strings.Fields(controller.Metadata.Annotations[nodesNote])
	for _, p := range pods {
		nodes = append(nodes, strings.Fields(p.Spec.NodeName)...)
	}
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	notes := api.Object{nodesNote: strings.Join(nodes, " ")}
	if err := r.api.Patch(ctx, controllerPath, api.Object{"metadata": api.Object{"annotations": notes}}); err != nil {
		return err
	}
	return r.remove(ctx, nodes)
}

func some(names []string) string {
	if len(names) > examples {
		return strings.Join(names[:examples], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}

// Without the driver, no pod could give a volume back, and no volume could be deleted.
func (r *Release) checkVolumes(ctx context.Context, discard bool) error {
	var all struct{ Items []api.Volume }
	if err := r.api.Get(ctx, api.Volumes, &all); err != nil {
		return err
	}
	ours := slices.DeleteFunc(all.Items, func(v api.Volume) bool { return v.Spec.CSI.Driver != r.Driver })
	var names []string
	for _, v := range ours {
		if v.Status.Phase == "Bound" {
			names = append(names, "the claim "+v.Spec.ClaimRef.Namespace+"/"+v.Spec.ClaimRef.Name)
		} else if !discard {
			names = append(names, "the PersistentVolume "+v.Metadata.Name)
		}
	}
	if names != nil {
		return fmt.Errorf("first delete %s", some(names))
	}
	for _, v := range ours {
		if err := errors.Join(r.api.Hold(ctx, &v, false), r.api.Delete(ctx, api.Volumes+"/"+v.Metadata.Name)); err != nil {
			return err
		}
	}
	return nil
}

// Workers of a cluster that runs elsewhere may have the only copies of its files, and that cluster stays.
func (r *Release) checkWorkers(ctx context.Context) error {
	workers, err := r.pods(ctx, "worker")
	if err != nil || len(workers) == 0 {
		return err
	}
	var nodes []string
	for _, p := range workers {
		nodes = append(nodes, p.Spec.NodeName)
	}
	return fmt.Errorf("the workers on %s may hold unsaved data of the external cluster: "+
		"move it with cv node remove, then upgrade with workers.enabled=false", some(nodes))
}

// saveData succeeds if buckets have everything. Detaching them also deletes the staging keys of their trash.
func saveData(ctx context.Context) error {
	buckets, err := cv.Buckets(ctx)
	if err != nil {
		return fmt.Errorf("cannot tell what is unsaved: %w", err)
	}
	var files []string
	if err := findUnsaved(ctx, "/", buckets, &files); err != nil {
		return fmt.Errorf("cannot tell what is unsaved: %w", err)
	}
	if files != nil {
		return fmt.Errorf("no bucket has %s", some(files))
	}
	if err := cv.Wait(ctx, "--timeout", "1m", "sync", "flush"); err != nil {
		return fmt.Errorf("some changes are not in their buckets: %w", err)
	}
	for _, b := range buckets {
		if err := cv.Detach(ctx, b.Path); err != nil {
			return err
		}
	}
	return nil
}

// findUnsaved collects a few files outside of buckets. The workers' figure would miss small files, which the masters keep.
func findUnsaved(ctx context.Context, dir string, buckets []cv.Attachment, files *[]string) error {
	var entries []struct{ Name, Type string }
	if slices.ContainsFunc(buckets, func(b cv.Attachment) bool { return b.Path == dir }) {
		return nil
	}
	if err := cv.Ask(ctx, &entries, "fs", "ls", ":"+dir); err != nil {
		return err
	}
	for _, e := range entries {
		if len(*files) > examples {
			break
		}
		if e.Type != "directory" {
			*files = append(*files, ":"+path.Join(dir, e.Name))
		} else if err := findUnsaved(ctx, path.Join(dir, e.Name), buckets, files); err != nil {
			return err
		}
	}
	return nil
}

func (r *Release) selecting(components string) string {
	return "?labelSelector=" + url.QueryEscape(r.Selector+",app.kubernetes.io/component in ("+components+")")
}

func (r *Release) pods(ctx context.Context, components string) ([]pod, error) {
	var list struct{ Items []pod }
	err := r.api.Get(ctx, r.core("pods"+r.selecting(components)), &list)
	return list.Items, err
}

// await returns the pods that have not ended in time.
func (r *Release) await(ctx context.Context, components string, hasEnded func(pod) bool) ([]pod, error) {
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		pods, err := r.pods(ctx, components)
		if pods = slices.DeleteFunc(pods, hasEnded); err != nil || len(pods) == 0 || time.Since(began) > stepTime {
			return pods, err
		}
	}
}

// stop returns the nodes on which one of these pods may still run.
func (r *Release) stop(ctx context.Context, components string) (nodes []string, err error) {
	for _, resource := range []string{"daemonsets", "statefulsets"} {
		if err := r.api.Delete(ctx, r.apps(resource+r.selecting(components))); err != nil {
			return nil, err
		}
	}
	left, err := r.await(ctx, components, func(pod) bool { return false })
	for _, p := range left {
		nodes = append(nodes, p.Spec.NodeName)
	}
	return nodes, err
}

func (r *Release) remove(ctx context.Context, nodes []string) error {
	var skipped []string
	// The supervisor unmounts while the daemon and the cluster still serve.
	for _, components := range []string{"driver,supervisor", "mount,worker,master"} {
		busy, err := r.stop(ctx, components)
		if err != nil {
			return err
		}
		skipped = append(skipped, busy...)
	}
	for _, node := range nodes {
		if slices.Contains(skipped, node) {
			continue
		}
		spec := maps.Clone(r.Wiper["spec"].(api.Object))
		spec["nodeName"] = node
		if err := r.api.Create(ctx, r.core("pods"), api.Object{"metadata": r.Wiper["metadata"], "spec": spec}); err != nil {
			return err
		}
	}
	left, err := r.await(ctx, "wipe", func(p pod) bool { return p.Status.Phase == "Succeeded" })
	if err != nil {
		return err
	}
	for _, p := range left {
		skipped = append(skipped, p.Spec.NodeName)
	}
	if skipped != nil {
		log.Printf("delete the release's directories by hand on these nodes: %s", strings.Join(slices.Compact(slices.Sorted(slices.Values(skipped))), ", "))
	}
	rest := []string{"pods" + r.selecting("wipe"), "persistentvolumeclaims" + r.selecting("master"), "configmaps/" + r.stateName()}
	if r.OwnSecret {
		rest = append(rest, "secrets/"+r.Secret)
	}
	for _, resource := range rest {
		if err := r.api.Delete(ctx, r.core(resource)); err != nil {
			return err
		}
	}
	return nil
}

// Wipe deletes directories of a node. It first removes the mount point, so that it cannot descend into a mount.
func Wipe(mountPoint string, dirs []string) error {
	if err := driver.Unmount(mountPoint); err != nil {
		return err
	}
	if err := os.Remove(mountPoint); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, dir := range dirs {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	return nil
}
