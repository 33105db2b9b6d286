// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"context"
	"fmt"
	"log"
	"path"
	"strconv"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"curvine/kubernetes/internal/cv"
)

// ControllerGetCapabilities lists what the controller does.
func (d *Driver) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	answer := &csi.ControllerGetCapabilitiesResponse{}
	for _, can := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
	} {
		answer.Capabilities = append(answer.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: can}}})
	}
	return answer, nil
}

func checkCapabilities(list ...*csi.VolumeCapability) error {
	if len(list) == 0 {
		return invalid("the volume's capabilities are missing")
	}
	for _, c := range list {
		if c.GetMount() == nil {
			return invalid("a Curvine volume is a file system: use volumeMode Filesystem")
		}
		if _, err := mountFlags(c.GetMount().GetMountFlags()); err != nil {
			return err
		}
	}
	return nil
}

// wantedBytes is 0 for a volume without a limit.
func wantedBytes(r *csi.CapacityRange) (int64, error) {
	least, most := r.GetRequiredBytes(), r.GetLimitBytes()
	if least < 0 || most < 0 || (most != 0 && most < least) {
		return 0, invalid("no size lies between %d and %d bytes", least, most)
	}
	if least == 0 {
		return most, nil
	}
	return least, nil
}

// quotaOf is 0 for a directory without one.
func quotaOf(ctx context.Context, dir string) (int64, error) {
	var quota struct {
		Limit int64 `json:"bytes_limit"`
	}
	if err := cv.Ask(ctx, &quota, "quota", "get", ":"+dir); !cv.Is(err, "CV_NO_QUOTA") {
		return quota.Limit, err
	}
	return 0, nil
}

func (p *parameters) newHandle(name string) (handle, error) {
	h := handle{kindDirectory, p.path, shortName(name)}
	switch {
	case p.bucket != "" && p.bucketMode == "read-only" && (p.deleteObjects || p.filesMax != 0):
		return h, invalid("delete-objects and max-files need the bucket-mode rw or fs")
	case p.bucket != "" && p.bucketMode == "read-only":
		h.kind = kindBucket
	case p.deleteObjects:
		h.kind = kindPurge
	}
	if h.parent == "" && p.bucket != "" {
		// Two services may have buckets of one name. Attaching the second at the first's path would change its endpoint.
		service := p.bucketParams["endpoint"] + p.bucketParams["account"] + p.bucketParams["namenodes"]
		h.parent = path.Join(bucketsDir, shortName(strings.TrimSpace(p.bucketMode+" "+p.bucket+" "+service+" "+p.freeze)))
	} else if h.parent == "" {
		h.parent = volumesDir
	}
	return h, nil
}

// makeParent sees to the directory or bucket of a class.
func (p *parameters) makeParent(ctx context.Context) error {
	switch {
	case p.bucket != "":
		if err := cv.Run(ctx, "fs", "mkdir", "-p", ":"+path.Dir(p.path)); err != nil {
			return err
		}
		if err := p.attach(ctx); err != nil {
			return err
		}
		return p.freezeBucket(ctx)
	case p.mustExist:
		return cv.Run(ctx, "fs", "stat", ":"+p.path)
	}
	return cv.Run(ctx, "fs", "mkdir", "-p", ":"+p.path)
}

// makeDirectory returns the size of the volume. It finishes what an earlier call has begun.
func (p *parameters) makeDirectory(ctx context.Context, dir string, size int64, r *csi.CapacityRange) (int64, error) {
	err := cv.Run(ctx, "fs", "mkdir", "--mode", fmt.Sprintf("%o", p.mode), ":"+dir)
	if cv.Is(err, "EEXIST") {
		has, err := quotaOf(ctx, dir)
		if err == nil && has != 0 && (has < r.GetRequiredBytes() || (r.GetLimitBytes() != 0 && has > r.GetLimitBytes())) {
			err = status.Errorf(codes.AlreadyExists, ":%s exists with another size, %d bytes", dir, has)
		}
		if err != nil || has != 0 {
			return has, err
		}
	} else if err != nil {
		return 0, err
	}
	var limits []string
	if size != 0 {
		limits = append(limits, "--bytes", strconv.FormatInt(size, 10))
	}
	if p.filesMax != 0 {
		limits = append(limits, "--files", strconv.FormatUint(p.filesMax, 10))
	}
	if limits == nil {
		return 0, nil
	}
	return size, cv.Run(ctx, append([]string{"quota", "set", ":" + dir}, limits...)...)
}

