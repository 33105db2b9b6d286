// SPDX-License-Identifier: Apache-2.0

package pod

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/api/apitest"
	"curvine/kubernetes/internal/cv"
	"curvine/kubernetes/internal/hook"
	"curvine/kubernetes/internal/state"
)

// A release of three masters and a worker as local processes. Pod i has the address 127.77.i.DOMAIN, so it can use the chart's ports.
type release struct {
	*testing.T
	api     *apitest.Server
	dir     string
	domain  int
	daemons map[string][]*exec.Cmd
}

const (
	setPath   = "/apis/apps/v1/namespaces/ns/statefulsets/r-master"
	stateName = "r-state"
)

func (r *release) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *release) refused(err error, words string) {
	r.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		r.Fatalf("expected %q, got %v", words, err)
	}
}

func (r *release) eventually(step func() error) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Minute)
	defer cancel()
	r.must(until(ctx, "test", step))
}

func (r *release) host(i int) string { return fmt.Sprintf("127.77.%d.%d", i, r.domain) }

func (r *release) clusterSection() string {
	return fmt.Sprintf("cluster:\n  masters: [\"%s:8995\", \"%s:8995\", \"%s:8995\"]\n", r.host(0), r.host(1), r.host(2))
}

// enter makes the programs run as in pod i. Pod 3 is the worker's.
func (r *release) enter(i int) *Master {
	dir := filepath.Join(r.dir, fmt.Sprint(i))
	m := &Master{Name: fmt.Sprint("127.77.", i), Domain: fmt.Sprint(r.domain), State: stateName, Count: 3, Volume: dir + "/volume"}
	config := r.clusterSection() + fmt.Sprintf(`  run_dir: %[1]s
  key_file: %[3]s/cluster.key
journal: {dir: %[1]s/volume/journal, listen: %[2]s, http_listen: 127.0.0.1, http_port: %[4]d}
master: {dir: %[1]s/volume/master, listen: %[2]s, http_port: 0}
worker: {dirs: ["[SSD:256MiB]%[1]s/volume/worker"], listen: %[2]s, advertise: %[2]s, http_port: 0, reserve_bytes: 64MiB}
`, dir, r.host(i), r.dir, 14000+4*r.domain+i)
	r.must(os.MkdirAll(m.Volume, 0o755))
	if !exists(dir + "/curvine.yaml") { // a daemon that is starting would find a rewritten file empty
		r.must(os.WriteFile(dir+"/curvine.yaml", []byte(config), 0o644))
	}
	r.Setenv("CURVINE_CONFIG", dir+"/curvine.yaml")
	journalHTTPPort = 14000 + 4*r.domain + i
	return m
}

func (r *release) start(i int, programs ...string) {
	m := r.enter(i)
	for _, program := range programs {
		cmd := exec.Command(program, "--set", "log.level=error")
		cmd.Stderr = os.Stderr
		r.must(cmd.Start())
		r.daemons[m.Name] = append(r.daemons[m.Name], cmd)
	}
}

func (r *release) kill(pods ...int) {
	for _, i := range pods {
		name := r.enter(i).Name
		for _, cmd := range r.daemons[name] {
			_ = cmd.Process.Kill()
			if err := cmd.Wait(); cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
				r.Errorf("%s of pod %d had ended by itself: %v", cmd.Args[0], i, err)
			}
		}
		delete(r.daemons, name)
	}
}

func (r *release) stop(pods ...int) {
	r.kill(pods...)
	for _, i := range pods {
		// io_uring closes the sockets of a process some time after its end.
		r.eventually(func() error {
			if journal, err := net.Dial("tcp", r.host(i)+":8996"); err == nil {
				journal.Close()
				return fmt.Errorf("the journal of pod %d still listens", i)
			}
			return nil
		})
	}
}

func (r *release) lose(pods ...int) {
	r.stop(pods...)
	for _, i := range pods {
		r.must(os.RemoveAll(r.enter(i).Volume))
	}
}

// A leader needs an election timeout to notice that it has lost its majority.
func (r *release) awaitNoLeader() {
	r.Helper()
	r.eventually(func() error {
		var raft cv.Raft
		if cv.Ask(r.Context(), &raft, "raft", "status") == nil && raft.Leader != "" {
			return fmt.Errorf("%s still leads", raft.Leader)
		}
		return nil
	})
}

func (r *release) prepare(i int) error { return r.enter(i).prepareOnce(r.Context(), r.api.Client) }

// run does what the kubelet does with the containers of these pods.
func (r *release) run(pods ...int) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Minute)
	defer cancel()
	for _, i := range pods {
		r.must(r.enter(i).Prepare(ctx, r.api.Client))
		r.start(i, "cv-journal", "cv-master")
	}
	for _, i := range pods {
		r.must(r.enter(i).Join(ctx))
	}
}

// upgrade runs the hook. The names of its pods cannot be addresses, so the request is translated.
func (r *release) upgrade(recovery state.Recovery) error {
	values := hook.Release{Name: "r", Selector: "s", Secret: "key", OwnSecret: true, Masters: 3, Upgrade: true, Config: r.clusterSection(), Recover: recovery}
	r.Setenv("TMPDIR", r.dir)
	if err := values.BeforeRollout(r.Context(), r.api.Client); err != nil {
		return err
	}
	s, err := state.Read(r.Context(), r.api.Client, stateName)
	r.must(err)
	return state.Set(r.Context(), r.api.Client, stateName, state.State{state.Request: strings.Replace(s[state.Request], "r-master-", "127.77.", 1)})
}

