// SPDX-License-Identifier: Apache-2.0

package driver

// The driver asks the Kubernetes API for what CSI does not tell: how a pod's containers mount a volume, and whether it has a Secret.

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"time"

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

// mayHaveSecret is false only if the target's PersistentVolume is known to name no Secret.
// CSI cannot tell that from a Secret that a tenant has emptied.
func (d *Driver) mayHaveSecret(ctx context.Context, target string) bool {
	parts := podTarget.FindStringSubmatch(target)
	if d.API == nil || parts == nil { // the caller is no kubelet
		return false
	}
	var volume struct {
		Spec struct {
			CSI struct{ NodePublishSecretRef *struct{} }
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return d.API.Get(ctx, "/api/v1/persistentvolumes/"+parts[2], &volume) != nil || volume.Spec.CSI.NodePublishSecretRef != nil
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
