// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// Volumes is the path of the PersistentVolumes.
const Volumes = "/api/v1/persistentvolumes"

// Finalizer keeps a PersistentVolume until the cluster has let go of its directory or bucket.
const Finalizer = "curvine/volume"

// Storage is a list of resources.
type Storage struct{ Storage string }

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Metadata Meta
	Spec     struct {
		AccessModes                              []string
		StorageClassName, VolumeName, VolumeMode string
		VolumeAttributesClassName                string
		Resources                                struct{ Requests Storage }
		Selector, DataSource, DataSourceRef      Object
	}
	Status struct {
		Phase    string
		Capacity Storage
	}
}

// Volume is a PersistentVolume.
type Volume struct {
	Metadata Meta
	Spec     struct {
		PersistentVolumeReclaimPolicy string
		Capacity                      Storage
		ClaimRef                      struct{ Namespace, Name string }
		CSI                           struct {
			Driver, VolumeHandle string
			VolumeAttributes     map[string]string
		}
	}
	Status struct{ Phase string }
}

// Class is a StorageClass.
type Class struct {
	Provisioner, ReclaimPolicy string
	Parameters                 map[string]string
	MountOptions               []string
}

// Held reports whether the volume has our finalizer.
func (v *Volume) Held() bool { return slices.Contains(v.Metadata.Finalizers, Finalizer) }

// Hold adds or removes our finalizer. It fails if the volume has changed since it was read.
func (c *Client) Hold(ctx context.Context, v *Volume, hold bool) error {
	if v.Held() == hold {
		return nil
	}
	list := slices.DeleteFunc(slices.Clone(v.Metadata.Finalizers), func(f string) bool { return f == Finalizer })
	if hold {
		list = append(list, Finalizer)
	}
	return c.Patch(ctx, Volumes+"/"+v.Metadata.Name,
		Object{"metadata": Object{"resourceVersion": v.Metadata.ResourceVersion, "finalizers": list}})
}

var quantity = regexp.MustCompile(`^(\+?[0-9.]{1,40}(?:[eE][-+]?[0-9]{1,2})?)([numkMGTPE]?|[KMGTPE]i)$`)

// Bytes reads a quantity such as 10Gi or 1500m, and rounds it up.
func Bytes(text string) (int64, error) {
	parts := quantity.FindStringSubmatch(text)
	if parts == nil {
		return 0, fmt.Errorf("%q is not a size", text)
	}
	n, ok := new(big.Rat).SetString(parts[1])
	if !ok {
		return 0, fmt.Errorf("%q is not a size", text)
	}
	step, power := big.NewRat(1000, 1), 0
	if unit := parts[2]; len(unit) == 2 {
		step, power = big.NewRat(1024, 1), strings.Index(" KMGTPE", unit[:1])
	} else if unit != "" {
		power = strings.Index("num kMGTPE", unit) - 3
	}
	for ; power > 0; power-- {
		n.Mul(n, step)
	}
	for ; power < 0; power++ {
		n.Quo(n, step)
	}
	whole := new(big.Int).Quo(n.Num(), n.Denom())
	if !n.IsInt() {
		whole.Add(whole, big.NewInt(1))
	}
	if !whole.IsInt64() {
		return 0, fmt.Errorf("%s is too large", text)
	}
	return whole.Int64(), nil
}
