// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"testing"

	"google.golang.org/grpc/codes"
)

func TestTheTokenOfAHubComesOnlyFromASecret(t *testing.T) {
	for _, uri := range []string{"hf://", "hf://org/model@main"} {
		p, _, err := locate(t.Context(), "model", texts{"bucket": uri})
		must(t, err)
		must(t, p.addSecret(texts{"HF_TOKEN": "hf_secret\n"}))
		if p.bucketParams["token"] != "hf_secret" {
			t.Errorf("expected the Secret's token, got %v", p.bucketParams)
		}
		_, _, err = locate(t.Context(), "model", texts{"bucket": uri, "bucket.token": "hf_secret"})
		refused(t, err, codes.InvalidArgument, "into a Secret")
	}
}
