// SPDX-License-Identifier: Apache-2.0

package hook

import (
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
		"a tier is added":         {Workers{true, both, nil}, []volume{old}, ""},
		"then the old one leaves": {Workers{true, leaving, nil}, []volume{old, added}, ""},
		"then it is dropped":      {Workers{true, both[1:], nil}, []volume{added}, ""},
		"two steps at once":       {Workers{true, leaving, nil}, []volume{old}, "none of its disks"},
		"only memory stays":       {Workers{true, leaving, nil}, []volume{old, memory}, "none of its disks"},
		"dropped too early":       {Workers{true, both[1:], nil}, []volume{old, added}, "/old of a is not empty"},
		"the worker is down":      {Workers{true, both[1:], nil}, []volume{{}}, "does not list"},
		"no workers":              {Workers{false, both, nil}, []volume{old}, "no worker"},
		"another pool":            {Workers{true, both, map[string]string{"pool": "y"}}, []volume{old}, "no worker"},
		"its pool":                {Workers{true, both, map[string]string{"pool": "x"}}, []volume{old}, ""},
	} {
		k := worker{Host: "a", Written: &some, volumes: c.volumes, labels: map[string]string{"pool": "x"}}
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
