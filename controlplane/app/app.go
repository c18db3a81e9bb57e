// Package app puts one control plane together: it opens what is on disk, makes the
// parts, ties them with functions and runs them until the context ends.
//
// Read it top to bottom: Run is the order in which a control plane starts. Nothing is
// decided here; every part is told by plain functions where its facts come from.
//
//	registry.go    where services and configuration are, and the source that watches them: etcd
//	kubernetes.go  or Kubernetes; review.go whose a pod's token is, webhook.go what becomes of a new pod, rootmaps.go whom it trusts
//	federation.go  what is told to the federation's core, and what it is asked
//	secrets.go     the certificates that gateways show to callers from outside
//	workloads.go   what this cluster's proxies reach: identity, health, xDS
//	keys.go        the keys of those who sign tokens
//	spire.go       who signs for them, if not this process
//	telemetry.go   what is counted about calls, and who may ask about it
//	trace.go       what is seen of single requests
//	observers.go   programs elsewhere that read the same
//	events.go      what has happened
//	past.go        how it was in the past hour
//	operator.go    what a person reaches: the admin API
package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/otlp"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/tap"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/older"
	"isthmus.dev/isthmus/controlplane/trace"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/spire"
)

// Config of a control plane.
type Config struct {
	// Dir keeps everything that must survive: registry, keys, documents, catalogues. 0700.
	Dir string
	// Run is a folder for sockets; its path is short, for a socket's address has 107 bytes at most. 0700.
	Run string
	// Listen is a host:port on which proxies are served too, beside the socket below Run; empty: nowhere else.
	Listen string
	// ObserveListen is a host:port at which programs elsewhere read telemetry, with certificates of their own; empty: nowhere.
	ObserveListen string
	// Etcd is an outside registry; without endpoints it is embedded in this process, below Dir.
	Etcd etcd.ExternalConfig
	// Kubernetes is set for a control plane that runs in a cluster of it: then that is the registry, and has what must not be lost.
	Kubernetes *Kubernetes
	// AgentReturn is how long instances known from before a start count as they were, until their agents come back; 0
	// means 15 s. Longer sends calls to what died meanwhile for longer, shorter takes down what is only slow to return.
	AgentReturn time.Duration
	// AllowTap lets people see single calls as they happen, also in other clusters as far as they may.
	AllowTap bool
	// Prometheus is asked about calls that were too long ago to be remembered here.
	Prometheus older.Config
	// RecordFederation keeps the history of calls in all clusters also if there are more than 50 others: they tell all the time, each up
	// to once a minute.
	RecordFederation bool
	// OTLP is where traces and logs are sent on to; without an endpoint nowhere.
	OTLP otlp.Config
	// Now is the clock by which the stored federation state is judged; nil: time.Now. Tests set it to open old data.
	Now func() time.Time
	// Counts, if not nil, is given the counts of calls before anything runs: tests add to them, and look.
	Counts func(*telemetry.Store)
	Log    *slog.Logger
}

// longestSocket is the longest name of a socket below Config.Run.
const longestSocket = "/federation.sock"

// Validate names the field that is wrong.
func (c Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("--dir is required: the control plane's data directory")
	case c.Run == "":
		return errors.New("--run is required: a directory with a short path, for sockets")
	case len(c.Run)+len(longestSocket) > 107:
		return hint.Wrap(fmt.Errorf("--run %s is %d bytes long, so socket paths in it would exceed the limit of 107 bytes", c.Run, len(c.Run)),
			"choose a directory with a shorter path, for example under /run")
	case c.AgentReturn < 0:
		return fmt.Errorf("--agent-return %s is negative", c.AgentReturn)
	case c.Log == nil:
		return errors.New("no logger")
	}
	if c.Listen != "" {
		if err := transport.CheckListen(c.Listen); err != nil {
			return fmt.Errorf("--listen: %w", err)
		}
	}
	if c.ObserveListen != "" {
		if err := transport.CheckListen(c.ObserveListen); err != nil {
			return fmt.Errorf("--observe-listen: %w", err)
		}
	}
	if len(c.Etcd.Endpoints) > 0 {
		return c.Etcd.Validate()
	}
	return nil
}

// socket is the path of a socket of this control plane.
func (c Config) socket(name string) string { return filepath.Join(c.Run, name) }

