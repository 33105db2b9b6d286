// SPDX-License-Identifier: Apache-2.0

// Package hook has the chart's hooks: the check before an installation or an upgrade, and the removal.
package hook

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/keeper"
	"curvine/kubernetes/internal/state"
)

const keyFile = "cluster.key"

// Release is what the chart tells its hooks, as JSON.
type Release struct {
	Name      string // the beginning of the names of its objects
	Selector  string // of its pods
	Driver    string
	Config    string // curvine.yaml
	Secret    string // with the key
	OwnSecret bool   // the hooks make and delete it
	Access    string // closed or tls
	Masters   int    // 0: the cluster runs elsewhere
	Upgrade   bool   // by Helm itself. Argo CD only renders the chart
	Workers   Workers
	Recover   state.Recovery
	Wiper     api.Object

	api *api.Client
}

func (r *Release) core(resource string) string { return api.Core(r.api.Namespace, resource) }
func (r *Release) apps(resource string) string { return api.Apps(r.api.Namespace, resource) }

// configure writes the configuration where cv finds it.
func (r *Release) configure(client *api.Client) (dir string, err error) {
	r.api = client
	if dir, err = os.MkdirTemp("", "curvine-"); err != nil {
		return "", err
	}
	file := filepath.Join(dir, "curvine.yaml")
	if err := os.WriteFile(file, []byte(r.Config), 0o600); err != nil {
		return "", err
	}
	return dir, os.Setenv("CURVINE_CONFIG", file)
}

func (r *Release) fetchKey(ctx context.Context, dir string) error {
	var secret struct{ Data map[string][]byte }
	if err := r.api.Get(ctx, r.core("secrets/"+r.Secret), &secret); err != nil {
		return fmt.Errorf("read the cluster's key: %w", err)
	}
	if len(secret.Data[keyFile]) == 0 {
		return fmt.Errorf("the Secret %s has no %s", r.Secret, keyFile)
	}
	return os.WriteFile(filepath.Join(dir, keyFile), secret.Data[keyFile], 0o600)
}

// makeKey runs in the cluster, so the key is in no rendered manifest, and rendering again cannot change it.
func (r *Release) makeKey(ctx context.Context, dir string) error {
	if err := cv.Run(ctx, "auth", "init", "--"+r.Access); err != nil {
		return err
	}
	key, err := os.ReadFile(filepath.Join(dir, keyFile))
	if err != nil {
		return err
	}
	log.Printf("made the cluster's key: keep a copy of the Secret %s with your backups", r.Secret)
	return r.api.Create(ctx, r.core("secrets"), api.Object{"metadata": api.Object{"name": r.Secret}, "data": api.Object{keyFile: key}})
}

// BeforeRollout checks the configuration, sees to the key, and refuses to restart a master while another one is not well.
// It also refuses daemons that are too old, and values that would leave written data behind.
func (r *Release) BeforeRollout(ctx context.Context, client *api.Client) error {
	dir, err := r.configure(client)
	if err != nil {
		return err
	}
	if err := cv.Run(ctx, "config", "check"); err != nil {
		return fmt.Errorf("mend the values below config: %w", err)
	}
	s, err := r.readState(ctx)
	if err != nil {
		return err
	}
	recovers := r.Masters > 0 && s.Awaits(r.Recover)
	if err = r.fetchKey(ctx, dir); api.NotFound(err) && r.OwnSecret {
		if s != nil || recovers {
			return fmt.Errorf("the cluster has run before, but its key is missing: restore the Secret %s", r.Secret)
		}
		err = r.makeKey(ctx, dir)
	}
	if err != nil {
		return err
	}
	if !recovers && (s != nil || r.Masters == 0) {
		if err := checkVersions(ctx); err != nil {
			return err
		}
	}
	if err := r.checkWrittenData(ctx); err != nil {
		return err
	}
	if recovers {
		return r.beginRecovery(ctx)
	}
	var set struct{ Spec struct{ Replicas int } }
	if err := r.api.Get(ctx, r.apps("statefulsets/"+r.Name+"-master"), &set); api.NotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	var raft cv.Raft
	if err = cv.Wait(ctx, "--timeout", "30s", "raft", "wait-caught-up"); err == nil {
		err = cv.Ask(ctx, &raft, "raft", "status")
	}
	if err != nil && !r.Upgrade && set.Spec.Replicas <= r.Masters {
		log.Printf("not all masters are well: %v. The sick ones restart first, and the others when all are well", err)
		return keeper.HoldRollout(ctx, client, r.apps("statefulsets/"+r.Name+"-master"))
	}
	if err != nil {
		return fmt.Errorf("not all masters are well, so a restart could stop the cluster: %w. To upgrade anyway, add --no-hooks. "+
			"If most are lost, see \"Lost masters\" in kubernetes.md; the next incarnation is %d", err, s.NextIncarnation())
	}
	if len(raft.Members) > r.Masters && set.Spec.Replicas > r.Masters {
		return fmt.Errorf("the cluster has %d masters, and the values say %d: first take the last ones out with cv raft remove",
			len(raft.Members), r.Masters)
	}
	return r.encrypt(ctx)
}

// encrypt turns TLS on in a cluster that runs. It never turns it off: an administrator may have turned it on.
func (r *Release) encrypt(ctx context.Context) error {
	var status struct{ Access string }
	if r.Access != "tls" {
		return nil
	}
	if err := cv.Ask(ctx, &status, "cluster", "status"); err != nil || status.Access == r.Access {
		return err
	}
	log.Print("turning TLS on")
	if err := cv.Wait(ctx, "auth", "close", "--tls"); cv.Status(err) != cv.Degraded {
		return err
	}
	return nil
}
