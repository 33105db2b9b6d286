// SPDX-License-Identifier: Apache-2.0

// Package state is the ConfigMap that outlives the masters' volumes. The masters' pods and the hook of an upgrade share it.
package state

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"curvine/kubernetes/internal/api"
)

// Its items. Each pod that has ever started has one more, under its name.
const (
	ClusterID   = "cluster-id"
	Founders    = "founders"    // how many pods may found the cluster
	Incarnation = "incarnation" // the latest that a pod has had
	Request     = "recovery"    // a Recovery as JSON
	Recovered   = "recovered"   // the Incarnation of the last Recovery that was done
)

// Recovery is the value masters.recover.
type Recovery struct {
	Incarnation int    // it is done once for each number
	From        string // a backup, or the pod that has survived
	Secret      string // with the parameters of the backup's store
}

// IsRestore reports whether it begins with a backup.
func (r *Recovery) IsRestore() bool { return strings.Contains(r.From, "/") }

// State has the items. It may be nil.
type State map[string]string

// Number is 0 for an item that is missing.
func (s State) Number(item string) int {
	n, _ := strconv.Atoi(s[item])
	return n
}

// NextIncarnation is the lowest that a recovery can ask for.
func (s State) NextIncarnation() int { return max(s.Number(Incarnation), s.Number(Recovered), 1) + 1 }

// Awaits reports whether this recovery has yet to be done.
func (s State) Awaits(r Recovery) bool { return r.Incarnation >= s.NextIncarnation() }

// Pending returns the recovery that the hook has asked for, unless it is done.
func (s State) Pending() *Recovery {
	var r Recovery
	if json.Unmarshal([]byte(s[Request]), &r) != nil || !s.Awaits(r) {
		return nil
	}
	return &r
}

func path(client *api.Client, name string) string {
	return api.Core(client.Namespace, "configmaps/"+name)
}

// Read fails if there is no such ConfigMap.
func Read(ctx context.Context, client *api.Client, name string) (State, error) {
	var object struct{ Data State }
	err := client.Get(ctx, path(client, name), &object)
	return object.Data, err
}

// Create does nothing if it exists.
func Create(ctx context.Context, client *api.Client, name string, items State) error {
	err := client.Create(ctx, api.Core(client.Namespace, "configmaps"), api.Object{"metadata": api.Object{"name": name}, "data": items})
	if api.Conflict(err) {
		return nil
	}
	return err
}

// Set leaves the other items as they are.
func Set(ctx context.Context, client *api.Client, name string, items State) error {
	return client.Patch(ctx, path(client, name), api.Object{"data": items})
}
