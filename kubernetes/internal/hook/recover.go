// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"slices"
	"strconv"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/keeper"
	"curvine/kubernetes/internal/state"
)

func (r *Release) stateName() string { return r.Name + "-state" }

// readState withdraws a recovery that the values no longer ask for.
func (r *Release) readState(ctx context.Context) (state.State, error) {
	s, err := state.Read(ctx, r.api, r.stateName())
	if api.NotFound(err) {
		return nil, nil
	}
	if err == nil && s.Pending() != nil && !s.Awaits(r.Recover) {
		err = state.Set(ctx, r.api, r.stateName(), state.State{state.Request: ""})
	}
	return s, err
}

// beginRecovery asks for it in the ConfigMap, and restarts the masters, which read that before their daemons start.
func (r *Release) beginRecovery(ctx context.Context) error {
	var pods []string
	for i := range r.Masters {
		pods = append(pods, r.Name+"-master-"+strconv.Itoa(i))
	}
	if !r.Recover.IsRestore() && !slices.Contains(pods, r.Recover.From) {
		return fmt.Errorf("masters.recover.from: expected the URI of a backup, or one of %v", pods)
	}
	var set struct{ Status struct{ ReadyReplicas int } }
	var raft cv.Raft
	path := r.apps("statefulsets/" + r.Name + "-master")
	err := r.api.Get(ctx, path, &set)
	if err != nil && !api.NotFound(err) {
		return err
	}
	isInstalled := err == nil
	if set.Status.ReadyReplicas > r.Masters/2 || (cv.Ask(ctx, &raft, "raft", "status") == nil && raft.Leader != "") {
		return errors.New("the cluster has a leader, and a recovery would lose changes: set masters.recover.incarnation=0. " +
			"To go back to a backup all the same, first delete the claims and pods of all masters")
	}
	request, err := json.Marshal(r.Recover)
	if err == nil {
		err = state.Create(ctx, r.api, r.stateName(), state.State{state.Founders: "0"})
	}
	if err == nil {
		err = state.Set(ctx, r.api, r.stateName(), state.State{state.Request: string(request)})
	}
	if err != nil || !isInstalled {
		return err
	}
	log.Printf("restarting the masters, which begin incarnation %d from %s", r.Recover.Incarnation, r.Recover.From)
	if err := keeper.HoldRollout(ctx, r.api, path); err != nil {
		return err
	}
	return r.api.Delete(ctx, r.core("pods"+r.selecting("master")))
}
