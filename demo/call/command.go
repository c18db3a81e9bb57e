package call

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// Namespace is that of the callers.
const Namespace = "shop"

// workerName is the hidden command that runs in the caller's pod.
const workerName = "call-worker"

// lookupTimeout bounds the question for a port: a control plane that is frozen must not keep requests from being sent.
const lookupTimeout = 2 * time.Second

// maxConfig bounds what the worker reads, in bytes.
const maxConfig = 1 << 20

// Execer runs a program to its end in the pod of a place, with stdin as its standard input, and returns its standard
// output. Its standard error goes where the command's goes. An exit code other than 0 is an error.
type Execer interface {
	Exec(ctx context.Context, place Place, argv []string, stdin []byte) (stdout []byte, err error)
}

// options is what was typed.
type options struct {
	from, to, account, protocol string
	headers                     []string
	timeout                     time.Duration
	config                      Config
}

// Command is `isthmus demo call`. The worker is started as the same program with the same parent commands, so
// WorkerCommand must be added where Command is.
func Command(exec Execer, services Services) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "call --from CLUSTER[/ZONE] --to HOST[:PORT][/PATH]",
		Short: "Send test requests from a demo workload and summarize the responses",
		Long: `Sends requests from the workload "caller" (namespace shop) through its sidecar, and reports status
codes, latency and which instances responded. Failed requests are part of the result: the exit code
is 0 unless the requests could not be sent at all.

PORT defaults to the service's only port, or 80 if that is unknown. With --rps, requests start on a
fixed schedule without waiting for earlier responses (open loop), and latency is measured from the
scheduled start. The command never retries.

For gRPC, PATH is /package.Service/Method (default: the shop's Echo/Call). The shop's services
accept the query parameters status=503, delay=200ms and size=10k.`,
		Example: `  isthmus demo call --from east --to reviews.shop.svc.clusterset.local --count 100
  isthmus demo call --from north --to inventory.shop.svc.clusterset.local -o json
  isthmus demo call --from east/eu-b --to 'ratings/?delay=50ms' --rps 200 --count 1000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.config.TimeoutMs = float64(o.timeout.Microseconds()) / 1000
			return o.run(cmd, exec, services)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.from, "from", "", "source cluster, and optionally zone")
	flags.StringVar(&o.to, "to", "", "destination: HOST[:PORT][/PATH]")
	flags.IntVar(&o.config.Count, "count", 1, "number of requests")
	flags.IntVar(&o.config.Concurrency, "concurrency", 1, "number of concurrent requests; with --rps, as many as the schedule requires")
	flags.Float64Var(&o.config.RPS, "rps", 0, "requests per second, open loop; 0 sends each request when another completes")
	flags.StringVar(&o.config.Method, "method", "GET", "HTTP method")
	flags.StringArrayVar(&o.headers, "header", nil, "request header, NAME=VALUE; repeatable")
	flags.IntVar(&o.config.BodyBytes, "body-bytes", 0, "size of each request body in bytes")
	flags.DurationVar(&o.timeout, "timeout", DefaultTimeout, "timeout of each request")
	flags.BoolVar(&o.config.NoReuse, "no-reuse", false, "open a connection for every request")
	flags.StringVar(&o.protocol, "protocol", "", "http, grpc or tcp (default: the service's protocol, or http if unknown)")
	flags.StringVar(&o.account, "as", "caller", "service account of the client")
	return cmd
}

// usage marks an error in what was typed.
func usage(err error) error {
	return hint.Wrap(hint.Code(err, exit.CodeUsage), "see isthmus demo call --help")
}

// run has the requests sent and prints the result.
func (o options) run(cmd *cobra.Command, exec Execer, services Services) error {
	printer, err := printerOf(cmd)
	if err != nil {
		return usage(err)
	}
	if o.timeout <= 0 {
		return usage(fmt.Errorf("--timeout %s must be positive", o.timeout))
	}
	place, err := ParsePlace(o.from, o.account)
	if err != nil {
		return usage(fmt.Errorf("--%w", err))
	}
	config, err := o.resolve(cmd.Context(), place, services, cmd.ErrOrStderr())
	if err != nil {
		return usage(err)
	}
	stdin, err := json.Marshal(config)
	if err != nil {
		return fmt.Errorf("encode the requests to %s: %w", config.Host, err)
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the isthmus binary: %w", err)
	}
	argv := append([]string{program}, strings.Fields(cmd.CommandPath())[1:]...)
	argv[len(argv)-1] = workerName
	stdout, err := exec.Exec(cmd.Context(), place, argv, stdin)
	if err != nil {
		return fmt.Errorf("call %s from %s: %w", config.Host, o.from, err)
	}
	var result Result
	if err := json.Unmarshal(stdout, &result); err != nil {
		return fmt.Errorf("call %s from %s: decode the result: %w", config.Host, o.from, err)
	}
	return printer.Print(terminal.View{Doc: result, Text: result.print})
}

// printerOf prints in the format of the flag -o, which every command inherits from the root.
func printerOf(cmd *cobra.Command) (terminal.Printer, error) {
	printer := terminal.Printer{Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr()}
	flag := cmd.Flag("output")
	if flag == nil {
		return printer, nil
	}
	var err error
	printer.Format, err = terminal.ParseFormat(flag.Value.String())
	return printer, err
}

// resolve turns what was typed into the worker's config. A registry that cannot be asked only costs the defaults that
// it would have given; log says so.
func (o options) resolve(ctx context.Context, place Place, services Services, log io.Writer) (Config, error) {
	config := o.config
	target, err := ParseTarget(o.to)
	if err != nil {
		return Config{}, fmt.Errorf("--%w", err)
	}
	for _, text := range o.headers {
		name, value, found := strings.Cut(text, "=")
		if !found {
			return Config{}, fmt.Errorf("--header %q: want name=value", text)
		}
		config.Headers = append(config.Headers, Header{Name: name, Value: value})
	}
	var known []Service
	if target.Port == 0 || o.protocol == "" {
		lookup, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		if known, err = services.Services(lookup, place.Cluster); err != nil {
			fmt.Fprintf(log, "isthmus: warning: cannot list the services of %s, so port and protocol may be wrong: %v\n", place.Cluster, err)
		}
	}
	config.Host, config.Path = target.Host, target.Path
	config.Port, config.Protocol = resolve(target, Protocol(strings.ToLower(o.protocol)), Namespace, known)
	return config, config.Validate()
}

// WorkerCommand is the hidden command that sends the requests from where it runs: Config on standard input, Result on
// standard output.
func WorkerCommand() *cobra.Command {
	return &cobra.Command{
		Use:    workerName,
		Short:  "Send the requests that standard input describes",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			decoder := json.NewDecoder(io.LimitReader(cmd.InOrStdin(), maxConfig))
			decoder.DisallowUnknownFields()
			var config Config
			if err := decoder.Decode(&config); err != nil {
				return fmt.Errorf("decode the requests: %w", err)
			}
			result, err := Run(cmd.Context(), config)
			if err != nil {
				return err
			}
			return json.NewEncoder(cmd.OutOrStdout()).Encode(result)
		},
	}
}

// print writes the result for a person. Names and errors are those of whoever answered.
func (r Result) print(p *terminal.Printer) {
	p.Printf("%d requests, %d failed, %.2f s\n", r.Requests, r.Failed, r.Seconds)
	p.Printf("latency   p50 %.1f ms, p90 %.1f ms, p99 %.1f ms, max %.1f ms\n", r.P50Ms, r.P90Ms, r.P99Ms, r.MaxMs)
	for _, row := range []struct {
		name   string
		counts map[string]int
	}{{"code", r.ByCode}, {"cluster", r.ByCluster}, {"zone", r.ByZone}, {"instance", r.ByInstance}, {"version", r.ByVersion}} {
		if len(row.counts) == 0 {
			continue
		}
		parts := make([]string, 0, len(row.counts))
		for _, key := range slices.Sorted(maps.Keys(row.counts)) {
			parts = append(parts, fmt.Sprintf("%s %d", terminal.Clean(key), row.counts[key]))
		}
		p.Printf("%-9s %s\n", row.name, strings.Join(parts, ", "))
	}
	if r.FirstError != nil {
		p.Printf("error     %s\n", terminal.Clean(*r.FirstError))
	}
}
