// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestValuesLeaveNoWrittenDataBehind(t *testing.T) {
	none, some := uint64(0), uint64(1)
	old := volume{Tier: "SSD", State: "serving", Path: "/tiers/old", Written: &some}
	added := volume{Tier: "SSD", State: "serving", Path: "/tiers/new", Written: &none}
	memory := volume{Tier: "MEM", State: "serving", Path: "/tiers/new", Written: &none}
	both := []Tier{{Path: "/old/"}, {Path: "/new"}}
	leaving := []Tier{{Path: "/old", Leaving: true}, {Path: "/new"}}
	for name, c := range map[string]struct {
		values  Workers
		volumes []volume
		refusal string
	}{
		"a tier is added":         {Workers{true, both, Placement{}}, []volume{old}, ""},
		"then the old one leaves": {Workers{true, leaving, Placement{}}, []volume{old, added}, ""},
		"then it is dropped":      {Workers{true, both[1:], Placement{}}, []volume{added}, ""},
		"two steps at once":       {Workers{true, leaving, Placement{}}, []volume{old}, "none of its disks"},
		"only memory stays":       {Workers{true, leaving, Placement{}}, []volume{old, memory}, "none of its disks"},
		"dropped too early":       {Workers{true, both[1:], Placement{}}, []volume{old, added}, "/old of a is not empty"},
		"the worker is down":      {Workers{true, both[1:], Placement{}}, []volume{{}}, "does not list"},
		"no workers":              {Workers{false, both, Placement{}}, []volume{old}, "no worker"},
		"another pool":            {Workers{true, both, Placement{NodeSelector: map[string]string{"pool": "y"}}}, []volume{old}, "no worker"},
		"its pool":                {Workers{true, both, Placement{NodeSelector: map[string]string{"pool": "x"}}}, []volume{old}, ""},
	} {
		k := worker{Host: "a", Written: &some, volumes: c.volumes, node: parsed[node](t, `{"metadata": {"labels": {"pool": "x"}}}`)}
		err := c.values.check(k, []string{old.Path})
		if (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %v, expected %q", name, err, c.refusal)
		}
		k.Written = &none
		if err := c.values.check(k, []string{old.Path}); err != nil {
			t.Errorf("%s, with cached data only: %v", name, err)
		}
	}
}

func parsed[T any](t *testing.T, text string) *T {
	var value T
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return &value
}

func TestAffinitiesAndTolerationsDecideWhereWorkersRun(t *testing.T) {
	n := parsed[node](t, `{"metadata": {"name": "a", "labels": {"pool": "x", "disks": "4"}}, "spec": {"taints": [
		{"key": "gpu", "value": "yes", "effect": "NoSchedule"}, {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"},
		{"key": "spot", "effect": "PreferNoSchedule"}]}}`)
	terms := func(list string) string {
		return `{"tolerations": [{"operator": "Exists"}], "affinity": {"nodeAffinity": {
			"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [` + list + `]}}}}`
	}
	for values, admitted := range map[string]bool{
		`{}`: false,
		`{"tolerations": [{"key": "gpu", "value": "yes"}]}`:                              true,
		`{"tolerations": [{"key": "gpu", "value": "no"}]}`:                               false,
		`{"tolerations": [{"key": "gpu", "operator": "Exists", "effect": "NoExecute"}]}`: false,
		terms(`{}`): false,
		terms(`{"matchExpressions": [{"key": "pool", "operator": "NotIn", "values": ["x"]}]}`):                               false,
		terms(`{}, {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["x"]}]}`):                              true,
		terms(`{"matchExpressions": [{"key": "pool", "operator": "Exists"}, {"key": "disks", "operator": "DoesNotExist"}]}`): false,
		terms(`{"matchExpressions": [{"key": "disks", "operator": "Gt", "values": ["3"]}]}`):                                 true,
		terms(`{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["b"]}]}`):                              false,
	} {
		if parsed[Placement](t, values).admits(n) != admitted {
			t.Errorf("expected %v for %s", admitted, values)
		}
	}
	if !parsed[Placement](t, `{}`).equal(parsed[Placement](t, `{"nodeSelector": {}, "tolerations": [], "affinity": {}}`)) {
		t.Error("empty values count as a change")
	}
}
