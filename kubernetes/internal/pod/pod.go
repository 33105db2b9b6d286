// SPDX-License-Identifier: Apache-2.0

// Package pod has what the chart's pods do before and beside Curvine's daemons.
package pod

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
)

// User is the user curvine of the image, and its group.
const User = 8995

// until repeats a step until it succeeds. A container that exits would wait up to five minutes for its restart.
func until(ctx context.Context, what string, step func() error) error {
	for said := ""; ; time.Sleep(time.Second) {
		err := step()
		if err == nil || ctx.Err() != nil {
			return err
		}
		if err.Error() != said {
			said = err.Error()
			log.Printf("%s, retrying: %s", what, said)
		}
	}
}

// whose returns the cluster of a data directory, or "" if it is not formatted.
func whose(ctx context.Context, program string) (string, error) {
	const notFormatted = 4
	out, err := cv.Program(ctx, "", program, "whose")
	if cv.Status(err) == notFormatted {
		return "", nil
	}
	return strings.TrimSpace(string(out)), err
}

func tool(ctx context.Context, program string, args ...string) error {
	log.Println(program, strings.Join(args, " "))
	_, err := cv.Program(ctx, "", program, args...)
	return err
}

// statusOf reads the status page of a daemon in this pod.
func statusOf(port int, status any) error {
	// Its certificate is not for the loopback.
	client := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Get(fmt.Sprintf("%s://127.0.0.1:%d/status", strings.ToLower(cmp.Or(os.Getenv("HTTP_SCHEME"), "http")), port))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(&struct{ Status any }{status})
}

// OwnDirectories gives directories of the node, which the kubelet makes for root, to the daemons' user.
func OwnDirectories(dirs []string) error {
	for _, dir := range dirs {
		if err := os.Chown(dir, User, User); err != nil {
			return err
		}
	}
	return nil
}

// PrepareWorker formats a worker unless one of its directories is formatted. The worker formats the others.
func PrepareWorker(ctx context.Context) error {
	if id, err := whose(ctx, "cv-worker"); id != "" || err != nil {
		return err
	}
	var raft cv.Raft
	if err := until(ctx, "ask for the cluster's id", func() error { return cv.Ask(ctx, &raft, "raft", "status") }); err != nil {
		return err
	}
	return tool(ctx, "cv-worker", "format", "--cluster", raft.Cluster)
}

// NodeLabel writes a label of a node to a file. It is empty if the node lacks the label.
func NodeLabel(ctx context.Context, client *api.Client, name, label, file string) error {
	var node struct{ Metadata api.Meta }
	if err := until(ctx, "read the node", func() error { return client.Get(ctx, "/api/v1/nodes/"+name, &node) }); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(node.Metadata.Labels[label]), 0o644)
}

// WorkerReady is the health gate of a worker: it has a volume in service, and the leader knows it.
func WorkerReady() error {
	var worker struct {
		Registered bool
		Failed     int
	}
	switch err := statusOf(9002, &worker); {
	case err != nil:
		return err
	case worker.Failed != 0:
		return errors.New("the worker's directory has left service")
	case !worker.Registered:
		return errors.New("the worker has not registered with a master")
	}
	return nil
}

// GatewayKey writes the key of the gateways to a file, so that they need not have the cluster key.
func GatewayKey(ctx context.Context, file string) error {
	const name = "kubernetes-gateway"
	return until(ctx, "get the key "+name, func() error {
		_ = os.Remove(file)
		err := cv.Run(ctx, "auth", "add", name, "--role", "gateway", "--file", file)
		if cv.Is(err, "EEXIST") {
			err = cv.Run(ctx, "auth", "show", name, "--file", file)
		}
		return err
	})
}
