// SPDX-License-Identifier: Apache-2.0

// cv-kube is everything that Curvine's pods run besides its daemons. The chart calls it; see docs/operating/kubernetes.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"curvine/kubernetes/internal/api"
	"curvine/kubernetes/internal/driver"
	"curvine/kubernetes/internal/fluid"
	"curvine/kubernetes/internal/hook"
	"curvine/kubernetes/internal/keeper"
	"curvine/kubernetes/internal/pod"
	"curvine/kubernetes/internal/provisioner"
	"curvine/kubernetes/internal/support"
)

var version = "unknown" // set by the linker

var (
	flags   = flag.NewFlagSet("cv-kube", flag.ExitOnError)
	name    = flags.String("driver", "curvine", "the name of the CSI driver")
	node    = flags.String("node", "", "the name of this node")
	socket  = flags.String("socket", "", "where the driver listens")
	root    = flags.String("root", "", "where this node has mounted :/")
	dir     = flags.String("dir", "", "the node's directory for its mount")
	health  = flags.String("health", "", "the address of /healthz and /readyz")
	masters = flags.String("masters", "", "the default of the option master-endpoints")
	master  = pod.Master{Volume: "/var/lib/curvine"}
)

var commands = []struct {
	name, help string
	run        func(context.Context) error
}{
	{"driver", "serve CSI at --socket, and register with the kubelet", runDriver},
	{"provision", "make, expand and delete volumes for claims; hold nodes that have written data", runProvisioner},
	{"guard", "do nothing, until the node may go", func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}},
	{"node-label", "write this label of --node to this file", func(ctx context.Context) error {
		return withAPI(ctx, func(ctx context.Context, client *api.Client) error {
			return pod.NodeLabel(ctx, client, *node, flags.Arg(0), flags.Arg(1))
		})
	}},
	{"supervise", "hold the node's mount in --dir; arguments go to cv-fuse", func(ctx context.Context) error {
		return pod.Supervise(ctx, *dir, flags.Args())
	}},
	{"serve", "keep a daemon running for that mount", func(ctx context.Context) error { return pod.Serve(ctx, *dir) }},
	{"prepare-master", "format an empty volume, for a founder or a new member", func(ctx context.Context) error {
		return withAPI(ctx, master.Prepare)
	}},
	{"join", "make this pod's journal a voter; ready once it is up to date", runJoin},
	{"own", "give these directories to the daemons' user", func(context.Context) error { return pod.OwnDirectories(flags.Args()) }},
	{"prepare-worker", "format a new worker", pod.PrepareWorker},
	{"worker-ready", "succeed if this pod's worker has registered", func(context.Context) error { return pod.WorkerReady() }},
	{"gateway-key", "write the key of the gateways to this file", func(ctx context.Context) error {
		return pod.GatewayKey(ctx, flags.Arg(0))
	}},
	{"before-rollout", "Helm's hook before an installation or an upgrade", runHook((*hook.Release).BeforeRollout)},
	{"uninstall", "Helm's hook before a removal", runHook((*hook.Release).Uninstall)},
	{"logs", "print the logs of this component's pods, for cv support", runSupport((*support.Release).Logs)},
	{"metrics", "the same for their metrics", runSupport((*support.Release).Metrics)},
	{"zones", "print their zones if they span several, for cv doctor", runSupport((*support.Release).Zones)},
	{"wipe", "unmount --root, and delete these directories", func(context.Context) error { return hook.Wipe(*root, flags.Args()) }},
	{"fluid", "mount the Dataset that Fluid, or this file, describes", func(context.Context) error {
		if flags.NArg() != 0 {
			return fluid.Mount(flags.Args(), *masters)
		}
		return fluid.Mount(fluid.Files, *masters)
	}},
	{"version", "show the version", func(context.Context) error {
		_, err := fmt.Println("cv-kube", version)
		return err
	}},
}

func withAPI(ctx context.Context, run func(context.Context, *api.Client) error) error {
	client, err := api.New()
	if err != nil {
		return err
	}
	return run(ctx, client)
}

