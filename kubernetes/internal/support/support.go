// SPDX-License-Identifier: Apache-2.0

// Package support gathers facts about a release's pods: logs and metrics for cv support, and zones for cv doctor.
package support

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"curvine/kubernetes/internal/api"
)

const (
	podsMax   = 20
	partBytes = 4<<20 - 64<<10 // cv support keeps 4 MiB of a part; the rest is for the headings
	patience  = 10 * time.Second
)

type container struct {
	Name  string
	Ports []struct {
		Name          string
		ContainerPort int
	}
	LivenessProbe struct{ HTTPGet struct{ Scheme string } }
}

type containerStatus struct {
	Name         string
	Ready        bool
	RestartCount int
}

type pod struct {
	Metadata api.Meta
	Spec     struct {
		NodeName                   string
		InitContainers, Containers []container
	}
	Status struct {
		PodIP                                    string
		InitContainerStatuses, ContainerStatuses []containerStatus
	}
}

// rank puts pods that are not ready first, and then those with restarts.
func (p *pod) rank() int {
	switch all := p.Status.ContainerStatuses; {
	case len(all) == 0 || slices.ContainsFunc(all, func(c containerStatus) bool { return !c.Ready }):
		return 0
	case slices.ContainsFunc(all, func(c containerStatus) bool { return c.RestartCount > 0 }):
		return 1
	}
	return 2
}

type piece struct {
	title string
	fetch func(context.Context, io.Writer) error
	text  bytes.Buffer
}

// Release names the pods.
type Release struct {
	Selector  string
	RackLabel string
	API       *api.Client `json:"-"`
}

func (r *Release) podsPath(component string) string {
	return api.Core(r.API.Namespace, "pods?labelSelector="+url.QueryEscape(r.Selector+",app.kubernetes.io/component="+component))
}

// gather fetches all pieces at once, so a node that hangs costs only its own. Each gets an equal share, and keeps its end.
func (r *Release) gather(ctx context.Context, component string, out io.Writer, piecesOf func(*pod) []*piece) error {
	var list struct{ Items []*pod }
	if err := r.API.Get(ctx, r.podsPath(component), &list); err != nil {
		return err
	}
	slices.SortStableFunc(list.Items, func(a, b *pod) int { return a.rank() - b.rank() })
	if len(list.Items) > podsMax {
		fmt.Fprintf(out, "== %d of %d pods, the sick ones first\n", podsMax, len(list.Items))
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var pieces []*piece
	var all sync.WaitGroup
	for _, p := range list.Items[:min(len(list.Items), podsMax)] {
		for _, one := range piecesOf(p) {
			one.title = fmt.Sprintf("%s on %s: %s", p.Metadata.Name, p.Spec.NodeName, one.title)
			pieces = append(pieces, one)
			all.Go(func() {
				if err := one.fetch(ctx, &one.text); err != nil {
					fmt.Fprintf(&one.text, "\ncannot be read: %v\n", err)
				}
			})
		}
	}
	all.Wait()
	for _, one := range pieces {
		text := one.text.Bytes()
		if surplus := len(text) - partBytes/len(pieces); surplus > 0 {
			_, text, _ = bytes.Cut(text[surplus:], []byte("\n")) // half a line may have lost the word that marks a secret
		}
		if _, err := fmt.Fprintf(out, "== %s\n%s\n", one.title, text); err != nil {
			return err
		}
	}
	return nil
}

// Logs writes those of each container, and of its last run before a restart.
func (r *Release) Logs(ctx context.Context, component string, out io.Writer) error {
	return r.gather(ctx, component, out, func(p *pod) (pieces []*piece) {
		add := func(title, query string) {
			path := api.Core(r.API.Namespace, "pods/"+p.Metadata.Name+"/log?timestamps=true&tailLines=3000&container="+query)
			pieces = append(pieces, &piece{title: title, fetch: func(ctx context.Context, to io.Writer) error { return r.API.Get(ctx, path, to) }})
		}
		for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
			if c.RestartCount > 0 {
				add(c.Name+", before its last restart", c.Name+"&previous=true")
			}
			add(c.Name, c.Name)
		}
		return pieces
	})
}

// A certificate does not cover the address of a pod, and the request has no secret.
var scraper = http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

func scrape(ctx context.Context, address string, to io.Writer) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	response, err := scraper.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(to, io.LimitReader(response.Body, partBytes))
	return err
}

// Metrics writes those of each port NAME-http.
func (r *Release) Metrics(ctx context.Context, component string, out io.Writer) error {
	return r.gather(ctx, component, out, func(p *pod) (pieces []*piece) {
		for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			for _, port := range c.Ports {
				if !strings.HasSuffix(port.Name, "-http") || p.Status.PodIP == "" {
					continue
				}
				address := strings.ToLower(c.LivenessProbe.HTTPGet.Scheme) + "://" + net.JoinHostPort(p.Status.PodIP, strconv.Itoa(port.ContainerPort)) + "/metrics"
				pieces = append(pieces, &piece{title: c.Name, fetch: func(ctx context.Context, to io.Writer) error { return scrape(ctx, address, to) }})
			}
		}
		return pieces
	})
}
