// SPDX-License-Identifier: Apache-2.0

// Package fluid is the entry point of a ThinRuntime's FUSE container. Fluid describes the Dataset in a file; this mounts it.
package fluid

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Files are the places of the description, in newer and in older versions of Fluid.
var Files = []string{"/etc/fluid/config/config.json", "/etc/fluid/config.json"}

type config struct {
	Mounts []struct {
		MountPoint string
		Options    map[string]string
		ReadOnly   bool
	}
	TargetPath     string
	RuntimeOptions map[string]string
	AccessModes    []string
}

type plan struct {
	target    string
	args, env []string
}

func parse(text []byte, masters string) (*plan, error) {
	var c config
	if err := json.Unmarshal(text, &c); err != nil {
		return nil, err
	}
	if len(c.Mounts) != 1 {
		return nil, fmt.Errorf("the Dataset has %d mounts: give it one, and attach buckets below that path with cv mount", len(c.Mounts))
	}
	m := c.Mounts[0]
	dir, ok := strings.CutPrefix(m.MountPoint, "curvine://")
	if !ok || !strings.HasPrefix(dir, "/") {
		return nil, fmt.Errorf("the mountPoint is %q: expected curvine:///PATH", m.MountPoint)
	}
	if !filepath.IsAbs(c.TargetPath) {
		return nil, errors.New("an absolute targetPath is missing")
	}
	p := &plan{target: c.TargetPath, args: []string{"cv-fuse", "--set", "fuse.allow_other=true"}}
	options := map[string]string{}
	maps.Copy(options, c.RuntimeOptions)
	maps.Copy(options, m.Options)
	for _, name := range slices.Sorted(maps.Keys(options)) {
		switch value := options[name]; {
		case name == "master-endpoints":
			masters = value
		case name == "key" && filepath.IsAbs(value): // Fluid gives an encrypted option as a file, or as its value
			p.env = append(p.env, "CURVINE_KEY_FILE="+value)
		case name == "key":
			p.env = append(p.env, "CURVINE_KEY="+strings.TrimSpace(value))
		case strings.HasPrefix(name, "fuse."), strings.HasPrefix(name, "client."), strings.HasPrefix(name, "log."):
			p.args = append(p.args, "--set", name+"="+value)
		default:
			return nil, fmt.Errorf("unknown option %q; there are master-endpoints, key, and fuse.NAME, client.NAME and log.NAME", name)
		}
	}
	if masters == "" {
		return nil, errors.New("the option master-endpoints is missing")
	}
	p.args = append(p.args, "--set", "cluster.masters="+masters)
	if m.ReadOnly || slices.Equal(c.AccessModes, []string{"ReadOnlyMany"}) {
		p.args = append(p.args, "--set", "fuse.read_only=true")
	}
	p.args = append(p.args, ":"+dir, c.TargetPath)
	return p, nil
}

// Mount replaces this process with cv-fuse. It reads the first of the files that exists. masters is the default of master-endpoints.
func Mount(files []string, masters string) error {
	var text []byte
	var err error
	for _, file := range files {
		if text, err = os.ReadFile(file); !errors.Is(err, os.ErrNotExist) {
			break
		}
	}
	if err != nil {
		return err
	}
	p, err := parse(text, masters)
	if err != nil {
		return fmt.Errorf("the description of the Dataset: %w", err)
	}
	// An earlier container may have left a dead mount there, which cv-fuse replaces.
	if err := os.MkdirAll(p.target, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	program, err := exec.LookPath(p.args[0])
	if err != nil {
		return err
	}
	return syscall.Exec(program, p.args, append(p.env, os.Environ()...))
}
