// SPDX-License-Identifier: Apache-2.0

package pod

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
)

// Files in the master's volume.
const (
	recordedFile = "/var/lib/curvine/recorded" // the ConfigMap has this pod
	joiningFile  = "/var/lib/curvine/joining"  // its journal has yet to become a voter
)

// Master is a pod of the StatefulSet.
//
// A journal must never start with an empty log under an id that has voted. So a ConfigMap, which outlives the volumes, has the
// cluster's id, the number of founders, and each pod that has ever started. A pod is recorded there before its journal first runs.
// One that is recorded and has an empty volume joins as a new member.
type Master struct {
	Name   string // of the pod: SET-ORDINAL
	Domain string // of the headless Service
	State  string // the ConfigMap
	Count  int    // of masters
}

func (m *Master) address(pod string) string { return pod + "." + m.Domain + ":8996" }

func newID() string {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func mark(file string) error {
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(file))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// readState makes the ConfigMap if this pod is the first. If a formatted pod has to make it again, nobody may found any more.
func (m *Master) readState(ctx context.Context, client *api.Client, id string) (map[string]string, error) {
	founders := m.Count
	if id != "" {
		founders = 0
	}
	err := client.Create(ctx, api.Core(client.Namespace, "configmaps"), api.Object{
		"metadata": api.Object{"name": m.State},
		"data":     api.Object{"cluster-id": cmp.Or(id, newID()), "founders": strconv.Itoa(founders)},
	})
	if err != nil && !api.Conflict(err) {
		return nil, err
	}
	var state struct{ Data map[string]string }
	err = client.Get(ctx, api.Core(client.Namespace, "configmaps/"+m.State), &state)
	return state.Data, err
}

// Prepare formats an empty volume, for a founder or for a new member.
func (m *Master) Prepare(ctx context.Context, client *api.Client) error {
	id, err := whose(ctx, "cv-journal")
	if err != nil {
		return err
	}
	state, err := m.readState(ctx, client, id)
	if err != nil && id != "" && exists(recordedFile) {
		log.Printf("read the ConfigMap %s, ignoring: %v", m.State, err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the ConfigMap %s: %w", m.State, err)
	}
	cluster := state["cluster-id"]
	if id != "" && id != cluster {
		return fmt.Errorf("the volume belongs to the cluster %s, but the ConfigMap %s names %s: delete the one that is wrong", id, m.State, cluster)
	}
	// The journal comes last: once it is formatted, all is.
	masterID, err := whose(ctx, "cv-master")
	if err == nil && masterID == "" {
		err = tool(ctx, "cv-master", "format", "--cluster", cluster)
	} else if err == nil && id == "" && state[m.Name] != "" {
		err = tool(ctx, "cv-master", "rejoin", "--yes", cluster)
	}
	if err == nil && id == "" {
		err = m.formatJournal(ctx, state)
	}
	if err == nil {
		err = client.Patch(ctx, api.Core(client.Namespace, "configmaps/"+m.State), api.Object{"data": api.Object{m.Name: "started"}})
	}
	if err != nil {
		return err
	}
	return mark(recordedFile)
}

func (m *Master) formatJournal(ctx context.Context, state map[string]string) error {
	set := strings.TrimRight(m.Name, "0123456789")
	ordinal, err := strconv.Atoi(m.Name[len(set):])
	founders, err2 := strconv.Atoi(state["founders"])
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	if state[m.Name] != "" || ordinal >= founders {
		if err := mark(joiningFile); err != nil {
			return err
		}
		return tool(ctx, "cv-journal", "join", "--cluster", state["cluster-id"])
	}
	peers := make([]string, founders)
	for i := range peers {
		peers[i] = m.address(set + strconv.Itoa(i))
	}
	return tool(ctx, "cv-journal", "format", "--cluster", state["cluster-id"], "--peers", strings.Join(peers, ","), "--self", m.address(m.Name))
}

// Join makes a new journal a voter, in the place of its predecessor. It returns when the journal is up to date.
func (m *Master) Join(ctx context.Context) error {
	return until(ctx, "wait until this journal counts", func() error {
		var journal struct{ ID string }
		if err := statusOf(9004, &journal); err != nil {
			return err
		}
		if exists(joiningFile) {
			if err := m.takePlace(ctx, journal.ID); err != nil {
				return fmt.Errorf("%w (a new member needs a majority of the old ones; see \"A master has lost its volume\" in the manual)", err)
			}
			if err := os.Remove(joiningFile); err != nil {
				return err
			}
		}
		return cv.Run(ctx, "raft", "wait-caught-up", journal.ID)
	})
}

func (m *Master) takePlace(ctx context.Context, node string) error {
	var raft cv.Raft
	if err := cv.Ask(ctx, &raft, "raft", "status"); err != nil {
		return err
	}
	self := m.address(m.Name)
	// There are several if an earlier replacement was cut short by another loss.
	for _, old := range raft.Members {
		if old.Address == self && old.Node != node {
			if err := tool(ctx, "cv", "raft", "replace", old.Node, self); err != nil {
				return err
			}
		}
	}
	return tool(ctx, "cv", "raft", "add", self)
}
