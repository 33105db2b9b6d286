// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"

	"curvine/kubernetes/internal/cv"
)

func groupMode(info fs.FileInfo) fs.FileMode {
	if info.IsDir() {
		return info.Mode() | fs.ModeSetgid | 0o070
	}
	return info.Mode() | 0o060
}

func hasGroup(info fs.FileInfo, gid int) bool {
	return int(info.Sys().(*syscall.Stat_t).Gid) == gid && (info.Mode()&fs.ModeSymlink != 0 || info.Mode() == groupMode(info))
}

func setGroup(root *os.Root, name string, gid int) error {
	info, err := root.Lstat(name)
	if err == nil && !hasGroup(info, gid) {
		if err = root.Lchown(name, -1, gid); err == nil && info.Mode()&fs.ModeSymlink == 0 {
			err = root.Chmod(name, groupMode(info))
		}
	}
	if errors.Is(err, fs.ErrNotExist) { // another pod has removed it
		return nil
	}
	return err
}

// giveToGroup applies fsGroup if the volume's top directory lacks it. It changes the top last, so a call that was cut short
// is continued by the next. Of a static volume, which others may use, it changes only the top; of a read-only bucket nothing.
// A pod that only reads changes nothing either: it could lock a writer out.
func (d *Driver) giveToGroup(ctx context.Context, source *os.File, target, dir string, gid int, dynamic bool) error {
	if info, err := source.Stat(); err != nil || hasGroup(info, gid) {
		return err
	}
	buckets, err := cv.Buckets(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(buckets, func(b cv.Attachment) bool { return within(dir, b.Path) && b.ReadOnly() }) {
		return nil
	}
	if reads, err := d.onlyReads(ctx, target); err != nil || reads {
		return err
	}
	root, err := os.OpenRoot(procPath(source))
	if err != nil {
		return err
	}
	defer root.Close()
	if dynamic {
		err = fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil || name == ".":
				return err
			case slices.ContainsFunc(buckets, func(b cv.Attachment) bool { return b.Path == path.Join(dir, name) }):
				return fs.SkipDir
			}
			return setGroup(root, name, gid)
		})
	}
	if err == nil {
		err = setGroup(root, ".", gid)
	}
	if err != nil {
		return fmt.Errorf("give :%s to the group %d: %w", dir, gid, err)
	}
	return nil
}
