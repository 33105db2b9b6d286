// SPDX-License-Identifier: Apache-2.0

// Package provisioner makes, expands and deletes volumes for claims. It does the work of the sidecars external-provisioner and
// external-resizer, so that the chart needs one image. Every step can be repeated, so two of them may run at once.
package provisioner

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/driver"
)

const (
	parallel = 8
	pauseMax = 30 * time.Second
)

// Provisioner watches the claims and volumes of one driver.
type Provisioner struct {
	api    *api.Client
	driver *driver.Driver

	claimsUp, volumesUp atomic.Bool
	slots               chan struct{}
	lock                sync.Mutex
	active              map[string]chan struct{} // by the path of an object; a value says that it has changed again
}

// New returns a provisioner that does nothing yet.
func New(client *api.Client, d *driver.Driver) *Provisioner {
	return &Provisioner{api: client, driver: d, slots: make(chan struct{}, parallel), active: map[string]chan struct{}{}}
}

// Ready reports whether it hears the API server.
func (p *Provisioner) Ready() bool { return p.claimsUp.Load() && p.volumesUp.Load() }

// Run returns when ctx ends.
func (p *Provisioner) Run(ctx context.Context) {
	go api.Watch(ctx, p.api, "/api/v1/persistentvolumeclaims", func(c *api.Claim) {
		if p.needsVolume(c) || p.needsRoom(c) {
			p.schedule(ctx, claimPath(c), p.settleClaim)
		}
	}, p.claimsUp.Store)
	go api.Watch(ctx, p.api, api.Volumes, func(v *api.Volume) {
		if p.needsHold(v) || p.needsEnd(v) {
			p.schedule(ctx, api.Volumes+"/"+v.Metadata.Name, p.settleVolume)
		}
	}, p.volumesUp.Store)
	<-ctx.Done()
}

// schedule runs settle until it succeeds, and never twice at a time for one object.
func (p *Provisioner) schedule(ctx context.Context, path string, settle func(context.Context, string) error) {
	p.lock.Lock()
	defer p.lock.Unlock()
	if changed, ok := p.active[path]; ok {
		if len(changed) == 0 {
			changed <- struct{}{}
		}
		return
	}
	changed := make(chan struct{}, 1)
	p.active[path] = changed
	go func() {
		for pause := time.Second; ctx.Err() == nil; pause = min(2*pause, pauseMax) {
			p.slots <- struct{}{}
			err := settle(ctx, path)
			<-p.slots
			if err == nil && p.finish(path) {
				return
			}
			if err != nil {
				log.Printf("%s: %s", path, status.Convert(err).Message())
			}
			select {
			case <-changed:
			case <-time.After(pause):
			}
		}
	}()
}

func (p *Provisioner) finish(path string) bool {
	p.lock.Lock()
	defer p.lock.Unlock()
	if len(p.active[path]) != 0 {
		return false
	}
	delete(p.active, path)
	return true
}

// event shows a message in "kubectl describe". The same message again is counted.
func (p *Provisioner) event(ctx context.Context, kind string, m *api.Meta, level, reason, message string) {
	namespace, now := m.Namespace, time.Now().UTC().Format(time.RFC3339)
	if namespace == "" {
		namespace = "default"
	}
	sum := sha256.Sum256([]byte(reason + message))
	name := fmt.Sprintf("%s.%x", m.UID, sum[:8])
	var earlier struct{ Count int }
	err := p.api.Get(ctx, api.Core(namespace, "events/"+name), &earlier)
	if err == nil {
		err = p.api.Patch(ctx, api.Core(namespace, "events/"+name), api.Object{"count": earlier.Count + 1, "lastTimestamp": now})
	} else {
		err = p.api.Create(ctx, api.Core(namespace, "events"), api.Object{
			"metadata":       api.Object{"name": name},
			"involvedObject": api.Object{"apiVersion": "v1", "kind": kind, "namespace": m.Namespace, "name": m.Name, "uid": m.UID},
			"type":           level, "reason": reason, "message": message, "source": api.Object{"component": p.driver.Name},
			"count": 1, "firstTimestamp": now, "lastTimestamp": now,
		})
	}
	if err != nil {
		log.Printf("record an event for %s: %v", m.Name, err)
	}
}

// warn records err, if there is one that a person should see, and returns it.
func (p *Provisioner) warn(ctx context.Context, kind string, m *api.Meta, reason string, err error) error {
	if err != nil && !api.Conflict(err) && ctx.Err() == nil {
		p.event(ctx, kind, m, "Warning", reason, status.Convert(err).Message())
	}
	return err
}
