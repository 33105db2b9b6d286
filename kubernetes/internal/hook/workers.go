// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
)

// A worker's pod has the node's directories below this one.
const tiersDir = "/tiers"

// Tier is an entry of the value workers.tiers.
type Tier struct {
	Path    string
	Leaving bool
}

// Workers has the values that decide where written data can be.
type Workers struct {
	Enabled bool
	Tiers   []Tier
	Placement
}

// volume is a row of "cv fs df --volumes". A worker that does not answer has one row, without a path.
type volume struct {
	Worker, Tier, State, Path string
	Written                   *uint64 `json:"only_here"`
}

// worker is a row of "cv fs df", with its volumes and its node.
type worker struct {
	Worker, Host string
	Written      *uint64 `json:"only_here"`
	volumes      []volume
	node         *node
}

// An amount that is not known may be any.
func isZero(bytes *uint64) bool { return bytes != nil && *bytes == 0 }

func (w *Workers) drops(dir string) bool {
	return !slices.ContainsFunc(w.Tiers, func(t Tier) bool { return path.Join(tiersDir, t.Path) == path.Clean(dir) })
}

func (w *Workers) keeps(dir string) bool {
	return slices.ContainsFunc(w.Tiers, func(t Tier) bool { return !t.Leaving && path.Join(tiersDir, t.Path) == path.Clean(dir) })
}

// check says why these values would cut a worker off from its written data. Its pod now has the directories dirs.
func (w *Workers) check(k worker, dirs []string) error {
	if isZero(k.Written) {
		return nil
	}
	if !w.Enabled || !w.admits(k.node) {
		return fmt.Errorf("%s would run no worker: first run cv node remove %s", k.Host, k.Worker)
	}
	hasDisk := slices.ContainsFunc(k.volumes, func(v volume) bool { return v.Tier != "MEM" })
	continues := false
	for _, v := range k.volumes {
		switch {
		case v.Path == "" && (slices.ContainsFunc(dirs, w.drops) || !slices.ContainsFunc(dirs, w.keeps)):
			return fmt.Errorf("the worker of %s does not list its volumes: start it, or run cv node remove %s", k.Host, k.Worker)
		case v.Path == "":
			return nil
		case w.drops(v.Path) && !isZero(v.Written):
			return fmt.Errorf("%s of %s is not empty: keep it in workers.tiers, and add any new tier. In the next upgrade "+
				"set leaving: true, until it is gone from cv fs df --volumes", strings.TrimPrefix(v.Path, tiersDir), k.Host)
		}
		continues = continues || (w.keeps(v.Path) && v.State != "failed" && (v.Tier != "MEM" || !hasDisk))
	}
	if !continues {
		return fmt.Errorf("the worker of %s would keep none of its disks: add the new tier in one upgrade, "+
			"and set leaving: true in the next", k.Host)
	}
	return nil
}

// workersOnNodes leaves out those outside of Kubernetes, and those of deleted nodes.
func (r *Release) workersOnNodes(ctx context.Context) ([]worker, error) {
	var all, found []worker
	var volumes []volume
	var nodes struct{ Items []node }
	err := errors.Join(cv.Ask(ctx, &all, "fs", "df"), cv.Ask(ctx, &volumes, "fs", "df", "--volumes"),
		r.api.Get(ctx, "/api/v1/nodes", &nodes))
	for _, k := range all {
		k.volumes = slices.DeleteFunc(slices.Clone(volumes), func(v volume) bool { return v.Worker != k.Worker })
		for _, n := range nodes.Items {
			if n.Metadata.Name == k.Host {
				k.node = &n
				found = append(found, k)
			}
		}
	}
	return found, err
}

// checkWrittenData asks the cluster only if the values take something away.
func (r *Release) checkWrittenData(ctx context.Context) error {
	var set struct {
		Spec struct {
			Template struct {
				Spec struct {
					Placement
					Containers []struct{ VolumeMounts []struct{ MountPath string } }
				}
			}
		}
	}
	if err := r.api.Get(ctx, r.apps("daemonsets/"+r.Name+"-worker"), &set); api.NotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	pod := set.Spec.Template.Spec
	same := r.Workers.Enabled && pod.equal(&r.Workers.Placement)
	var dirs []string
	for _, m := range pod.Containers[0].VolumeMounts {
		if strings.HasPrefix(m.MountPath, tiersDir+"/") {
			dirs = append(dirs, m.MountPath)
			same = same && r.Workers.keeps(m.MountPath)
		}
	}
	if same {
		return nil
	}
	workers, err := r.workersOnNodes(ctx)
	if err != nil {
		return fmt.Errorf("cannot see where written data is: %w. To upgrade anyway, add --no-hooks", err)
	}
	for _, k := range workers {
		if err := r.Workers.check(k, dirs); err != nil {
			return fmt.Errorf("these values would leave written data behind: %w. To give it up, add --no-hooks", err)
		}
	}
	return nil
}
