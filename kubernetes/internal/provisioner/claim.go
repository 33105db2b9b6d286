// SPDX-License-Identifier: Apache-2.0

package provisioner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"curvine/kubernetes/internal/api"
)

const (
	claimKind       = "PersistentVolumeClaim"
	askedFor        = "volume.kubernetes.io/storage-provisioner"
	provisionedBy   = "pv.kubernetes.io/provisioned-by"
	secretName      = "csi.storage.k8s.io/provisioner-secret-name"
	secretNamespace = "csi.storage.k8s.io/provisioner-secret-namespace"
)

func claimPath(c *api.Claim) string {
	return api.Core(c.Metadata.Namespace, "persistentvolumeclaims/"+c.Metadata.Name)
}

// Kubernetes names the provisioner on a claim once that may begin.
func (p *Provisioner) isOurs(c *api.Claim) bool {
	return c.Metadata.Annotations[askedFor] == p.driver.Name && c.Metadata.DeletionTimestamp == ""
}

func (p *Provisioner) needsVolume(c *api.Claim) bool { return p.isOurs(c) && c.Spec.VolumeName == "" }

// A claim that was bound to an existing volume names no provisioner. Then expand() goes by the volume's driver.
func (p *Provisioner) needsRoom(c *api.Claim) bool {
	wanted, err := api.Bytes(c.Spec.Resources.Requests.Storage)
	has, _ := api.Bytes(c.Status.Capacity.Storage)
	mayBeOurs := p.isOurs(c) || (c.Metadata.Annotations[askedFor] == "" && c.Metadata.DeletionTimestamp == "")
	return mayBeOurs && c.Status.Phase == "Bound" && (err != nil || wanted > has)
}

func (p *Provisioner) settleClaim(ctx context.Context, path string) error {
	var c api.Claim
	switch err := p.api.Get(ctx, path, &c); {
	case api.NotFound(err):
		return nil
	case err != nil:
		return err
	case p.needsVolume(&c):
		return p.warn(ctx, claimKind, &c.Metadata, "ProvisioningFailed", p.provision(ctx, &c))
	case p.needsRoom(&c):
		return p.warn(ctx, claimKind, &c.Metadata, "VolumeResizeFailed", p.expand(ctx, &c))
	}
	return nil
}

// secretOf reads the keys of a class's bucket.
func (p *Provisioner) secretOf(ctx context.Context, class *api.Class) (map[string]string, error) {
	for name := range class.Parameters {
		if strings.HasPrefix(name, "csi.storage.k8s.io/") && name != secretName && name != secretNamespace {
			return nil, fmt.Errorf("unknown parameter %q; a bucket's keys are named by %s", name, secretName)
		}
	}
	name, namespace := class.Parameters[secretName], cmp.Or(class.Parameters[secretNamespace], p.api.Namespace)
	if name == "" {
		return nil, nil
	}
	if namespace != p.api.Namespace || strings.ContainsAny(name, "/?#%$") {
		return nil, fmt.Errorf("cannot read the Secret %s/%s: a class names one Secret, in the namespace %s", namespace, name, p.api.Namespace)
	}
	var secret struct{ Data map[string][]byte }
	if err := p.api.Get(ctx, api.Core(namespace, "secrets/"+name), &secret); err != nil {
		return nil, fmt.Errorf("read the class's Secret in the namespace %s: %w", namespace, err)
	}
	values := map[string]string{}
	for key, value := range secret.Data {
		values[key] = string(value)
	}
	return values, nil
}

// The kubelet tells the driver only the first access mode of a volume.
func writableFirst(modes []string) []string {
	if len(modes) > 1 && modes[0] == "ReadOnlyMany" {
		return slices.Concat(modes[1:], modes[:1])
	}
	return modes
}

func (p *Provisioner) provision(ctx context.Context, c *api.Claim) error {
	name := "pvc-" + c.Metadata.UID
	if err := p.api.Get(ctx, api.Volumes+"/"+name, nil); !api.NotFound(err) {
		return err // it is about to be bound
	}
	if c.Spec.Selector != nil || c.Spec.DataSource != nil || c.Spec.DataSourceRef != nil || c.Spec.VolumeAttributesClassName != "" {
		return errors.New("a new Curvine volume takes no selector, dataSource or volumeAttributesClassName")
	}
	size, err := api.Bytes(c.Spec.Resources.Requests.Storage)
	if err != nil {
		return err
	}
	var class api.Class
	className := cmp.Or(c.Metadata.Annotations["volume.beta.kubernetes.io/storage-class"], c.Spec.StorageClassName)
	if err := p.api.Get(ctx, "/apis/storage.k8s.io/v1/storageclasses/"+url.PathEscape(className), &class); err != nil {
		return err
	}
	if class.Provisioner != p.driver.Name {
		return nil
	}
	secrets, err := p.secretOf(ctx, &class)
	if err != nil {
		return err
	}
	capability := &csi.VolumeCapability{}
	if c.Spec.VolumeMode != "Block" {
		capability.AccessType = &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: class.MountOptions}}
	}
	made, err := p.driver.CreateVolume(ctx, &csi.CreateVolumeRequest{
		Name: name, Parameters: class.Parameters, Secrets: secrets,
		CapacityRange: &csi.CapacityRange{RequiredBytes: size}, VolumeCapabilities: []*csi.VolumeCapability{capability},
	})
	if err != nil {
		return err
	}
	err = p.api.Create(ctx, api.Volumes, api.Object{
		"metadata": api.Object{"name": name, "annotations": api.Object{provisionedBy: p.driver.Name}, "finalizers": []string{api.Finalizer}},
		"spec": api.Object{
			"accessModes": writableFirst(c.Spec.AccessModes), "capacity": api.Object{"storage": c.Spec.Resources.Requests.Storage},
			"storageClassName": className, "persistentVolumeReclaimPolicy": class.ReclaimPolicy, "mountOptions": class.MountOptions,
			"claimRef": api.Object{"apiVersion": "v1", "kind": claimKind, "namespace": c.Metadata.Namespace, "name": c.Metadata.Name, "uid": c.Metadata.UID},
			"csi":      api.Object{"driver": p.driver.Name, "volumeHandle": made.GetVolume().GetVolumeId()},
		},
	})
	if err == nil {
		p.event(ctx, claimKind, &c.Metadata, "Normal", "ProvisioningSucceeded", "made the volume "+made.GetVolume().GetVolumeId())
	}
	return err
}

func (p *Provisioner) expand(ctx context.Context, c *api.Claim) error {
	wanted := c.Spec.Resources.Requests.Storage
	size, err := api.Bytes(wanted)
	if err != nil {
		return err
	}
	var v api.Volume
	path := api.Volumes + "/" + c.Spec.VolumeName
	if err := p.api.Get(ctx, path, &v); err != nil || v.Spec.CSI.Driver != p.driver.Name {
		return err
	}
	_, err = p.driver.ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{
		VolumeId: v.Spec.CSI.VolumeHandle, CapacityRange: &csi.CapacityRange{RequiredBytes: size}})
	capacity := api.Object{"capacity": api.Object{"storage": wanted}}
	if err == nil {
		err = p.api.Patch(ctx, path, api.Object{"spec": capacity})
	}
	if err == nil {
		err = p.api.Patch(ctx, claimPath(c)+"/status", api.Object{"status": capacity})
	}
	if err == nil {
		p.event(ctx, claimKind, &c.Metadata, "Normal", "VolumeResizeSuccessful", "the quota is "+wanted)
	}
	return err
}