// controlPlane holds the parts that others of the parts ask.
type controlPlane struct {
	config     Config
	log        *slog.Logger
	registry   *registry
	world      *world.Owner
	peers      *peers.Core
	membership *membership.Membership
	allocated  *commit.Committer
	// follower tells how far proxies are with the roots of the present document. It is made with workloads.
	follower *proxies.Follower
	// spire leads the SPIRE server that signs for proxies, if there is one. It is made with workloads.
	spire *spire.Authority
	// pulse is how this cluster is now. It is made with workloads.
	pulse func() *observe.Pulse
	// secrets are what ingress gateways show.
	secrets *secrets
	// telemetry is what is counted about calls.
	telemetry *telemetry.Store
	// traces are the requests that proxies have seen span by span.
	traces *trace.Store
	// collector is sent on what proxies say of single calls; nil: nobody is.
	collector *otlp.Sender
	// tap shows single calls; nil: it is not allowed.
	tap *tap.Hub
	// findings is what is wrong with the configuration.
	findings findings
	// older is who is asked about what that does not have any more; nil: nobody.
	older *older.Prometheus
	// observers has the credentials of programs elsewhere that read it; opened when it is first needed.
	observers func() (*observer.Book, error)
}

// Run runs a control plane until ctx ends; its error is then nil.
func Run(ctx context.Context, config Config) error {
	if err := config.Validate(); err != nil {
		return err
	}
	for _, dir := range []string{config.Dir, config.Run} {
		if err := makeFolder(dir); err != nil {
			return err
		}
	}
	if config.Kubernetes != nil {
		return runInside(ctx, config)
	}
	if err := claimDirectory(config.Dir); err != nil {
		return err
	}
	registry, err := openRegistry(ctx, config)
	if err != nil {
		return err
	}
	return serve(ctx, config, registry)
}

// serve is all that a control plane does, from the moment on when it is the one.
func serve(ctx context.Context, config Config, registry *registry) (err error) {
	defer registry.end(config.Log)
	cp := &controlPlane{config: config, log: config.Log, registry: registry}
	cp.world = world.New(world.Config{Logger: levels.Of(config.Log, "world")})
	cp.allocated = commit.New(commit.Config{
		Store: registry.allocated, Leap: registry.leap, Snapshot: cp.world.Snapshot, Watch: cp.world.Watch, Send: cp.world.Send, Logger: levels.Of(config.Log, "world"),
	})
	cp.telemetry, cp.traces = cp.newTelemetry(), trace.New()
	if config.AllowTap {
		cp.tap = tap.New(cp.log)
	}
	if cp.older, err = older.New(config.Prometheus); err != nil {
		return err
	}
	cp.observers = sync.OnceValues(cp.openObservers)
	if config.Counts != nil {
		config.Counts(cp.telemetry)
	}
	if config.OTLP.Endpoint != "" {
		if cp.collector, err = otlp.New(config.OTLP, config.Log); err != nil {
			return err
		}
	}
	if cp.secrets, err = cp.openSecrets(); err != nil {
		return err
	}
	if cp.peers, err = cp.newPeers(); err != nil {
		return err
	}
	cp.membership = cp.peers.Membership()
	return cp.run(ctx)
}

// run starts the parts. Each ends when ctx does; the first that fails ends the others.
func (cp *controlPlane) run(ctx context.Context) error {
	workloads, err := cp.newWorkloads()
	if err != nil {
		return err
	}
	issuers, err := cp.newKeys()
	if err != nil {
		return err
	}
	operator, err := cp.newOperator(workloads)
	if err != nil {
		return err
	}
	told := ctx
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return cp.world.Run(ctx) })
	group.Go(func() error { return cp.registry.watch(ctx) })
	group.Go(func() error { return cp.allocated.Run(ctx) })
	group.Go(func() error {
		if err := cp.secrets.load(ctx); err != nil {
			return err
		}
		return cp.registry.source(cp.world.Send).Run(ctx)
	})
	group.Go(func() error { return cp.peers.Run(ctx) })
	group.Go(func() error { return issuers.Run(ctx) })
	group.Go(func() error { return workloads.run(ctx) })
	group.Go(func() error { return operator.run(ctx) })
	group.Go(func() error { return workloads.serveMetrics(ctx) })
	if cp.collector != nil {
		group.Go(func() error { return cp.collector.Run(ctx) })
	}
	group.Go(func() error { return workloads.serveObservers(ctx) })
	if cp.config.Kubernetes != nil {
		cp.serveInside(ctx, group, operator)
	}
	err = group.Wait()
	if told.Err() != nil && (errors.Is(err, world.ErrStopped) || errors.Is(err, context.Canceled)) {
		return nil // a part that wanted to tell the owner something while all of them were ending
	}
	return err
}

// makeFolder makes a folder where it is missing, and refuses one that others may write to: they could put their own
// sockets and keys in the place of this process's.
func makeFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the directory %s: %w", dir, err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("check directory %s: %w", dir, err)
	}
	if mode := info.Mode().Perm(); mode&0o022 != 0 {
		err := hint.Code(fmt.Errorf("directory %s has mode %04o, so other users can write to it", dir, mode), "folder_open")
		return hint.Wrapf(err, "inspect its contents and run chmod 0700 %s, or choose a private directory", dir)
	}
	return nil
}
