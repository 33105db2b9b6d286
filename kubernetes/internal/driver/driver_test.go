// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/moby/sys/mountinfo"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"curvine/kubernetes/internal/cv"
)

type texts = map[string]string

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refused(t *testing.T, err error, code codes.Code, words string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), words) {
		t.Errorf("expected %v with %q, got %v", code, words, err)
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func countMounts(t *testing.T) (n int) {
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("fuse.curvine"))
	must(t, err)
	for _, root := range mounts {
		for _, m := range mounts {
			if root.Mountpoint == tested.Root && m.Minor == root.Minor {
				n++
			}
		}
	}
	return n
}

func capability(group string, options ...string) *csi.VolumeCapability {
	return &csi.VolumeCapability{AccessType: &csi.VolumeCapability_Mount{
		Mount: &csi.VolumeCapability_MountVolume{VolumeMountGroup: group, MountFlags: options}}}
}

func create(t *testing.T, name string, parameters texts) (string, error) {
	made, err := tested.CreateVolume(t.Context(), &csi.CreateVolumeRequest{Name: name, Parameters: parameters,
		CapacityRange: &csi.CapacityRange{RequiredBytes: 8 << 20}, VolumeCapabilities: []*csi.VolumeCapability{capability("")}})
	return made.GetVolume().GetVolumeId(), err
}

func remove(t *testing.T, id string) error {
	_, err := tested.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: id})
	return err
}

func publish(t *testing.T, id string, attributes texts, c *csi.VolumeCapability) (string, error) {
	target := filepath.Join(t.TempDir(), "mount")
	t.Cleanup(func() {
		_, err := tested.NodeUnpublishVolume(t.Context(), &csi.NodeUnpublishVolumeRequest{VolumeId: id, TargetPath: target})
		must(t, err)
	})
	_, err := tested.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{
		VolumeId: id, TargetPath: target, VolumeContext: attributes, VolumeCapability: c})
	if err != nil && exists(target) {
		t.Errorf("a failed call has left %s", target)
	}
	return target, err
}

// mounted makes a volume and publishes it.
func mounted(t *testing.T, name string, parameters texts) (id, target string) {
	t.Helper()
	id, err := create(t, name, parameters)
	must(t, err)
	target, err = publish(t, id, nil, capability(""))
	must(t, err)
	return id, target
}

func TestBadParametersAreRefusedWithTheirCause(t *testing.T) {
	store := "file://" + t.TempDir()
	for words, parameters := range map[string]texts{
		`unknown parameter "mnt-path"`: {"mnt-path": "/x"},
		"absolute path":                {"fs-path": "/volumes/../x"},
		"octal":                        {"directory-mode": "9"},
		`needs the parameter "bucket"`: {"delete-objects": "true"},
		"serves the cluster at":        {"master-addrs": "other:8995"},
		"a URI":                        {"bucket": "--check=://"},
		"no parameter 'colour'":        {"bucket": store, "bucket.colour": "red"},
		"several lines":                {"bucket": store, "bucket.uid": "1\ngid=2"},
		"into a Secret":                {"bucket": store, "bucket.secret_key": "x"},
		"need the bucket-mode":         {"bucket": store, "delete-objects": "true"},
	} {
		_, err := create(t, "bad", parameters)
		refused(t, err, codes.InvalidArgument, words)
	}
	_, err := create(t, "bad", texts{"fs-path": "/missing", "path-type": "Directory"})
	refused(t, err, codes.NotFound, ":/missing")
	_, err = publish(t, "bad", texts{"curvine-path": "/"}, capability("", "suid"))
	refused(t, err, codes.InvalidArgument, "unknown mount option")
}

func TestNoNameLeadsOutOfItsDirectory(t *testing.T) {
	id, target := mounted(t, "victim", nil)
	for _, name := range []string{"..", ".", "../x", "a/b"} {
		_, err := create(t, name, nil)
		refused(t, err, codes.InvalidArgument, "cannot be the name")
		_, err = publish(t, name, texts{"bucket": "file:///none"}, capability(""))
		refused(t, err, codes.InvalidArgument, "cannot be the name")
	}
	for _, bad := range []string{"dir@/volumes@", "dir@/volumes@.", "dir@/volumes/victim@..", "dir@/x/../volumes@victim", "other@/volumes@victim"} {
		must(t, remove(t, bad))
		_, err := publish(t, bad, nil, capability(""))
		refused(t, err, codes.NotFound, "needs the attribute")
	}
	outside := t.TempDir()
	must(t, os.Symlink(outside, target+"/link"))
	for _, dir := range []string{"/volumes/victim/link", "/volumes/victim/link/new"} {
		_, err := publish(t, "static", texts{"curvine-path": dir, "path-type": "DirectoryOrCreate"}, capability(""))
		refused(t, err, codes.FailedPrecondition, "symlinks are not followed")
	}
	must(t, remove(t, id))
	must(t, os.Remove(outside)) // it is empty, and still there
}

