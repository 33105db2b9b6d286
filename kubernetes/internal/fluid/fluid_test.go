// SPDX-License-Identifier: Apache-2.0

package fluid

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"curvine/kubernetes/internal/cv"
)

func TestBadDatasetsAreRefusedWithTheirCause(t *testing.T) {
	for words, text := range map[string]string{
		"has 2 mounts":                `{"mounts": [{}, {}], "targetPath": "/t"}`,
		"expected curvine:///PATH":    `{"mounts": [{"mountPoint": "s3://bucket"}], "targetPath": "/t"}`,
		"targetPath is missing":       `{"mounts": [{"mountPoint": "curvine:///"}]}`,
		`unknown option "io-threads"`: `{"mounts": [{"mountPoint": "curvine:///", "options": {"io-threads": "4"}}], "targetPath": "/t"}`,
		"master-endpoints is missing": `{"mounts": [{"mountPoint": "curvine:///"}], "targetPath": "/t"}`,
	} {
		if _, err := parse([]byte(text), ""); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("expected %q, got %v", words, err)
		}
	}
}

// The entry point runs without a configuration, as in its container, and with the key in either of Fluid's forms.
func TestTheEntryPointMountsADataset(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var masters []struct{ Value []string }
	var key struct{ Key string }
	dir := t.TempDir()
	must(cv.Ask(t.Context(), &masters, "config", "show", "cluster.masters"))
	must(cv.Ask(t.Context(), &key, "auth", "add", "fluid"))
	must(cv.Run(t.Context(), "fs", "mkdir", "-p", ":/dataset/inside"))
	must(os.WriteFile(dir+"/key", []byte(key.Key), 0o600))
	for mode, keyOption := range map[string]string{"ReadOnlyMany": dir + "/key", "ReadWriteMany": key.Key} {
		target := filepath.Join(dir, mode, "thin-fuse")
		must(os.WriteFile(dir+"/config.json", fmt.Appendf(nil, `{"mounts": [{"mountPoint": "curvine:///dataset", "name": "data",
			"options": {"master-endpoints": %q, "key": %q}}], "targetPath": %q, "runtimeOptions": {"fuse.threads": "1"}, "accessModes": [%q]}`,
			strings.Join(masters[0].Value, ","), keyOption, target, mode), 0o600))
		entry := exec.CommandContext(t.Context(), "cv-kube", "fluid", dir+"/missing.json", dir+"/config.json")
		entry.Env, entry.Stderr = []string{"PATH=" + os.Getenv("PATH")}, os.Stderr
		must(entry.Start())
		for end := time.Now().Add(time.Minute); syscall.Access(target+"/inside", 0) != nil; time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the Dataset was not mounted")
			}
		}
		if err := os.WriteFile(target+"/f", nil, 0o644); mode == "ReadWriteMany" {
			must(err)
		} else if !errors.Is(err, syscall.EROFS) {
			t.Errorf("expected EROFS, got %v", err)
		}
		must(syscall.Unmount(target, 0)) // as Fluid's preStop hook does
		must(entry.Wait())
	}
}
