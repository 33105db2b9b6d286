// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
)

// The tests of this package share a cluster, which tests/external/kubernetes/go-test starts, and one mount of it.
var tested = &Driver{Name: "curvine", Version: "test", Node: "node1"}

func mountRoot() error {
	if out, err := exec.Command("cv", "mount", ":/", tested.Root).CombinedOutput(); err != nil {
		return fmt.Errorf("run these tests by make kubernetes-check: %w: %s", err, out)
	}
	return nil
}

func TestMain(m *testing.M) {
	var err error
	if tested.Root, err = os.MkdirTemp("", "cv-root-"); err == nil {
		err = mountRoot()
	}
	if err != nil {
		panic(err)
	}
	status := m.Run()
	_ = exec.Command("cv", "umount", "--force", tested.Root).Run()
	_ = os.Remove(tested.Root)
	os.Exit(status)
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

func TestSanity(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "csi.sock")
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- tested.Serve(ctx, socket) }()
	eventually(t, "the driver listens", func() bool { return exists(socket) })
	config := sanity.NewTestConfig()
	config.Address, config.TargetPath, config.StagingPath = "unix://"+socket, dir+"/target", dir+"/staging"
	sanity.Test(t, config)
	stop()
	must(t, <-served)
	if exists(socket) {
		t.Error("the socket is left")
	}
	if n := countMounts(t); n != 1 {
		t.Errorf("%d mounts are left beside the node's", n-1)
	}
}