func TestAVolumeHasItsQuotaAndGrows(t *testing.T) {
	id, target := mounted(t, "small", texts{"max-files": "100"})
	if err := os.WriteFile(target+"/f", make([]byte, 20<<20), 0o644); !errors.Is(err, syscall.EDQUOT) {
		t.Fatalf("expected EDQUOT, got %v", err)
	}
	for _, size := range []int64{64 << 20, 16 << 20} {
		_, err := tested.ControllerExpandVolume(t.Context(), &csi.ControllerExpandVolumeRequest{VolumeId: id, CapacityRange: &csi.CapacityRange{RequiredBytes: size}})
		must(t, err)
	}
	eventually(t, "the file fits", func() bool { return os.WriteFile(target+"/f", make([]byte, 20<<20), 0o644) == nil })
	eventually(t, "the usage is right", func() bool {
		stats, err := tested.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: id, VolumePath: target})
		must(t, err)
		bytes, files := stats.GetUsage()[0], stats.GetUsage()[1]
		return bytes.GetTotal() == 64<<20 && bytes.GetUsed() == 20<<20 && files.GetTotal() == 100 && files.GetUsed() == 1
	})
}

func TestATargetKeepsItsVolumeAndItsOptions(t *testing.T) {
	id, _ := mounted(t, "options", nil)
	target, err := publish(t, id, nil, capability("", "ro,noexec"))
	must(t, err)
	if err := os.WriteFile(target+"/f", nil, 0o644); !errors.Is(err, syscall.EROFS) {
		t.Errorf("expected EROFS, got %v", err)
	}
	request := &csi.NodePublishVolumeRequest{VolumeId: id, TargetPath: target, VolumeCapability: capability("")}
	_, err = tested.NodePublishVolume(t.Context(), request)
	refused(t, err, codes.AlreadyExists, "other options")
	request.Readonly = true
	_, err = tested.NodePublishVolume(t.Context(), request)
	must(t, err)
	if n := countMounts(t); n != 3 {
		t.Errorf("expected the node's mount and two binds, got %d", n)
	}
}

func TestObjectsAreDeletedOnlyIfTheClassSaysSo(t *testing.T) {
	store, byHand := t.TempDir(), t.TempDir()
	must(t, cv.Run(t.Context(), "mount", "--mode", "fs", "file://"+byHand, ":/by-hand"))
	for _, c := range []struct {
		name, store string
		parameters  texts
		stays       bool
	}{
		{"kept", store, texts{"bucket": "file://" + store, "bucket-mode": "fs"}, true},
		{"through", store, texts{"bucket": "file://" + store, "bucket-mode": "rw"}, true},
		{"unaware", byHand, texts{"fs-path": "/by-hand"}, true},
		{"purged", store, texts{"bucket": "file://" + store, "bucket-mode": "fs", "delete-objects": "true"}, false},
	} {
		id, target := mounted(t, c.name, c.parameters)
		object := filepath.Join(c.store, c.name, "f")
		must(t, os.WriteFile(target+"/f", []byte("x"), 0o644))
		eventually(t, "the store has "+object, func() bool { return exists(object) })
		must(t, remove(t, id))
		must(t, cv.Run(t.Context(), "sync", "flush"))
		if exists(object) != c.stays {
			t.Errorf("%s: expected that the object stays: %v", c.name, c.stays)
		}
	}
	id, _ := mounted(t, "host", nil)
	must(t, cv.Run(t.Context(), "mount", "--mode", "fs", "file://"+store, ":/volumes/host/inner"))
	refused(t, remove(t, id), codes.FailedPrecondition, "cv umount :/volumes/host/inner")

	id, target := mounted(t, "whole", texts{"bucket": "file://" + byHand})
	must(t, remove(t, id))
	if !exists(target + "/unaware/f") {
		t.Error("a claim of a read-only class lacks the bucket's objects")
	}
}

func TestASecretGivesKeysAndOverrulesNothing(t *testing.T) {
	with := func(attributes, secret texts) (texts, error) {
		attributes["bucket"] = "s3://lake"
		p, _, err := locate(t.Context(), "lake", attributes)
		must(t, err)
		return p.bucketParams, p.addSecret(secret)
	}
	params, err := with(texts{"bucket.endpoint": "ours"}, texts{"AWS_ENDPOINT_URL": "theirs", "AWS_SECRET_ACCESS_KEY": "key\n"})
	must(t, err)
	if params["endpoint"] != "ours" || params["secret_key"] != "key" {
		t.Errorf("expected the volume's endpoint and the Secret's key, got %v", params)
	}
	_, err = with(texts{"curvine-path": "/lake"}, texts{"endpoint": "theirs"})
	refused(t, err, codes.InvalidArgument, "only as bucket.endpoint")
	for _, name := range []string{"credentials", "insecure", "uid"} {
		_, err = with(texts{}, texts{name: "1"})
		refused(t, err, codes.InvalidArgument, name)
	}
}

