// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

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

func TestVolumesShowOneModelOrAllOfAHub(t *testing.T) {
	commit := strings.Repeat("1", 40)
	hub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.URL.Path, "/resolve/"):
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader("bytes"))
		case strings.Contains(r.URL.Path, "/tree/"):
			_, _ = fmt.Fprintf(w, `[{"type": "file", "path": "weights", "size": 5, "oid": %q}]`, commit)
		default:
			_, _ = fmt.Fprintf(w, `{"sha": %q}`, commit)
		}
	}))
	defer hub.Close()
	for _, form := range []struct{ name, uri, directory string }{
		{"model", "hf://org/model@main", ""},
		{"hub", "hf://", "/models--org--model/snapshots/" + commit},
	} {
		attributes := texts{"bucket": form.uri, "bucket.endpoint": hub.URL}
		_, dynamic := mounted(t, form.name, attributes)
		targets := []string{dynamic}
		for range 2 {
			static, err := publish(t, "static-"+form.name, attributes, capability(""))
			must(t, err)
			targets = append(targets, static)
		}
		for _, target := range targets {
			if got, err := os.ReadFile(target + form.directory + "/weights"); string(got) != "bytes" {
				t.Errorf("%s: expected the weights, got %q, %v", form.uri, got, err)
			}
		}
	}
}
