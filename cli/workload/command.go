// Package workload is `isthmus workload`: it runs any program as a workload of the mesh, beside a sidecar in a network
// namespace of its own. The program, its working directory, environment and files are the caller's, unchanged.
//
// A [workload.Place] makes the namespace, starts and registers the sidecar, and undoes all of it however this command
// ends; that is a demo or this machine (place.go). What is left to decide is here: what may be asked for (parse.go), and what signals and
// the program's end mean (life.go).
package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine/hostrun"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

// Command is `isthmus workload`. Locate finds the place that the flag --dir names, empty for the default one.
func Command(g *command.Globals, locate func(dir string) (workload.Place, error)) *cobra.Command {
	c := &cobra.Command{Use: "workload", Short: "Run a local process as a mesh workload, or add an existing service", Example: "  isthmus --cluster east workload run --name shell-1 -- bash"}
	c.AddCommand(newRun(g, locate))
	c.AddCommand(newList(g))
	c.AddCommand(serviceCommands(g)...)
	return c
}

func newRun(g *command.Globals, locate func(dir string) (workload.Place, error)) *cobra.Command {
	var f flags
	c := &cobra.Command{
		Use:   "run --name INSTANCE [flags] -- CMD [ARG…]",
		Short: "Run a command with a sidecar, in its own network namespace",
		Long: `Runs a command with a sidecar, in its own network namespace on this machine. On Kubernetes, use
sidecar injection.

--cluster selects a cluster of the demo, and --admin a control plane on this machine. Otherwise the
workload gets the identity of this machine's enrollment ('isthmus machine enroll'); -n and
--service-account select among several. Without an enrollment it uses the package's control plane.

Outside the demo, run it with sudo. The workload's ports are published at the machine's address, and
CMD runs as --user. Without sudo it works only with a control plane that you started yourself.

CMD keeps your working directory, environment and files. It can call every imported
SERVICE.NAMESPACE.svc.clusterset.local, and with --service other workloads can call CMD. The
SPIFFE Workload API is at SPIFFE_ENDPOINT_SOCKET.

The command exits with the exit code of CMD, or with 128 + n if signal n killed CMD. SIGINT, SIGHUP,
SIGQUIT and SIGWINCH are forwarded to CMD. SIGTERM withdraws the instance, waits up to --drain for
requests in flight and then stops CMD; a second SIGTERM stops it immediately. CMD can send requests
until it exits, and is killed if that takes more than 10 s. After CMD has exited, the sidecar gets up
to --drain to deliver what CMD has written.`,
		Example: `  sudo isthmus workload run --name web-1 --service web --port http:8000 --user www-data -- python3 -m http.server 8000
  isthmus --cluster west workload run --name web-1 -n me --service web --port http:8000 --export -- python3 -m http.server 8000
  isthmus --cluster east workload run --name curl-1 -n me -- curl http://web.me.svc.clusterset.local:8000/`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return hint.Wrap(exit.Usagef("no command to run"), "put it after two dashes: isthmus workload run --name web-1 -- CMD")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			f.probeGiven = c.Flags().Changed("probe")
			return run(c.Context(), g, locate, f, args)
		},
	}
	set := c.Flags()
	set.SetInterspersed(false) // what follows the program's name is its own
	set.StringVar(&f.name, "name", "", "name of the instance, unique in the cluster (required)")
	set.StringVar(&f.service, "service", "", "service that the instance belongs to; created if it does not exist")
	set.StringArrayVar(&f.ports, "port", nil, "port that the command listens on, NAME:PORT[:http|grpc|tcp]; repeatable. The protocol defaults to the one that NAME implies (tcp, mysql, grpc-api), else http")
	set.BoolVar(&f.export, "export", false, "export the service to the other clusters")
	set.StringVar(&f.account, "service-account", "", "service account in the workload's SPIFFE ID (default: the enrollment's, else default)")
	set.StringVar(&f.user, "user", "", "user that runs the command, outside the demo (default: the user who called sudo, else you)")
	set.StringArrayVar(&f.labels, "label", nil, "label, NAME=VALUE; repeatable")
	set.StringVar(&f.probe, "probe", string(mesh.ProbeTCP), "health check for each port: tcp, http:/PATH (2xx or 3xx) or none")
	set.Uint16Var(&f.metricsPort, "metrics-port", 0, "port with application metrics, which the sidecar merges into its own metrics on port 15020")
	set.StringVar(&f.metricsPath, "metrics-path", "", "path of the application's metrics (default /metrics)")
	set.BoolVar(&f.noWorkloadAPI, "no-workload-api", false, "do not serve the SPIFFE Workload API or set SPIFFE_ENDPOINT_SOCKET")
	set.DurationVar(&f.drain, "drain", defaultDrain, "how long to wait after SIGTERM for requests in flight and inbound TCP connections, and after the exit of CMD for its data")
	set.StringVar(&f.zone, "zone", "", "zone to run in (default: the enrollment's zone, or the demo cluster's first)")
	return c
}

