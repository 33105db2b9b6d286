// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"curvine/kubernetes/internal/api/apitest"
	"curvine/kubernetes/internal/cv"
)

// publishForPod uses the kubelet's paths. The PersistentVolume is called pv.
func publishForPod(t *testing.T, id, uid, group string) (target string, err error) {
	target = filepath.Join(t.TempDir(), uid, "volumes/kubernetes.io~csi/pv/mount")
	must(t, os.MkdirAll(filepath.Dir(target), 0o755))
	must(t, os.WriteFile(filepath.Dir(target)+"/vol_data.json", []byte(`{"driverName": "curvine"}`), 0o644))
	t.Cleanup(func() { must(t, Unmount(target)) })
	_, err = tested.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{VolumeId: id, TargetPath: target, VolumeCapability: capability(group)})
	return target, err
}

func TestAPodThatOnlyReadsChangesNoGroup(t *testing.T) {
	server := apitest.New(t)
	tested.API = server.Client
	defer func() { tested.API = nil }()
	id, top := mounted(t, "readers", texts{"directory-mode": "0700"})
	_, err := publishForPod(t, id, "reader", "0")
	refused(t, err, codes.Unavailable, "whether the pod writes")

	const pod = `{"metadata": {"uid": %q}, "spec": {
		"volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "ours"}}, {"name": "b", "persistentVolumeClaim": {"claimName": "other"}}],
		"containers": [{"volumeMounts": [{"name": "a", "readOnly": true}, {"name": "b"}]}],
		"initContainers": [{"volumeMounts": [{"name": "a", "readOnly": %v}]}]}}`
	server.Put("/api/v1/persistentvolumes/pv", `{"spec": {"claimRef": {"name": "ours"}}}`)
	server.Put("/api/v1/pods?fieldSelector=spec.nodeName%3Dnode1", `{"items": [`+fmt.Sprintf(pod+","+pod, "reader", true, "writer", false)+"]}")
	for _, uid := range []string{"reader", "writer"} {
		_, err := publishForPod(t, id, uid, "0")
		must(t, err)
		info, err := os.Stat(top)
		must(t, err)
		if hasGroup(info, 0) != (uid == "writer") {
			t.Errorf("after the %s the volume has the mode %v", uid, info.Mode())
		}
	}
}

func TestADeadSubPathIsLeftToTheKubeletAgain(t *testing.T) {
	id, _ := mounted(t, "subpath", nil)
	target, err := publishForPod(t, id, "uid", "")
	must(t, err)
	must(t, os.Mkdir(target+"/d", 0o755))
	bindOf := func(volume string) string {
		point := filepath.Join(target, "../../../../volume-subpaths", volume, "main/0")
		must(t, os.MkdirAll(point, 0o750))
		must(t, unix.Mount(target+"/d", point, "", unix.MS_BIND, ""))
		t.Cleanup(func() { must(t, Unmount(point)) })
		return point
	}
	ours, theirs := bindOf("pv"), bindOf("of-another-driver")
	works := func(point string) bool { return unix.Statfs(point, &unix.Statfs_t{}) == nil }
	must(t, cv.Run(t.Context(), "umount", "--force", tested.Root))
	eventually(t, "the subPath is dead", func() bool { return !works(ours) })
	must(t, mountRoot())
	go tested.Heal(t.Context(), 20*time.Millisecond)
	eventually(t, "the kubelet can bind it again", func() bool { return works(ours) && exists(target+"/d") })
	eventually(t, "the driver is done", func() bool { _, busy := tested.busy.Load(target); return !busy })
	if works(theirs) {
		t.Error("the driver has unmounted what is not its own")
	}
}

func TestOnlyAVolumeWithoutASecretMayGetTheDaemonsIdentity(t *testing.T) {
	const target = "/pods/uid/volumes/kubernetes.io~csi/pv/mount"
	server := apitest.New(t)
	d := Driver{API: server.Client}
	if !d.mayHaveSecret(t.Context(), target) {
		t.Error("a volume that cannot be read counts as one without a Secret")
	}
	for csi, expected := range map[string]bool{`{}`: false, `{"nodePublishSecretRef": {"name": "emptied"}}`: true} {
		server.Put("/api/v1/persistentvolumes/pv", `{"spec": {"csi": `+csi+"}}")
		if d.mayHaveSecret(t.Context(), target) != expected {
			t.Errorf("%s: expected %v", csi, expected)
		}
	}
}
