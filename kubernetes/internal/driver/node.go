// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"
	"strconv"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"curvine/kubernetes/internal/cv"
)

// NodeGetInfo names the node.
func (d *Driver) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: d.Node}, nil
}

// NodeGetCapabilities takes fsGroup away from the kubelet, which would change every object of a bucket.
func (d *Driver) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	answer := &csi.NodeGetCapabilitiesResponse{}
	for _, can := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP,
	} {
		answer.Capabilities = append(answer.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: can}}})
	}
	return answer, nil
}

// explain prefers the cluster's own reason to what the mount can say.
func explain(ctx context.Context, err error) error {
	if status.Code(err) == codes.Unavailable {
		if cause := cv.Run(ctx, "fs", "stat", ":/"); cause != nil {
			err = cause
		}
	}
	return failure(err)
}

// openVolume attaches the volume's bucket, if it has one.
func (d *Driver) openVolume(ctx context.Context, p *parameters) (*os.File, error) {
	if p.bucket != "" {
		parent, err := d.open(path.Dir(p.path), true, 0o755)
		if err != nil {
			return nil, err
		}
		parent.Close()
		if err := p.attach(ctx); err != nil && !p.servesFromCache(ctx, err) {
			return nil, err
		}
		if err := p.freezeBucket(ctx); err != nil {
			return nil, err
		}
	}
	return d.open(p.path, !p.mustExist && p.bucket == "", uint32(p.mode))
}

// NodePublishVolume binds the volume's directory at the target.
func (d *Driver) NodePublishVolume(ctx context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	target, capability := r.GetTargetPath(), r.GetVolumeCapability()
	if r.GetVolumeId() == "" || !filepath.IsAbs(target) || capability == nil {
		return nil, invalid("the volume's id, its capability or an absolute target is missing")
	}
	if err := checkCapabilities(capability); err != nil {
		return nil, err
	}
	flags, _ := mountFlags(capability.GetMount().GetMountFlags())
	if mode := capability.GetAccessMode().GetMode(); r.GetReadonly() ||
		mode == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY || mode == csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY {
		flags |= unix.MS_RDONLY
	}
	group := capability.GetMount().GetVolumeMountGroup()
	gid, err := strconv.ParseUint(group, 10, 31)
	if group != "" && err != nil {
		return nil, invalid("fsGroup %q is not a number", group)
	}
	p, dynamic, err := locate(ctx, r.GetVolumeId(), r.GetVolumeContext())
	if err == nil {
		p.ownKeys = p.bucket != "" && len(r.GetSecrets()) == 0 && d.mayHaveSecret(ctx, target)
		err = p.addSecret(r.GetSecrets())
	}
	if err != nil {
		return nil, failure(err)
	}
	if p.readOnly { // another volume may have attached the bucket there for writing
		flags |= unix.MS_RDONLY
	}
	end, err := d.begin(target)
	if err != nil {
		return nil, err
	}
	defer end()
	source, err := d.openVolume(ctx, &p)
	if err != nil {
		return nil, explain(ctx, err)
	}
	defer source.Close()
	if group != "" && flags&unix.MS_RDONLY == 0 {
		err = d.giveToGroup(ctx, source, target, p.path, int(gid), dynamic)
	}
	if err == nil {
		err = bind(source, target, flags)
	}
	if err != nil {
		return nil, failure(err)
	}
	return &csi.NodePublishVolumeResponse{}, nil
}

// NodeUnpublishVolume needs neither the cluster nor a mount that answers.
func (d *Driver) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	target := r.GetTargetPath()
	if r.GetVolumeId() == "" || !filepath.IsAbs(target) {
		return nil, invalid("the volume's id or an absolute target is missing")
	}
	end, err := d.begin(target)
	if err != nil {
		return nil, err
	}
	defer end()
	if err = Unmount(target); err == nil {
		err = os.Remove(target)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, failure(err)
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}

// NodeGetVolumeStats tells what df tells: the volume's quota, or else the room of the cluster.
func (d *Driver) NodeGetVolumeStats(_ context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if r.GetVolumeId() == "" || r.GetVolumePath() == "" {
		return nil, invalid("the volume's id or its path is missing")
	}
	s, err := patiently(func() (s unix.Statfs_t, err error) {
		return s, retry(func() error { return unix.Statfs(r.GetVolumePath(), &s) })
	})
	if errors.Is(err, os.ErrNotExist) || (err == nil && s.Type != unix.FUSE_SUPER_MAGIC) {
		return nil, status.Errorf(codes.NotFound, "no volume is mounted at %s", r.GetVolumePath())
	}
	if err != nil {
		return nil, failure(err)
	}
	block := s.Frsize
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Total: int64(s.Blocks) * block, Available: int64(s.Bavail) * block, Used: int64(s.Blocks-s.Bfree) * block},
		{Unit: csi.VolumeUsage_INODES, Total: int64(s.Files), Available: int64(s.Ffree), Used: int64(s.Files - s.Ffree)},
	}}, nil
}
