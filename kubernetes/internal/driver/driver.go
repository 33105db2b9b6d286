// SPDX-License-Identifier: Apache-2.0

// Package driver is the CSI driver. It keeps no state: a volume's handle names its directory.
//
//	volume.go      handles, parameters and buckets
//	controller.go  directories and quotas, through cv
//	node.go        binds directories of the node's one mount into pods
//	bind.go        its system calls
//	group.go       fsGroup
//	reader.go      whether a pod only reads
//	heal.go        binds again after the node's mount has died
package driver

import (
	"context"
	"errors"
	"log"
	"net"
	"os"
	"path"
	"sync"
	"sync/atomic"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/cv"
)

// Driver serves the three services of CSI, and registers itself with the kubelet.
type Driver struct {
	csi.UnimplementedIdentityServer
	csi.UnimplementedControllerServer
	csi.UnimplementedNodeServer
	registration.UnimplementedRegistrationServer

	Name, Version string
	Node          string      // the name of this node
	Root          string      // where the node has mounted :/
	API           *api.Client // nil outside of a pod
	Registered    atomic.Bool // the kubelet has accepted it

	busy sync.Map // volumes and targets with a call in progress
}

// Serve answers at a unix socket until ctx ends, and removes the socket.
func (d *Driver) Serve(ctx context.Context, socket string) error {
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(logFailure))
	csi.RegisterIdentityServer(server, d)
	csi.RegisterControllerServer(server, d)
	csi.RegisterNodeServer(server, d)
	registration.RegisterRegistrationServer(server, d)
	context.AfterFunc(ctx, server.GracefulStop)
	return server.Serve(listener)
}

// Requests hold secrets, so only the answer is logged.
func logFailure(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	answer, err := next(ctx, request)
	if err != nil {
		log.Printf("%s: %s", path.Base(info.FullMethod), status.Convert(err).Message())
	}
	return answer, err
}

// begin refuses a second call for the same thing, as the specification asks.
func (d *Driver) begin(thing string) (end func(), err error) {
	if _, taken := d.busy.LoadOrStore(thing, true); taken {
		return nil, status.Errorf(codes.Aborted, "an earlier call for %s is still in progress", thing)
	}
	return func() { d.busy.Delete(thing) }, nil
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// failure gives an error its code.
func failure(err error) error {
	if _, has := status.FromError(err); has {
		return err
	}
	switch {
	case cv.Status(err) == cv.Unreachable:
		return status.Errorf(codes.Unavailable, "the Curvine cluster does not answer: %v", err)
	case cv.Status(err) == cv.Usage:
		return invalid("%v", err)
	case cv.Is(err, "ENOENT"), errors.Is(err, os.ErrNotExist):
		return status.Error(codes.NotFound, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}

// GetPluginInfo names the driver.
func (d *Driver) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: d.Name, VendorVersion: d.Version}, nil
}

// GetPluginCapabilities says that it has a controller, and expands volumes that are in use.
func (d *Driver) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		{Type: &csi.PluginCapability_Service_{
			Service: &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE}}},
		{Type: &csi.PluginCapability_VolumeExpansion_{
			VolumeExpansion: &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE}}},
	}}, nil
}

// Probe does not ask the cluster: a restart of the driver would not mend that.
func (d *Driver) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

// GetInfo names no endpoint, so the kubelet speaks CSI on the socket where it found the driver.
func (d *Driver) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: d.Name, SupportedVersions: []string{"1.0.0"}}, nil
}

// NotifyRegistrationStatus hears the kubelet's answer. After a refusal the kubelet tries again.
func (d *Driver) NotifyRegistrationStatus(_ context.Context, s *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	d.Registered.Store(s.GetPluginRegistered())
	if s.GetPluginRegistered() {
		log.Printf("the kubelet has registered the driver %s", d.Name)
	} else {
		log.Printf("the kubelet refuses the driver: %s", s.GetError())
	}
	return &registration.RegistrationStatusResponse{}, nil
}
