// SPDX-License-Identifier: Apache-2.0

package provisioner

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/driver"
)

func ownAttachment(v *api.Volume) string {
	return driver.OwnAttachment(v.Spec.CSI.VolumeHandle, v.Spec.CSI.VolumeAttributes)
}

// A static volume that attaches a bucket for itself also detaches it.
func (p *Provisioner) needsHold(v *api.Volume) bool {
	return v.Spec.CSI.Driver == p.driver.Name && ownAttachment(v) != "" && !v.Held() && v.Metadata.DeletionTimestamp == ""
}

func (p *Provisioner) isReclaimed(v *api.Volume) bool {
	return v.Metadata.Annotations[provisionedBy] == p.driver.Name && v.Status.Phase == "Released" &&
		v.Spec.PersistentVolumeReclaimPolicy == "Delete"
}

func (p *Provisioner) needsEnd(v *api.Volume) bool {
	if v.Spec.CSI.Driver != p.driver.Name {
		return false
	}
	if v.Metadata.DeletionTimestamp != "" {
		return v.Held() && v.Status.Phase != "Bound"
	}
	return p.isReclaimed(v)
}

func (p *Provisioner) settleVolume(ctx context.Context, path string) error {
	var v api.Volume
	switch err := p.api.Get(ctx, path, &v); {
	case api.NotFound(err):
		return nil
	case err != nil:
		return err
	case p.needsEnd(&v):
		return p.warn(ctx, "PersistentVolume", &v.Metadata, "VolumeFailedDelete", p.end(ctx, path, &v))
	case p.needsHold(&v):
		return p.api.Hold(ctx, &v, true)
	}
	return nil
}

func (p *Provisioner) end(ctx context.Context, path string, v *api.Volume) (err error) {
	if p.isReclaimed(v) {
		_, err = p.driver.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: v.Spec.CSI.VolumeHandle})
	} else if dir := ownAttachment(v); dir != "" {
		err = detach(ctx, dir)
	}
	if err == nil {
		err = p.api.Hold(ctx, v, false)
	}
	if err == nil && v.Metadata.DeletionTimestamp == "" {
		err = p.api.Delete(ctx, path)
	}
	return err
}

// detach waits until the bucket has all changes.
func detach(ctx context.Context, dir string) error {
	buckets, err := cv.Buckets(ctx)
	for _, b := range buckets {
		if b.Path == dir {
			return cv.Detach(ctx, dir)
		}
	}
	return err
}
