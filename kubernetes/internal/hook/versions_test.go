// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"os"
	"path/filepath"
	"testing"
)

// tests/system/compat/old-daemons.bats shows that cv responds like this.
func TestDaemonsBefore07StopTheRollout(t *testing.T) {
	for script, refused := range map[string]bool{
		`echo '{"event": "error", "error": "CV_DAEMON_TOO_OLD"}' >&2; exit 1`:                       true,
		`echo '[{"role": "master", "version": "0.7.0"}, {"role": "worker", "version": "0.6.0"}]'`:   true,
		`echo '[{"role": "master", "version": "0.7.0"}, {"role": "worker", "version": null}]'`:      false,
		`echo '[{"role": "master", "version": "0.10.0"}, {"role": "gateway", "version": "0.3.0"}]'`: false,
		`echo '{"event": "error", "error": "CV_UNREACHABLE"}' >&2; exit 4`:                          false,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "cv"), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		if err := checkVersions(t.Context()); (err != nil) != refused {
			t.Errorf("%s: got %v", script, err)
		}
	}
}
