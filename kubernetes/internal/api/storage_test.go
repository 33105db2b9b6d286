// SPDX-License-Identifier: Apache-2.0

package api

import "testing"

func TestQuantities(t *testing.T) {
	for text, wanted := range map[string]int64{
		"0": 0, "1": 1, "64Mi": 64 << 20, "1.5Gi": 3 << 29, "7Ei": 7 << 60, "5k": 5000, "2G": 2e9, "1E": 1e18, "12e6": 12e6, "1500m": 2,
	} {
		if got, err := Bytes(text); got != wanted || err != nil {
			t.Errorf("%s: expected %d, got %d, %v", text, wanted, got, err)
		}
	}
	for _, text := range []string{"", "Gi", "-1", "1GB", "1.2.3", "8Ei", "1e99"} {
		if got, err := Bytes(text); err == nil {
			t.Errorf("%q: expected a refusal, got %d", text, got)
		}
	}
}
