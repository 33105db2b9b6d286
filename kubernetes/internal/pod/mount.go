// SPDX-License-Identifier: Apache-2.0

package pod

import (
	"context"
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"curvine/kubernetes/internal/driver"
)

// A node has one directory for its mount, which only root may enter:
//
//	socket   of the supervisor
//	lock     shared by each pod while its daemon runs
//	root     the mount point
const (
	socketName = "socket"
	lockName   = "lock"
	RootName   = "root"
)

func cvFuse(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "cv-fuse", args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd.Run()
}

func makeMountPoint(dir string) error {
	if err := os.Chmod(dir, 0o700); err != nil {
		return err
	}
	if err := syscall.Mkdir(filepath.Join(dir, RootName), 0o700); !errors.Is(err, syscall.EEXIST) {
		return err
	}
	return nil
}

// Supervise holds the node's mount until ctx ends, and leaves no dead mount behind.
func Supervise(ctx context.Context, dir string, options []string) error {
	// cv-fuse also ends when its first daemon finds no master. Kubernetes would wait up to five minutes with the restart.
	for ctx.Err() == nil {
		if err := superviseOnce(ctx, dir, options); err != nil {
			return err
		}
	}
	return nil
}

func superviseOnce(ctx context.Context, dir string, options []string) error {
	if err := makeMountPoint(dir); err != nil {
		return err
	}
	err := cvFuse(ctx, append(options, "supervise", filepath.Join(dir, socketName))...)
	if ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, driver.Unmount(filepath.Join(dir, RootName)))
}

// Serve keeps a daemon running for the node's mount. Pods wait while there is none, so it does not leave restarts to the kubelet.
//
// During an upgrade two pods run, and the daemon of the new one takes over. The old pod must not take the mount back.
// So after a hand-over it stands by until no daemon runs.
func Serve(ctx context.Context, dir string) error {
	if err := makeMountPoint(dir); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(dir, lockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	flock := func(how int) error { return syscall.Flock(int(lock.Fd()), how) }
	for ctx.Err() == nil {
		if err := flock(syscall.LOCK_SH); err != nil {
			return err
		}
		began := time.Now()
		failure := cvFuse(ctx, "serve", filepath.Join(dir, socketName), ":/", filepath.Join(dir, RootName))
		if err := flock(syscall.LOCK_UN); err != nil || ctx.Err() != nil {
			return err
		}
		if failure != nil {
			log.Printf("cv-fuse has ended, starting another: %v", failure)
		}
		for failure == nil && ctx.Err() == nil && flock(syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(time.Until(began.Add(time.Second)))
	}
	return nil
}
