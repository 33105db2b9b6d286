// SPDX-License-Identifier: Apache-2.0

// Package cv runs Curvine's programs. They find the cluster and its key as they do for a person.
package cv

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// Exit statuses of cv.
const (
	Usage       = 2
	Degraded    = 3
	Unreachable = 4
)

// Error is a program that has failed, in its own words.
type Error struct {
	Status int
	Name   string // such as ENOENT; empty if the program has named no error
	Lines  []string
}

func (e *Error) Error() string { return strings.Join(e.Lines, "; ") }

// Status returns the exit status behind err, or 0.
func Status(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

// Is reports whether err has this name, such as ENOENT.
func Is(err error, name string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Name == name
}

// Program runs a program and returns its output, also if it fails.
func Program(ctx context.Context, input, name string, args ...string) ([]byte, error) {
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &said
	cmd.Env = append(cmd.Environ(), "CURVINE_ERRORS=json")
	out, err := cmd.Output()
	if err == nil {
		return out, nil
	}
	e := &Error{Status: cmd.ProcessState.ExitCode()}
	for line := range strings.Lines(said.String()) {
		line = strings.TrimSpace(line)
		var report struct{ Event, Error string }
		if json.Unmarshal([]byte(line), &report) == nil && report.Event == "error" {
			e.Name = report.Error
			continue
		}
		// Whoever reads an event has typed no command, and pods have no systemd.
		isAdvice := strings.HasPrefix(line, "Usage:") || strings.HasPrefix(line, "More:") || strings.Contains(line, "systemctl") ||
			strings.HasSuffix(line, "then repeat this command")
		if line != "" && !isAdvice {
			e.Lines = append(e.Lines, line)
		}
	}
	if len(e.Lines) == 0 {
		e.Lines = []string{fmt.Sprintf("%s %s: %v", name, strings.Join(args, " "), err)}
	}
	return out, e
}

// Wait runs a command of cv that may take long.
func Wait(ctx context.Context, args ...string) error {
	_, err := Program(ctx, "", "cv", args...)
	return err
}

// Run runs a short command of cv.
func Run(ctx context.Context, args ...string) error {
	return Wait(ctx, append([]string{"--timeout", "10s"}, args...)...)
}

// Ask runs a short command of cv and decodes its answer. A degraded cluster does answer.
func Ask(ctx context.Context, answer any, args ...string) error {
	out, err := Program(ctx, "", "cv", append([]string{"--timeout", "10s", "--json"}, args...)...)
	if err != nil && Status(err) != Degraded {
		return err
	}
	if err := json.Unmarshal(out, answer); err != nil {
		return fmt.Errorf("read the answer of cv %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// Attachment is a row of "cv mount". Its path has no colon.
type Attachment struct {
	Kind, Path, Where, Mode string
}

// ReadOnly reports whether it takes no changes.
func (a Attachment) ReadOnly() bool { return strings.HasSuffix(a.Mode, "read-only") }

// Buckets lists the attachments that have a store behind them.
func Buckets(ctx context.Context) ([]Attachment, error) {
	var rows, buckets []Attachment
	if err := Ask(ctx, &rows, "mount"); err != nil {
		return nil, err
	}
	for _, a := range rows {
		if a.Kind == "attached" && a.Mode != "scratch" {
			a.Path = strings.TrimPrefix(a.Path, ":")
			buckets = append(buckets, a)
		}
	}
	return buckets, nil
}

// Member is a journal of the cluster.
type Member struct {
	Node, Vote, Address string
}

// Raft is the answer of "cv raft status".
type Raft struct {
	Cluster, Leader string
	Incarnation     int
	Members         []Member
}

// Detach waits up to a minute until the bucket at dir has all changes, and detaches it. It deletes no object.
func Detach(ctx context.Context, dir string) error {
	return Wait(ctx, "--timeout", "1m", "umount", "--yes", "--wait", ":"+dir)
}
