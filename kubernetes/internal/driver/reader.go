// SPDX-License-Identifier: Apache-2.0

package driver

// CSI tells a driver whether the volume is read-only, but not whether the pod's containers mount it so. Only the pod's spec does.

import (
	"context"
	"net/url"
	"regexp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"curvine/kubernetes/internal/api"
)

const csiVolumes = "volumes/kubernetes.io~csi" // in the kubelet's directory of a pod

var podTarget = regexp.MustCompile(`/([^/]+)/` + regexp.QuoteMeta(csiVolumes) + `/([^/]+)/mount$`)

type container struct{ VolumeMounts []volumeMount }

type volumeMount struct {
	Name     string
	ReadOnly bool
}

type pod struct {
	Metadata api.Meta
	Spec     struct {
		Containers, InitContainers []container
		Volumes                    []struct {
			Name                  string
			PersistentVolumeClaim *struct{ ClaimName string }
			Ephemeral             *struct{}
		}
	}
}

func (p *pod) writesTo(claim string) bool {
	for _, v := range p.Spec.Volumes {
		isClaim := (v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim) ||
			(v.Ephemeral != nil && p.Metadata.Name+"-"+v.Name == claim)
		for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
			if isClaim && slices.Contains(c.VolumeMounts, volumeMount{Name: v.Name}) {
				return true
			}
		}
	}
	return false
}

// onlyReads reports whether no container of the target's pod can write to the volume.
func (d *Driver) onlyReads(ctx context.Context, target string) (bool, error) {
	parts := podTarget.FindStringSubmatch(target)
	if d.API == nil || parts == nil { // the caller is no kubelet
		return false, nil
	}
	var pods struct{ Items []pod }
	var volume struct {
		Spec struct{ ClaimRef struct{ Name string } }
	}
	err := d.API.Get(ctx, "/api/v1/persistentvolumes/"+parts[2], &volume)
	if err == nil {
		err = d.API.Get(ctx, "/api/v1/pods?fieldSelector="+url.QueryEscape("spec.nodeName="+d.Node), &pods)
	}
	if err != nil {
		return false, status.Errorf(codes.Unavailable, "ask whether the pod writes, before its fsGroup is applied: %v", err)
	}
	i := slices.IndexFunc(pods.Items, func(p pod) bool { return p.Metadata.UID == parts[1] })
	if i < 0 {
		return false, status.Errorf(codes.Unavailable, "the pod %s is not on this node", parts[1])
	}
	return !pods.Items[i].writesTo(volume.Spec.ClaimRef.Name), nil
}