// run runs the program and gives its exit code as an error.
func run(ctx context.Context, g *command.Globals, locate func(dir string) (workload.Place, error), f flags, argv []string) error {
	// Before anything is waited for: what comes from now on is not lost.
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, wanted()...)
	defer signal.Stop(signals)
	setup, stop := signal.NotifyContext(ctx, syscall.SIGHUP, syscall.SIGQUIT)
	defer stop()

	request, err := f.request(g.Namespace)
	if err != nil {
		return err
	}
	cluster, host, err := choose(g, f)
	if err != nil {
		return err
	}
	if err := findProgram(argv[0]); err != nil {
		return err
	}
	var place workload.Place = host
	switch {
	case host == nil:
		request.Cluster = cluster
		if place, err = locate(g.Dir); err != nil {
			return err
		}
	case hostrun.Privileged():
		host.Complete(&request)
	default:
		return runUnprivileged(host, signals)
	}
	w, err := place.New(setup, request)
	if err != nil {
		return fmt.Errorf("run %s in %s: %w", request.Name, request.Cluster, err)
	}
	// A signal while the sidecar started ends it all; from now on they are the program's.
	if setup.Err() != nil {
		return errors.Join(setup.Err(), w.Release())
	}
	program, err := w.Start(context.WithoutCancel(ctx), argv, os.Stdin, os.Stdout, os.Stderr)
	if err != nil {
		return errors.Join(fmt.Errorf("run %s: %w", argv[0], err), w.Release())
	}
	announce(g.Printer, request, w.Address())
	said := func(err error) { warn(g.Printer, err) }
	code, err := watched(ctx, request, w, said, life{workload: w, program: program, signals: signals, drain: f.drain, warn: said}.run)
	if err != nil {
		return fmt.Errorf("run %s in %s: %w", request.Name, request.Cluster, err)
	}
	if !program.Executed() {
		return exit.With(code, fmt.Errorf("run %s: not executable", argv[0]))
	}
	return exit.Silently(code)
}

// watched runs a program that serves, and meanwhile looks whether it can be reached.
func watched(ctx context.Context, r workload.Request, w workload.Workload, warn func(error), run func() (int, error)) (int, error) {
	if r.Service == "" || r.Probe == string(mesh.ProbeNone) {
		return run()
	}
	ctx, cancel := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() { warnOfLoopback(ctx, r.Name, w.Health, warn) })
	defer looking.Wait()
	defer cancel()
	return run()
}

// wanted are the signals that this command passes on. One that whoever started it has set to be ignored, as nohup(1)
// does, stays ignored.
func wanted() []os.Signal {
	var list []os.Signal
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGWINCH} {
		if !signal.Ignored(s) {
			list = append(list, s)
		}
	}
	return list
}

// findProgram refuses what cannot be run before anything is started for it, with the exit codes of shells.
func findProgram(name string) error {
	_, err := exec.LookPath(name)
	switch {
	case err == nil, errors.Is(err, exec.ErrDot): // execvp(3) takes a program of the working directory
		return nil
	case errors.Is(err, os.ErrPermission):
		return exit.With(126, hint.Code(fmt.Errorf("run %s: not executable", name), "not_executable"))
	}
	return exit.With(127, hint.Wrap(hint.Code(fmt.Errorf("run %s: command not found", name), "not_found"), "use a command in PATH, or give its full path"))
}

// announce tells where a service is reached, once it may be.
func announce(p terminal.Printer, r workload.Request, address string) {
	if r.Service == "" {
		return
	}
	domain := "svc.cluster.local"
	if r.Export {
		domain = "svc.clusterset.local"
	}
	fmt.Fprintf(p.Err, "isthmus: %s runs in %s at %s as an instance of %s.%s.%s\n", r.Name, r.Cluster, address, r.Service, r.Namespace, domain)
}

func warn(p terminal.Printer, err error) {
	fmt.Fprintf(p.Err, "isthmus: warning: %s\n", terminal.Clean(err.Error()))
	if fix := hint.Of(err); fix != "" {
		fmt.Fprintf(p.Err, "isthmus: hint: %s\n", terminal.Clean(fix))
	}
}