func serveHealth(ready func() bool) error {
	if *health == "" {
		return nil
	}
	listener, err := net.Listen("tcp", *health)
	if err != nil {
		return err
	}
	server := http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" && !ready() {
			http.Error(w, "not ready: see the log", http.StatusServiceUnavailable)
		}
	})}
	go func() { log.Fatal(server.Serve(listener)) }()
	return nil
}

func runDriver(ctx context.Context) error {
	if *socket == "" || *root == "" || *node == "" {
		return errors.New("needs --socket, --root and --node")
	}
	d := &driver.Driver{Name: *name, Version: version, Node: *node, Root: *root}
	var err error
	if d.API, err = api.New(); err != nil {
		log.Printf("fsGroup is applied also for pods that only read: %v", err)
	}
	if err := serveHealth(d.Registered.Load); err != nil {
		return err
	}
	go d.Heal(ctx, 5*time.Second)
	return d.Serve(ctx, *socket)
}

func runProvisioner(ctx context.Context) error {
	return withAPI(ctx, func(ctx context.Context, client *api.Client) error {
		p := provisioner.New(client, &driver.Driver{Name: *name, Version: version})
		if err := serveHealth(p.Ready); err != nil {
			return err
		}
		if release := os.Getenv("RELEASE"); release != "" {
			var k keeper.Keeper
			if err := json.Unmarshal([]byte(release), &k); err != nil {
				return fmt.Errorf("read $RELEASE: %w", err)
			}
			go k.Run(ctx, client)
		}
		p.Run(ctx)
		return nil
	})
}

func runJoin(ctx context.Context) error {
	var joined atomic.Bool
	if err := serveHealth(joined.Load); err != nil {
		return err
	}
	if master.Join(ctx) == nil { // it fails only when ctx has ended
		log.Print("this journal is up to date")
		joined.Store(true)
	}
	<-ctx.Done()
	return nil
}

func runHook(run func(*hook.Release, context.Context, *api.Client) error) func(context.Context) error {
	return func(ctx context.Context) error {
		var release hook.Release
		if err := json.Unmarshal([]byte(os.Getenv("RELEASE")), &release); err != nil {
			return fmt.Errorf("read $RELEASE: %w", err)
		}
		return withAPI(ctx, func(ctx context.Context, client *api.Client) error { return run(&release, ctx, client) })
	}
}

func runSupport(run func(*support.Release, context.Context, string, io.Writer) error) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		var release support.Release
		if json.Unmarshal([]byte(os.Getenv("RELEASE")), &release) != nil {
			return errors.New("run cv support in the controller's pod")
		}
		if release.API, err = api.New(); err != nil {
			return err
		}
		return run(&release, ctx, flags.Arg(0), os.Stdout)
	}
}

func usage() {
	fmt.Fprint(os.Stderr, "Usage: cv-kube COMMAND [options] [arguments]\n\n")
	for _, c := range commands {
		fmt.Fprintf(os.Stderr, "  %-15s %s\n", c.name, c.help)
	}
	fmt.Fprintln(os.Stderr, "\nOptions")
	flags.PrintDefaults()
}

func main() {
	flags.StringVar(&master.Name, "pod", "", "the name of this master's pod")
	flags.StringVar(&master.Domain, "domain", "", "the domain of the masters' pods")
	flags.StringVar(&master.State, "state", "", "the ConfigMap that records the masters")
	flags.IntVar(&master.Count, "count", 0, "the number of masters")
	flags.Usage = usage
	log.SetFlags(0) // Kubernetes keeps the time of each line
	for _, c := range commands {
		if len(os.Args) < 2 || os.Args[1] != c.name {
			continue
		}
		_ = flags.Parse(os.Args[2:]) // exits on errors
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
		err := c.run(ctx)
		stop()
		if err != nil {
			log.Fatalf("cv-kube %s: %v", c.name, err)
		}
		return
	}
	usage()
	os.Exit(2)
}
