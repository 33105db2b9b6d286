// SPDX-License-Identifier: Apache-2.0

package support

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

const zoneLabel = "topology.kubernetes.io/zone"

// Zones prints the zones of a component's pods in one line. It prints nothing for one zone, or if the racks are zones on purpose.
func (r *Release) Zones(ctx context.Context, component string, out io.Writer) error {
	var pods struct{ Items []*pod }
	var nodes struct {
		Items []struct {
			Metadata struct {
				Name   string
				Labels map[string]string
			}
		}
	}
	if err := errors.Join(r.API.Get(ctx, r.podsPath(component), &pods), r.API.Get(ctx, "/api/v1/nodes", &nodes)); err != nil {
		return err
	}
	hasPod := map[string]bool{}
	for _, p := range pods.Items {
		hasPod[p.Spec.NodeName] = true
	}
	var zones []string
	for _, n := range nodes.Items {
		if zone := n.Metadata.Labels[zoneLabel]; zone != "" && hasPod[n.Metadata.Name] && !slices.Contains(zones, zone) {
			zones = append(zones, zone)
		}
	}
	if len(zones) < 2 || r.RackLabel == zoneLabel {
		return nil
	}
	slices.Sort(zones)
	_, err := fmt.Fprintln(out, strings.Join(zones, ", "))
	return err
}