func (r *release) putSecret(name, item string, content []byte) {
	r.api.Put(api.Core("ns", "secrets/"+name), fmt.Sprintf(`{"data": {%q: %q}}`, item, base64.StdEncoding.EncodeToString(content)))
}

// check expects three voters, and the file.
func (r *release) check(incarnation int, content []byte) {
	r.Helper()
	r.enter(3)
	r.eventually(func() error {
		var raft cv.Raft
		if err := cv.Ask(r.Context(), &raft, "raft", "status"); err != nil {
			return err
		}
		if raft.Incarnation != incarnation || len(raft.Members) != 3 {
			return fmt.Errorf("%+v", raft)
		}
		if err := cv.Run(r.Context(), "raft", "status"); err != nil { // learners make it degraded
			return err
		}
		out, err := cv.Program(r.Context(), "", "cv", "--timeout", "10s", "fs", "cat", ":/f")
		if err == nil && !bytes.Equal(out, content) {
			r.Fatal("the file has other bytes")
		}
		return err
	})
}

// bucket serves a directory as the bucket "saved", for reading, to the key AK.
func (r *release) bucket(dir string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		switch key := strings.Trim(strings.TrimPrefix(q.URL.Path, "/saved"), "/"); {
		case !strings.Contains(q.Header.Get("Authorization"), "=AK/"):
			w.WriteHeader(http.StatusForbidden)
		case key == "":
			fmt.Fprint(w, "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")
		default:
			w.Header().Set("ETag", `"1"`)
			http.ServeFile(w, q, filepath.Join(dir, key))
		}
	}))
	r.Cleanup(server.Close)
	return server.URL
}

func install(t *testing.T) (*release, []byte) {
	dir, err := os.MkdirTemp("", "cv-") // short, for the sockets
	r := &release{t, apitest.New(t), dir, 2 + os.Getpid()%240, map[string][]*exec.Cmd{}}
	r.must(err)
	t.Cleanup(func() {
		r.kill(0, 1, 2, 3)
		_ = os.RemoveAll(dir)
	})
	r.enter(0)
	r.must(cv.Run(t.Context(), "auth", "init", "--closed"))
	key, err := os.ReadFile(dir + "/cluster.key")
	r.must(err)
	r.putSecret("key", "cluster.key", key)
	r.api.Put(setPath, `{"spec": {"replicas": 3}}`)
	r.run(0, 1, 2)
	r.enter(3)
	r.must(PrepareWorker(t.Context()))
	r.start(3, "cv-worker")
	content := make([]byte, 1<<20)
	rand.Read(content)
	r.eventually(func() error {
		_, err := cv.Program(t.Context(), string(content), "cv", "fs", "put", "-", ":/f")
		return err
	})
	r.check(1, content)
	return r, content
}

func TestMastersComeBackAfterEachKindOfLoss(t *testing.T) {
	r, content := install(t)
	r.must(cv.Wait(t.Context(), "backup", r.dir+"/backup"))
	r.putSecret("store", "params", []byte("access_key=AK\nsecret_key=secret-of-test\nregion=r\nendpoint="+r.bucket(r.dir)+"\n"))
	restore := state.Recovery{Incarnation: 2, From: "s3://saved/backup", Secret: "store"}
	r.refused(r.upgrade(restore), "has a leader")

	t.Log("all volumes but one, which is no place for a restore")
	r.lose(1, 2)
	r.awaitNoLeader()
	r.refused(r.prepare(1), "the next incarnation is 2")
	r.must(r.upgrade(restore))
	if deleted := r.api.Deleted(); len(deleted) != 1 || !strings.Contains(deleted[0], "/pods?labelSelector=") {
		t.Fatalf("expected a restart of the masters, got %v", deleted)
	}
	r.stop(0)
	r.refused(r.prepare(0), "needs an empty volume")
	r.refused(r.prepare(1), "has yet to begin incarnation 2")

	t.Log("all volumes, and a first attempt that fails")
	r.lose(0)
	r.must(r.upgrade(state.Recovery{Incarnation: 2, From: "s3://saved/none", Secret: "store"}))
	if _, passes := errors.AsType[notYet](r.prepare(0)); passes || !exists(r.enter(0).file(restoringFile)) {
		t.Fatal("expected a restore that fails for good")
	}
	r.must(r.upgrade(restore))
	r.run(0, 1, 2)
	r.check(2, content)

	t.Log("the values stay, and one volume is lost")
	r.must(r.upgrade(restore))
	r.lose(0)
	r.run(0)
	r.check(2, content)

	t.Log("the majority, of which one comes back")
	r.stop(0)
	r.lose(2)
	r.awaitNoLeader()
	r.refused(r.upgrade(state.Recovery{Incarnation: 3, From: "typo"}), "r-master-1")
	r.must(r.upgrade(state.Recovery{Incarnation: 3, From: "r-master-1"}))
	r.refused(r.prepare(1), "still runs")
	r.stop(1)
	r.run(1, 2)
	r.refused(r.prepare(0), "delete pvc data-127.77.0")
	r.lose(0)
	r.run(0)
	r.check(3, content)

	t.Log("the whole namespace")
	r.lose(0, 1, 2)
	key, err := os.ReadFile(r.dir + "/cluster.key")
	r.must(err)
	r.api = apitest.New(t)
	restore = state.Recovery{Incarnation: 4, From: r.dir + "/backup"}
	r.refused(r.upgrade(restore), "restore the Secret key")
	r.putSecret("key", "cluster.key", key)
	r.must(r.upgrade(restore))
	r.run(0, 1, 2)
	r.check(4, content)
}
