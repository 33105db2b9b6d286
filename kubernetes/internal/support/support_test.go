// SPDX-License-Identifier: Apache-2.0

package support

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"curvine/kubernetes/internal/api/apitest"
)

func TestSickPodsComeFirstAndEachLogKeepsItsEnd(t *testing.T) {
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "curvine_up 1") }))
	defer daemon.Close()
	const pod = `{"metadata": {"name": %q}, "status": {"podIP": "127.0.0.1", "containerStatuses": [{"name": "worker", "ready": %v, "restartCount": %d}]},
		"spec": {"nodeName": "n", "containers": [{"name": "worker", "livenessProbe": {"httpGet": {"scheme": "HTTP"}},
			"ports": [{"name": "worker-http", "containerPort": %s}]}]}}`
	_, port, _ := strings.CutLast(daemon.URL, ":")
	server := apitest.New(t)
	server.Put("/api/v1/namespaces/ns/pods?labelSelector=s%2Capp.kubernetes.io%2Fcomponent%3Dworker",
		`{"items": [`+strings.Repeat(fmt.Sprintf(pod, "well", true, 0, port)+",", podsMax)+fmt.Sprintf(pod, "sick", false, 1, port)+"]}")
	server.Put("/api/v1/namespaces/ns/pods/well/log", strings.Repeat("a line of a long log\n", 20000)+"the last line\n")
	server.Put("/api/v1/namespaces/ns/pods/sick/log?timestamps=true&tailLines=3000&container=worker&previous=true", "it crashed\n")
	r := Release{Selector: "s", API: server.Client}
	var logs, metrics strings.Builder
	if err := r.Logs(t.Context(), "worker", &logs); err != nil {
		t.Fatal(err)
	}
	for words, n := range map[string]int{"20 of 21 pods": 1, "== sick on n: worker, before its last restart\nit crashed": 1, "cannot be read": 1,
		"== well on n: worker\na line": podsMax - 1, "the last line": podsMax - 1} {
		if got := strings.Count(logs.String(), words); got != n {
			t.Errorf("expected %q %d times, got %d", words, n, got)
		}
	}
	if logs.Len() > 4<<20 {
		t.Errorf("the logs have %d bytes", logs.Len())
	}
	if err := r.Metrics(t.Context(), "worker", &metrics); err != nil || strings.Count(metrics.String(), "curvine_up 1") != podsMax {
		t.Errorf("got %v and %q", err, metrics.String())
	}
}

func TestZonesAreNamedOnlyIfWorkersSpanThemUnasked(t *testing.T) {
	const node = `{"metadata": {"name": %q, "labels": {"topology.kubernetes.io/zone": %q}}}`
	server := apitest.New(t)
	server.Put("/api/v1/nodes", fmt.Sprintf(`{"items": [`+node+","+node+","+node+"]}", "n1", "b", "n2", "b", "n3", "a"))
	for _, c := range []struct{ second, rackLabel, expected string }{{"n2", "", ""}, {"n3", "", "a, b\n"}, {"n3", zoneLabel, ""}} {
		r := Release{Selector: "s", RackLabel: c.rackLabel, API: server.Client}
		server.Put(r.podsPath("worker"), fmt.Sprintf(`{"items": [{"spec": {"nodeName": "n1"}}, {"spec": {"nodeName": %q}}]}`, c.second))
		var out strings.Builder
		if err := r.Zones(t.Context(), "worker", &out); err != nil || out.String() != c.expected {
			t.Errorf("%v: got %q, %v", c, out.String(), err)
		}
	}
}