func TestBucketsOfOneNameAtTwoServicesStayApart(t *testing.T) {
	parentAt := func(endpoint string) string {
		p := parameters{bucket: "s3://results", bucketMode: "fs", bucketParams: texts{"endpoint": endpoint}}
		h, err := p.newHandle("claim")
		must(t, err)
		return h.parent
	}
	if one := parentAt("one"); one == parentAt("two") || one == parentAt("") {
		t.Errorf("two services share :%s", one)
	}
}

func TestAReadOnlyBucketStaysSoWhereAnotherVolumeWrites(t *testing.T) {
	store := "file://" + t.TempDir()
	_, target := mounted(t, "writer", texts{"bucket": store, "bucket-mode": "rw", "fs-path": "/both"})
	must(t, os.WriteFile(target+"/f", []byte("x"), 0o644))
	_, dynamic := mounted(t, "reader", texts{"bucket": store, "fs-path": "/both"})
	static, err := publish(t, "static", texts{"bucket": store, "curvine-path": "/both"}, capability(""))
	must(t, err)
	for _, target := range []string{dynamic, static} {
		if err := os.Remove(target + "/writer/f"); !errors.Is(err, syscall.EROFS) {
			t.Errorf("expected EROFS, got %v", err)
		}
	}
}

func TestAFrozenVolumeShowsNoLaterObject(t *testing.T) {
	dir := t.TempDir()
	store := "file://" + dir
	must(t, os.WriteFile(dir+"/early", []byte("x"), 0o644))
	_, dynamic := mounted(t, "frozen", texts{"bucket": store, "freeze": "true", "bucket.max_staleness": "0"})
	static, err := publish(t, "frozen-static", texts{"bucket": store, "freeze": "true"}, capability(""))
	must(t, err)
	must(t, os.WriteFile(dir+"/late", []byte("x"), 0o644))
	_, live := mounted(t, "live", texts{"bucket": store})
	if !exists(dynamic+"/early") || exists(dynamic+"/late") || exists(static+"/late") || !exists(live+"/late") {
		t.Error("only the live volume should have the later object")
	}
	if _, err = create(t, "other", texts{"bucket": store, "freeze": strings.Repeat("0", 64)}); err == nil {
		t.Error("a volume was made with another digest")
	}
	_, err = create(t, "writable", texts{"bucket": store, "freeze": "true", "bucket-mode": "rw"})
	refused(t, err, codes.InvalidArgument, "bucket-mode read-only")
}

func TestFsGroupChangesAllOfADynamicVolumeAndTheTopOfAStaticOne(t *testing.T) {
	id, target := mounted(t, "group", texts{"directory-mode": "0700"})
	must(t, os.MkdirAll(target+"/static/d", 0o700))
	outside := filepath.Join(t.TempDir(), "f")
	must(t, os.WriteFile(outside, nil, 0o600))
	must(t, os.Symlink(outside, target+"/link"))
	isOpen := func(name string) bool {
		info, err := os.Stat(name)
		must(t, err)
		return info.Mode()&0o060 == 0o060
	}
	_, err := publish(t, "static", texts{"curvine-path": "/volumes/group/static"}, capability("0"))
	must(t, err)
	if !isOpen(target+"/static") || isOpen(target+"/static/d") {
		t.Error("expected a change of the static volume's top alone")
	}
	_, err = publish(t, id, nil, capability("0"))
	must(t, err)
	if !isOpen(target) || !isOpen(target+"/static/d") || isOpen(outside) {
		t.Error("expected a change of the whole volume, and of nothing else")
	}
}

func TestVolumesAreBoundAgainAfterTheMountHasDied(t *testing.T) {
	id, target := mounted(t, "healed", nil)
	must(t, os.WriteFile(target+"/f", nil, 0o644))
	must(t, os.WriteFile(filepath.Dir(target)+"/vol_data.json", []byte(`{"driverName": "curvine"}`), 0o644))
	must(t, cv.Run(t.Context(), "umount", "--force", tested.Root))
	eventually(t, "the volume is dead", func() bool { return !exists(target + "/f") })
	_, err := publish(t, id, nil, capability(""))
	refused(t, err, codes.Unavailable, "does not serve")
	must(t, mountRoot())
	go tested.Heal(t.Context(), 20*time.Millisecond)
	eventually(t, "the volume is back", func() bool { return exists(target + "/f") })
	eventually(t, "the driver is done", func() bool { _, busy := tested.busy.Load(target); return !busy })
}

func TestAPodStartsWhileItsBucketIsDown(t *testing.T) {
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"))
	}))
	attributes := texts{"bucket": "s3://lake", "bucket.endpoint": bucket.URL, "bucket.region": "r", "bucket.credentials": "none"}
	_, err := publish(t, "outage", attributes, capability(""))
	must(t, err)
	bucket.Close()
	_, err = publish(t, "outage", attributes, capability(""))
	must(t, err)
	must(t, cv.Detach(t.Context(), "/buckets/outage"))
}
