// SPDX-License-Identifier: Apache-2.0

package pod

// A recovery begins the next incarnation of the cluster in one pod: from a backup, or from the log that has survived there. The other
// pods wait, and then join as new members. No volume that a daemon has used is emptied here: only its administrator does that.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"time"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/state"
)

const paramsItem = "params" // of the Secret

type journal struct {
	Cluster, Node string
	Incarnation   int
}

func describeJournal(ctx context.Context) (j journal, err error) {
	out, err := cv.Program(ctx, "", "cv-journal", "describe")
	if err == nil {
		err = json.Unmarshal(out, &j)
	}
	return j, err
}

// recover returns nil when the ConfigMap says that it is done. id: the cluster of the journal here, or "".
func (m *Master) recover(ctx context.Context, client *api.Client, s state.State, r *state.Recovery, id string) error {
	first, begin := r.From, m.continueAlone
	if r.IsRestore() {
		first, begin = m.sibling(0), m.restore
	}
	if m.Name != first {
		return notYet{fmt.Errorf("%s has yet to begin incarnation %d", first, r.Incarnation)}
	}
	for i := range m.Count {
		if other, err := net.DialTimeout("tcp", m.address(m.sibling(i)), 3*time.Second); err == nil {
			other.Close()
			return notYet{fmt.Errorf("the journal of %s still runs: delete that pod", m.sibling(i))}
		}
	}
	if id != "" && !r.IsRestore() {
		if err := m.checkCluster(s, id); err != nil {
			return err
		}
	}
	if err := begin(ctx, client, r, id); err != nil {
		return err
	}
	j, err := describeJournal(ctx)
	if err == nil {
		err = m.checkCluster(s, j.Cluster)
	}
	if err != nil {
		return err
	}
	if j.Incarnation < s.Number(state.Incarnation) {
		return fmt.Errorf("this volume is of an incarnation before %s: name another pod, or a backup", s[state.Incarnation])
	}
	log.Printf("incarnation %d begins here", j.Incarnation)
	return m.set(ctx, client, state.State{state.ClusterID: j.Cluster, state.Founders: "0",
		state.Incarnation: strconv.Itoa(j.Incarnation), state.Recovered: strconv.Itoa(r.Incarnation)})
}

func (m *Master) continueAlone(ctx context.Context, _ *api.Client, _ *state.Recovery, id string) error {
	masterID, err := whose(ctx, "cv-master")
	if err != nil {
		return err
	}
	if id == "" || masterID == "" || exists(m.file(restoringFile)) {
		return errors.New("masters.recover.from names this pod, but its volume has no cluster: name another pod, or a backup")
	}
	j, err := describeJournal(ctx)
	if err != nil {
		return err
	}
	return tool(ctx, "cv-journal", "force-new-cluster", "--keep", j.Node, "--yes", j.Cluster)
}

func (m *Master) removeRestored() error {
	return errors.Join(os.RemoveAll(m.file("journal")), os.RemoveAll(m.file("master")))
}

// A failure ends the container. So the kubelet slows the attempts down, each of which downloads the backup.
func (m *Master) restore(ctx context.Context, client *api.Client, r *state.Recovery, _ string) error {
	if !exists(m.file(restoringFile)) {
		for _, dir := range []string{"journal", "master"} {
			if names, err := os.ReadDir(m.file(dir)); len(names) != 0 || (err != nil && !errors.Is(err, os.ErrNotExist)) {
				return notYet{fmt.Errorf("a restore needs an empty volume. %s", m.howToEmpty(client))}
			}
		}
	}
	args := []string{"restore", "--incarnation", strconv.Itoa(r.Incarnation), "--self", m.address(m.Name), r.From}
	var secret struct{ Data map[string][]byte }
	if r.Secret != "" {
		if err := client.Get(ctx, api.Core(client.Namespace, "secrets/"+r.Secret), &secret); err != nil {
			return notYet{fmt.Errorf("read the Secret %s: %w", r.Secret, err)}
		}
		if len(secret.Data[paramsItem]) == 0 {
			return notYet{fmt.Errorf("the Secret %s has no item %s", r.Secret, paramsItem)}
		}
		args = append(args, "--param-file", "/dev/stdin")
	}
	if err := errors.Join(mark(m.file(restoringFile)), unmark(m.file(joiningFile)), m.removeRestored()); err != nil {
		return err
	}
	out, err := cv.Program(ctx, string(secret.Data[paramsItem]), "cv", args...)
	log.Printf("%s", out)
	return err
}

// endRestore keeps a restore that the ConfigMap knows of, and undoes one that was withdrawn. It returns the journal's cluster.
func (m *Master) endRestore(ctx context.Context, s state.State, id string) (string, error) {
	if !exists(m.file(restoringFile)) {
		return id, nil
	}
	var j journal
	var err error
	if id != "" {
		j, err = describeJournal(ctx)
	}
	if err == nil && (id == "" || id != s[state.ClusterID] || j.Incarnation != s.Number(state.Incarnation)) {
		id, err = "", m.removeRestored()
	}
	if err != nil {
		return "", err
	}
	return id, unmark(m.file(restoringFile))
}
