// SPDX-License-Identifier: Apache-2.0

package pod

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/state"
)

// Files in the master's volume.
const (
	recordedFile  = "recorded"  // the ConfigMap has this pod
	joiningFile   = "joining"   // its journal has yet to become a voter
	restoringFile = "restoring" // a restore fills the volume, and no daemon has run there since
)

var journalHTTPPort = 9004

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
	Volume string // has the directories journal and master
}

func (m *Master) address(pod string) string { return pod + "." + m.Domain + ":8996" }

func mark(file string) error {
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		return err
	}
	return syncName(file)
}

func unmark(file string) error {
	if err := os.RemoveAll(file); err != nil {
		return err
	}
	return syncName(file)
}

func syncName(file string) error {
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

// notYet is a failure that passes without a restart of this pod.
type notYet struct{ error }

func (m *Master) file(name string) string { return filepath.Join(m.Volume, name) }

func (m *Master) sibling(ordinal int) string {
	return strings.TrimRight(m.Name, "0123456789") + strconv.Itoa(ordinal)
}

func (m *Master) set(ctx context.Context, client *api.Client, items state.State) error {
	return state.Set(ctx, client, m.State, items)
}

// readState makes the ConfigMap if this pod is the first. If a formatted pod has to make it again, nobody may found any more.
func (m *Master) readState(ctx context.Context, client *api.Client, id string) (state.State, error) {
	founders := m.Count
	if id != "" {
		founders = 0
	}
	first := state.State{state.ClusterID: cmp.Or(id, uuid.NewV4().String()), state.Founders: strconv.Itoa(founders)}
	if err := state.Create(ctx, client, m.State, first); err != nil {
		return nil, err
	}
	return state.Read(ctx, client, m.State)
}

// Prepare formats an empty volume, for a founder or for a new member. It first sees to a recovery that was asked for.
func (m *Master) Prepare(ctx context.Context, client *api.Client) error {
	var failure error
	err := until(ctx, "prepare the volume", func() error {
		failure = m.prepareOnce(ctx, client)
		if _, passes := errors.AsType[notYet](failure); passes {
			return failure
		}
		return nil
	})
	return cmp.Or(err, failure)
}

func (m *Master) prepareOnce(ctx context.Context, client *api.Client) error {
	id, err := whose(ctx, "cv-journal")
	if err != nil {
		return err
	}
	s, err := m.readState(ctx, client, id)
	if err != nil && id != "" && exists(m.file(recordedFile)) && !exists(m.file(restoringFile)) {
		log.Printf("read the ConfigMap %s, ignoring: %v", m.State, err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the ConfigMap %s: %w", m.State, err)
	}
	if r := s.Pending(); r != nil {
		if err := m.recover(ctx, client, s, r, id); err != nil {
			return err
		}
		return m.prepareOnce(ctx, client)
	}
	if id, err = m.endRestore(ctx, s, id); err != nil {
		return err
	}
	if id == "" {
		err = m.format(ctx, s)
	} else {
		err = m.checkVolume(ctx, client, s, id)
	}
	if err == nil {
		err = m.set(ctx, client, state.State{m.Name: "started"})
	}
	if err != nil {
		return err
	}
	return mark(m.file(recordedFile))
}

func (m *Master) checkCluster(s state.State, id string) error {
	if cluster := cmp.Or(s[state.ClusterID], id); id != cluster {
		return fmt.Errorf("the volume belongs to the cluster %s, but the ConfigMap %s names %s: delete the one that is wrong", id, m.State, cluster)
	}
	return nil
}

// checkVolume keeps the members of an incarnation that was given up from forming a second cluster.
func (m *Master) checkVolume(ctx context.Context, client *api.Client, s state.State, id string) error {
	if err := m.checkCluster(s, id); err != nil {
		return err
	}
	if masterID, err := whose(ctx, "cv-master"); err != nil {
		return err
	} else if masterID == "" {
		if err := tool(ctx, "cv-master", "format", "--cluster", id); err != nil {
			return err
		}
	}
	journal, err := describeJournal(ctx)
	switch latest := max(s.Number(state.Incarnation), 1); {
	case err != nil && latest == 1: // the journal will say what is wrong
		log.Printf("read the journal, ignoring: %v", err)
	case err != nil:
		return fmt.Errorf("%w. %s", err, m.howToEmpty(client))
	case journal.Incarnation < latest:
		return notYet{fmt.Errorf("this volume is of incarnation %d, and the cluster has begun %d. %s",
			journal.Incarnation, latest, m.howToEmpty(client))}
	case journal.Incarnation > latest:
		return m.set(ctx, client, state.State{state.Incarnation: strconv.Itoa(journal.Incarnation)})
	}
	return nil
}

func (m *Master) howToEmpty(client *api.Client) string {
	return fmt.Sprintf("To give it up: kubectl -n %[1]s delete pvc data-%[2]s --wait=false; kubectl -n %[1]s delete pod %[2]s", client.Namespace, m.Name)
}

// format does the journal last: once that is formatted, all is.
func (m *Master) format(ctx context.Context, s state.State) error {
	cluster := s[state.ClusterID]
	peers := make([]string, s.Number(state.Founders))
	for i := range peers {
		peers[i] = m.address(m.sibling(i))
	}
	journal := []string{"format", "--peers", strings.Join(peers, ","), "--self", m.address(m.Name)}
	if s[m.Name] != "" || !slices.Contains(peers, m.address(m.Name)) {
		var raft cv.Raft
		if err := cv.Ask(ctx, &raft, "raft", "status"); err != nil || raft.Leader == "" {
			return notYet{fmt.Errorf("a new member needs a majority of the old ones, and they have no leader. If they are lost, "+
				"see \"Lost masters\" in kubernetes.md; the next incarnation is %d", s.NextIncarnation())}
		}
		cluster = cmp.Or(cluster, raft.Cluster)
		journal = []string{"join", "--incarnation", strconv.Itoa(max(raft.Incarnation, 1))}
		if err := mark(m.file(joiningFile)); err != nil {
			return err
		}
	}
	masterID, err := whose(ctx, "cv-master")
	if err == nil && masterID == "" {
		err = tool(ctx, "cv-master", "format", "--cluster", cluster)
	} else if err == nil && s[m.Name] != "" {
		err = tool(ctx, "cv-master", "rejoin", "--yes", cluster)
	}
	if err != nil {
		return err
	}
	return tool(ctx, "cv-journal", append(journal, "--cluster", cluster)...)
}

// Join makes a new journal a voter, in the place of its predecessor. It returns when the journal is up to date.
func (m *Master) Join(ctx context.Context) error {
	return until(ctx, "wait until this journal counts", func() error {
		var journal struct{ ID string }
		if err := statusOf(journalHTTPPort, &journal); err != nil {
			return err
		}
		if exists(m.file(joiningFile)) {
			if err := m.takePlace(ctx, journal.ID); err != nil {
				return fmt.Errorf("%w (a new member needs a majority of the old ones; see \"Lost masters\" in the manual)", err)
			}
			if err := os.Remove(m.file(joiningFile)); err != nil {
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
