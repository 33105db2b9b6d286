// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The mount lets callers wait for its daemon and for the cluster. The kubelet is told earlier.
const patience = 10 * time.Second

var optionFlags = map[string]uintptr{
	"ro": unix.MS_RDONLY, "rw": 0, "noexec": unix.MS_NOEXEC, "exec": 0, "nosuid": 0, "nodev": 0,
	"noatime": unix.MS_NOATIME, "nodiratime": unix.MS_NODIRATIME, "relatime": 0,
}

func mountFlags(options []string) (uintptr, error) {
	var flags uintptr = unix.MS_NOSUID | unix.MS_NODEV
	for _, list := range options {
		for option := range strings.SplitSeq(list, ",") {
			flag, ok := optionFlags[option]
			if !ok {
				return 0, invalid("unknown mount option %q; there are %s. Options of the node's mount go into the chart's config.fuse",
					option, strings.Join(slices.Sorted(maps.Keys(optionFlags)), ", "))
			}
			flags |= flag
		}
	}
	return flags, nil
}

// retry repeats a system call that one of the runtime's signals has interrupted.
func retry(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// patiently gives up on a call into the mount. The call goes on, and the garbage collector closes a late file.
func patiently[T any](call func() (T, error)) (T, error) {
	var value, none T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = call()
		done <- err
	}()
	select {
	case err := <-done:
		return value, err
	case <-time.After(patience):
		return none, mountIsAway(fmt.Errorf("no answer in %v", patience))
	}
}

func mountIsAway(err error) error {
	return status.Errorf(codes.Unavailable, "this node's mount of Curvine does not serve (%v): see the log of the node's mount pod", err)
}

func procPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

func openDirectory(at int, name string) (fd int, err error) {
	err = retry(func() error {
		fd, err = unix.Openat(at, name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		return err
	})
	return fd, err
}

// open opens a directory of the namespace. It follows no symlink: a pod may have made one that leads into the node.
func (d *Driver) open(dir string, create bool, mode uint32) (*os.File, error) {
	return patiently(func() (*os.File, error) {
		var s unix.Statfs_t
		at, err := openDirectory(unix.AT_FDCWD, d.Root)
		if err != nil {
			return nil, mountIsAway(err)
		}
		if err = retry(func() error { return unix.Fstatfs(at, &s) }); err == nil && s.Type != unix.FUSE_SUPER_MAGIC {
			err = errors.New("it is not mounted yet")
		}
		if err != nil {
			unix.Close(at)
			return nil, mountIsAway(err)
		}
		names := strings.FieldsFunc(dir, func(c rune) bool { return c == '/' })
		for i, name := range names {
			next, err := openDirectory(at, name)
			if errors.Is(err, unix.ENOENT) && create {
				next, err = makeDirectory(at, name, mode, i == len(names)-1)
			}
			unix.Close(at)
			if at = next; err != nil {
				return nil, openFailure("/"+strings.Join(names[:i+1], "/"), err)
			}
		}
		return os.NewFile(uintptr(at), dir), nil
	})
}

func makeDirectory(at int, name string, mode uint32, last bool) (int, error) {
	err := retry(func() error { return unix.Mkdirat(at, name, 0o755) })
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return -1, err
	}
	made := err == nil
	fd, err := openDirectory(at, name)
	if err == nil && made && last {
		if err = retry(func() error { return unix.Chmod(fmt.Sprintf("/proc/self/fd/%d", fd), mode) }); err != nil {
			unix.Close(fd)
		}
	}
	return fd, err
}

func openFailure(dir string, err error) error {
	switch {
	case errors.Is(err, unix.ENOENT):
		return status.Errorf(codes.NotFound, "the directory :%s does not exist; with path-type DirectoryOrCreate a static volume makes it", dir)
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
		return status.Errorf(codes.FailedPrecondition, ":%s is not a directory, and symlinks are not followed", dir)
	case errors.Is(err, unix.ENOTCONN), errors.Is(err, unix.ETIMEDOUT):
		return mountIsAway(err)
	}
	return fmt.Errorf("open :%s: %w", dir, err)
}

// isBound reports whether an earlier call has bound source at target. It unmounts what a dead mount has left there.
func isBound(source *os.File, target string, flags uintptr) (bool, error) {
	var s unix.Statfs_t
	switch err := retry(func() error { return unix.Statfs(target, &s) }); {
	case errors.Is(err, unix.ENOTCONN):
		return false, Unmount(target)
	case errors.Is(err, unix.ENOENT):
		return false, os.Mkdir(target, 0o750)
	case err != nil || s.Type != unix.FUSE_SUPER_MAGIC:
		return false, err
	}
	ours, err := source.Stat()
	if err != nil {
		return false, err
	}
	there, err := os.Stat(target)
	if err != nil {
		return false, err
	}
	if !os.SameFile(ours, there) || (s.Flags&unix.ST_RDONLY != 0) != (flags&unix.MS_RDONLY != 0) {
		return false, status.Errorf(codes.AlreadyExists, "another volume, or this one with other options, is mounted at %s", target)
	}
	return true, nil
}

// bind mounts in two steps. A new mount propagates to the node with its flags, but a later change of flags would not.
func bind(source *os.File, target string, flags uintptr) error {
	if bound, err := isBound(source, target, flags); bound || err != nil {
		return err
	}
	stage, err := os.MkdirTemp("", "cv-bind-")
	if err != nil {
		return err
	}
	defer func() {
		if Unmount(stage) == nil {
			_ = os.Remove(stage)
		}
	}()
	for _, step := range []struct {
		from, to string
		flags    uintptr
	}{{procPath(source), stage, 0}, {"", stage, unix.MS_REMOUNT | flags}, {stage, target, 0}} {
		if err := retry(func() error { return unix.Mount(step.from, step.to, "", unix.MS_BIND|step.flags, "") }); err != nil {
			_ = os.Remove(target)
			return fmt.Errorf("bind :%s at %s: %w", source.Name(), target, err)
		}
	}
	return nil
}

// Unmount removes every mount at a directory, without asking its file system.
func Unmount(dir string) error {
	for {
		switch err := retry(func() error { return unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) }); {
		case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOENT):
			return nil
		case err != nil:
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	}
}