// CreateVolume makes a directory with a quota, or hands out a read-only bucket.
func (d *Driver) CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if !isName(r.GetName()) {
		return nil, invalid("%q cannot be the name of a directory", r.GetName())
	}
	if r.GetVolumeContentSource() != nil || len(r.GetMutableParameters()) != 0 {
		return nil, invalid("there are no snapshots, clones or attribute classes")
	}
	if err := checkCapabilities(r.GetVolumeCapabilities()...); err != nil {
		return nil, err
	}
	size, err := wantedBytes(r.GetCapacityRange())
	if err != nil {
		return nil, err
	}
	var p parameters
	if err := p.parse(ctx, r.GetParameters(), classNames); err != nil {
		return nil, failure(err)
	}
	if err := p.addSecret(r.GetSecrets()); err != nil {
		return nil, err
	}
	h, err := p.newHandle(r.GetName())
	if err != nil {
		return nil, err
	}
	p.path = h.parent
	end, err := d.begin(h.String())
	if err != nil {
		return nil, err
	}
	defer end()
	err = p.makeParent(ctx)
	if err == nil && h.kind != kindBucket {
		size, err = p.makeDirectory(ctx, h.path(), size, r.GetCapacityRange())
	}
	if err != nil {
		return nil, failure(err)
	}
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: h.String(), CapacityBytes: size}}, nil
}

// DeleteVolume removes a volume's directory. What a bucket has stays, unless the handle says otherwise.
func (d *Driver) DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if r.GetVolumeId() == "" {
		return nil, invalid("the volume's id is missing")
	}
	h, ours := parseHandle(r.GetVolumeId())
	if !ours || h.kind == kindBucket {
		return &csi.DeleteVolumeResponse{}, nil
	}
	end, err := d.begin(h.String())
	if err != nil {
		return nil, err
	}
	defer end()
	buckets, err := cv.Buckets(ctx)
	if err != nil {
		return nil, failure(err)
	}
	for _, b := range buckets {
		switch {
		case within(b.Path, h.path()):
			return nil, status.Errorf(codes.FailedPrecondition, "%s is attached inside the volume: cv umount :%s", b.Where, b.Path)
		case within(h.path(), b.Path) && h.kind != kindPurge:
			log.Printf(":%s stays, because %s has it", h.path(), b.Where)
			return &csi.DeleteVolumeResponse{}, nil
		}
	}
	if err := cv.Wait(ctx, "fs", "rm", "-rf", ":"+h.path()); err != nil {
		return nil, failure(err)
	}
	return &csi.DeleteVolumeResponse{}, nil
}

// ControllerExpandVolume raises the quota. Pods notice that by themselves.
func (d *Driver) ControllerExpandVolume(ctx context.Context, r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	size, err := wantedBytes(r.GetCapacityRange())
	if err != nil {
		return nil, err
	}
	if r.GetVolumeId() == "" || size == 0 {
		return nil, invalid("the volume's id or its new size is missing")
	}
	h, ours := parseHandle(r.GetVolumeId())
	if !ours {
		return nil, status.Errorf(codes.NotFound, "the driver has not made the volume %q: give it a quota with cv quota set", r.GetVolumeId())
	}
	if h.kind == kindBucket {
		return &csi.ControllerExpandVolumeResponse{CapacityBytes: size}, nil
	}
	end, err := d.begin(h.String())
	if err != nil {
		return nil, err
	}
	defer end()
	has, err := quotaOf(ctx, h.path())
	if err == nil && has < size {
		err = cv.Run(ctx, "quota", "set", ":"+h.path(), "--bytes", strconv.FormatInt(size, 10))
	}
	if err != nil {
		return nil, failure(err)
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: max(has, size)}, nil
}

// ValidateVolumeCapabilities confirms every access mode of a file system.
func (d *Driver) ValidateVolumeCapabilities(ctx context.Context, r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if r.GetVolumeId() == "" || len(r.GetVolumeCapabilities()) == 0 {
		return nil, invalid("the volume's id or its capabilities are missing")
	}
	p, _, err := locate(ctx, r.GetVolumeId(), r.GetVolumeContext())
	if err == nil && p.mustExist && p.bucket == "" {
		err = cv.Run(ctx, "fs", "stat", ":"+p.path)
	}
	if err != nil {
		return nil, failure(err)
	}
	if err := checkCapabilities(r.GetVolumeCapabilities()...); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: status.Convert(err).Message()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: r.GetVolumeContext(), VolumeCapabilities: r.GetVolumeCapabilities(), Parameters: r.GetParameters()}}, nil
}

// locate finds the directory of any volume. It is dynamic if CreateVolume has made it for this volume alone.
func locate(ctx context.Context, id string, attributes map[string]string) (p parameters, dynamic bool, err error) {
	p.mustExist = true
	if err := p.parse(ctx, attributes, staticNames); err != nil {
		return p, false, err
	}
	h, ours := parseHandle(id)
	p.readOnly = (p.bucket != "" && p.bucketMode == "read-only") || (ours && h.kind == kindBucket)
	switch {
	case p.path != "":
		p.shared = true
	case p.bucket != "":
		if p.path = OwnAttachment(id, attributes); p.path == "" {
			return p, false, invalid("the volumeHandle %q cannot be the name of a directory", id)
		}
	case ours:
		p.path, p.mustExist = h.path(), true
		return p, h.kind != kindBucket, nil
	default:
		return p, false, status.Errorf(codes.NotFound, "the volume %q needs the attribute curvine-path or bucket", id)
	}
	return p, false, nil
}
