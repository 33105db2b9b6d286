// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Heal binds volumes again when the node's mount has died and a new one is there. The kubelet would not ask for that,
// and a container that restarts would find the dead mount. Containers that run keep the dead one.
func (d *Driver) Heal(ctx context.Context, pause time.Duration) {
	for ctx.Err() == nil {
		time.Sleep(pause)
		mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("fuse.curvine"))
		if err != nil {
			log.Printf("list the mounts: %v", err)
		}
		var root *mountinfo.Info
		for _, m := range mounts {
			if m.Mountpoint == d.Root {
				root = m
			}
		}
		for _, m := range mounts {
			var err error
			switch {
			case root == nil || m.Minor == root.Minor:
			case d.isOurTarget(m.Mountpoint):
				err = d.rebind(m)
			case d.isOurTarget(targetOfSubPath(m.Mountpoint)):
				err = release(m.Mountpoint)
			}
			if err != nil {
				log.Printf("bind %s again: %v", m.Mountpoint, err)
			}
		}
	}
}

// The kubelet notes the driver beside each target.
func (d *Driver) isOurTarget(target string) bool {
	if target == "" {
		return false
	}
	var note struct{ DriverName string }
	text, err := os.ReadFile(filepath.Join(filepath.Dir(target), "vol_data.json"))
	return err == nil && json.Unmarshal(text, &note) == nil && note.DriverName == d.Name
}

func (d *Driver) rebind(m *mountinfo.Info) error {
	end, err := d.begin(m.Mountpoint)
	if err != nil {
		return err
	}
	defer end()
	if err := unix.Statfs(m.Mountpoint, &unix.Statfs_t{}); !errors.Is(err, unix.ENOTCONN) {
		return nil // it was published or unpublished meanwhile
	}
	flags, err := mountFlags([]string{m.Options})
	if err != nil {
		return err
	}
	source, err := d.open(strings.TrimSuffix(m.Root, "//deleted"), false, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	log.Printf("%s was dead: binding :%s again; its containers need a restart", m.Mountpoint, source.Name())
	return bind(source, m.Mountpoint, flags)
}

// The kubelet binds a subPath at POD/volume-subpaths/VOLUME/CONTAINER/INDEX.
var subPathBind = regexp.MustCompile(`^(.*)/volume-subpaths/([^/]+)/[^/]+/[0-9]+$`)

func targetOfSubPath(point string) string {
	parts := subPathBind.FindStringSubmatch(point)
	if parts == nil {
		return ""
	}
	return filepath.Join(parts[1], csiVolumes, parts[2], "mount")
}

// release unmounts the dead bind of a subPath, on which the kubelet fails. The kubelet binds it again when the container restarts.
func release(point string) error {
	if err := unix.Statfs(point, &unix.Statfs_t{}); !errors.Is(err, unix.ENOTCONN) {
		return nil
	}
	log.Printf("the subPath %s was dead; its container needs a restart", point)
	return Unmount(point)
}
