package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/capture"
	"isthmus.dev/isthmus/proxy/machine/hostrun"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// serviceTimeout allows for Envoy's start on a busy machine, and for a sidecar's drain.
const serviceTimeout = 2 * time.Minute

// serviceCommands returns the commands for services that run in the machine's own network.
func serviceCommands(g *command.Globals) []*cobra.Command {
	return []*cobra.Command{newAdd(g), newRemove(g), newValidate(g)}
}

type addFlags struct {
	flags
	users, excludeRanges, excludeInterfaces       []string
	inboundPorts, excludeInbound, excludeOutbound []uint
	allUsers, loopback, force, dryRun             bool
	portOffset                                    uint16
	offsetGiven                                   bool
}

func newAdd(g *command.Globals) *cobra.Command {
	var f addFlags
	c := &cobra.Command{
		Use: "add --name INSTANCE (--user USER | --all-users) [flags]", Short: "Add a sidecar to an existing service",
		Long: `Adds a service that already runs on this machine to the mesh, without changing the service. Run it as
root on an enrolled machine. It writes ` + machine.SidecarsDir + `/INSTANCE.yaml, starts and enables the
sidecar's systemd units, and redirects traffic with nftables once the sidecar is ready.

--user captures that user's outbound TCP connections and DNS queries, and inbound connections to the
--port ports. --all-users captures the whole machine, except SSH, Isthmus itself and the traffic of
other sidecars. Connections that are already open stay as they are.

If a step fails, the command undoes the others. If it is interrupted, run it again.`,
		Example: `  sudo isthmus workload add --name web-1 --user www-data --service web --port http:80 --export
  sudo isthmus workload add --name db-1 --user postgres --service db --port tcp:5432 --loopback`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), g.Patience(c, serviceTimeout))
			defer cancel()
			f.offsetGiven = c.Flags().Changed("port-offset")
			return add(ctx, g, f)
		},
	}
	set := c.Flags()
	set.StringVar(&f.name, "name", "", "name of the instance, unique in the cluster (required)")
	set.StringSliceVar(&f.users, "user", nil, "user whose outbound traffic is captured, by name or ID; repeatable")
	set.BoolVar(&f.allUsers, "all-users", false, "capture the traffic of the whole machine")
	set.StringVar(&f.account, "service-account", "", "select the enrollment with this service account, if the machine has several")
	set.StringVar(&f.service, "service", "", "service that the instance belongs to; created if it does not exist")
	set.StringArrayVar(&f.ports, "port", nil, "port that the service listens on, NAME:PORT[:http|grpc|tcp]; repeatable. The protocol defaults to the one that NAME implies (tcp, mysql, grpc-api), else http")
	set.BoolVar(&f.export, "export", false, "export the service to the other clusters")
	set.StringArrayVar(&f.labels, "label", nil, "label, NAME=VALUE; repeatable")
	set.StringVar(&f.probe, "probe", "", "health check for each port: tcp, http:/PATH (2xx or 3xx) or none (default: the WorkloadGroup's, else tcp)")
	set.Uint16Var(&f.metricsPort, "metrics-port", 0, "port with application metrics, which the sidecar merges into its own metrics")
	set.StringVar(&f.metricsPath, "metrics-path", "", "path of the application's metrics (default /metrics)")
	set.DurationVar(&f.drain, "drain", defaultDrain, "how long a stopping sidecar waits for requests in flight and TCP connections")
	set.StringVar(&f.zone, "zone", "", "zone of the instance (default: the enrollment's)")
	set.BoolVar(&f.loopback, "loopback", false, "deliver inbound connections to 127.0.0.1, from 127.0.0.1, for a service that listens only there")
	set.UintSliceVar(&f.inboundPorts, "inbound-port", nil, "further inbound port to capture, for a Service that selects the instance by its labels; repeatable")
	set.UintSliceVar(&f.excludeInbound, "exclude-inbound-port", nil, "inbound port that bypasses the sidecar; repeatable")
	set.UintSliceVar(&f.excludeOutbound, "exclude-outbound-port", nil, "outbound port that bypasses the sidecar; 53 turns off the capture of DNS; repeatable")
	set.StringSliceVar(&f.excludeRanges, "exclude-outbound-range", nil, "IPv4 network in CIDR notation that is reached without the sidecar; repeatable")
	set.StringSliceVar(&f.excludeInterfaces, "exclude-interface", nil, "network interface whose traffic bypasses the sidecar; may end in *; repeatable")
	set.Uint16Var(&f.portOffset, "port-offset", 0, "multiple of 100 that is added to the sidecar's own ports (default: the lowest one that is free)")
	set.BoolVar(&f.force, "force", false, "continue although the firewall or the service's listen address would break the sidecar, or the sidecar would defeat the firewall")
	set.BoolVar(&f.dryRun, "dry-run", false, "run the checks, print the file and the nftables rules, and change nothing")
	return c
}

// file validates the flags. The result lacks what depends on the machine.
func (f addFlags) file(namespace string) (sidecarfile.File, error) {
	r, err := f.request(namespace)
	if err != nil {
		return sidecarfile.File{}, err
	}
	if f.allUsers == (len(f.users) > 0) {
		return sidecarfile.File{}, hint.Wrap(exit.Usagef("specify either --user or --all-users"), "for example, for Debian's nginx: --user www-data")
	}
	if slices.ContainsFunc(slices.Concat(f.inboundPorts, f.excludeInbound, f.excludeOutbound), func(port uint) bool { return port > math.MaxUint16 }) {
		return sidecarfile.File{}, exit.Usagef("a port must be between 1 and 65535")
	}
	narrow := func(wide []uint) (ports []uint16) {
		for _, port := range wide {
			ports = append(ports, uint16(port))
		}
		return ports
	}
	file := sidecarfile.File{
		Name: r.Name, Users: f.users, AllUsers: f.allUsers, Service: r.Service, Export: r.Export, Labels: r.Labels, Zone: r.Zone, Probe: f.probe,
		InboundPorts: narrow(f.inboundPorts), Loopback: f.loopback,
		ExcludeInboundPorts: narrow(f.excludeInbound), ExcludeOutboundPorts: narrow(f.excludeOutbound), ExcludeInterfaces: f.excludeInterfaces,
		ApplicationMetricsPort: r.MetricsPort, ApplicationMetricsPath: r.MetricsPath, Drain: f.drain, PortOffset: f.portOffset,
	}
	for _, p := range r.Ports {
		file.Ports = append(file.Ports, sidecarfile.Port{Name: p.Name, Port: p.Number, Protocol: p.Protocol})
	}
	for _, text := range f.excludeRanges {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return file, exit.Usagef("--exclude-outbound-range %q is not a network such as 192.0.2.0/24", text)
		}
		file.ExcludeOutboundRanges = append(file.ExcludeOutboundRanges, network)
	}
	return file, nil
}

// addition is a sidecar that has passed the checks.
type addition struct {
	file       sidecarfile.File
	enrollment machine.Enrollment
	host       capture.Host
	address    netip.Addr
	// repeated reports that an earlier command has written the same file.
	repeated bool
}

type addedDoc struct {
	Name           string `json:"name"`
	Cluster        string `json:"cluster"`
	Namespace      string `json:"namespace"`
	ServiceAccount string `json:"serviceAccount"`
	Address        string `json:"address"`
	File           string `json:"file"`
	PortOffset     uint16 `json:"portOffset"`
	Started        bool   `json:"started"`
	// Config and Rules are set by --dry-run.
	Config string `json:"config,omitempty"`
	Rules  string `json:"rules,omitempty"`
}

func add(ctx context.Context, g *command.Globals, f addFlags) error {
	file, err := f.file(g.Namespace)
	if err != nil {
		return err
	}
	if err := requireRoot(); err != nil {
		return err
	}
	e, err := machine.Find(machine.Dir(g.Env), machine.Filter{Role: mesh.Sidecar, Namespace: g.Namespace, ServiceAccount: f.account})
	if err != nil {
		return err
	}
	if !f.dryRun {
		unlock, err := lockSidecars()
		if err != nil {
			return err
		}
		defer unlock()
	}
	a := &addition{file: file, enrollment: e}
	if err := a.describe(ctx); err != nil {
		return err
	}
	if err := a.check(f, func(err error) { warn(g.Printer, err) }); err != nil {
		return err
	}
	doc := addedDoc{
		Name: file.Name, Cluster: e.Cluster, Namespace: e.Namespace, ServiceAccount: e.ServiceAccount, Address: a.address.String(),
		File: sidecarfile.Path(machine.SidecarsDir, file.Name), PortOffset: a.file.PortOffset,
	}
	switch {
	case f.dryRun:
		doc.Config, doc.Rules = a.file.Format(), capture.NewPlan(a.file, a.host).String()
	case machine.Dir(g.Env) != machine.DefaultDir || !machine.HasUnit(ctx, sidecarUnit(file.Name)):
		err = writeFile(a.file)
	default:
		doc.Started, err = true, a.install(ctx, g.Printer)
	}
	if err != nil {
		return err
	}
	if ports := capture.ServedPorts(a.file, a.host); len(ports) > 0 && !doc.Started { // only a running sidecar knows the mode
		warn(g.Printer, a.plaintextWarning(ports, " once the sidecar runs, unless the mTLS mode is PERMISSIVE"))
	}
	return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"workload/" + doc.Name}, Text: func(p *terminal.Printer) { doc.print(p, a.file) }})
}

func (d addedDoc) print(p *terminal.Printer, f sidecarfile.File) {
	switch {
	case d.Rules != "":
		p.Printf("# %s\n%s\n# nftables\n%s", d.File, d.Config, d.Rules)
	case !d.Started:
		user := machine.User(mesh.Sidecar)
		p.Printf("wrote %s; this machine lacks the systemd units, so keep these two commands running:\n", d.File)
		p.Printf("  sudo isthmus-proxy capture --config %s\n", d.File)
		p.Printf("  sudo install -d -m 700 -o %[1]s %[3]s %[4]s && sudo -u %[1]s isthmus-proxy sidecar --config %[2]s --run %[3]s --dir %[4]s\n", user, d.File, runDir(d.Name), stateDir(d.Name))
	default:
		p.Printf("workload %s added to cluster %s at %s as %s/%s\n", d.Name, d.Cluster, d.Address, d.Namespace, d.ServiceAccount)
		if f.Service != "" {
			p.Printf("it is an instance of %s.%s.svc.cluster.local\n", f.Service, d.Namespace)
		}
	}
}

func requireRoot() error {
	if os.Geteuid() != 0 {
		return hint.Wrap(hint.Code(errors.New("only root can change this machine's sidecars"), exit.CodeNotAllowed), "run the command with sudo")
	}
	return nil
}

// describe completes the file with what the control plane knows.
func (a *addition) describe(ctx context.Context) error {
	d, err := a.enrollment.Describe(ctx)
	if err != nil {
		return err
	}
	if a.address, err = netip.ParseAddr(d.Address); err != nil {
		return fmt.Errorf("the address of enrollment %s: %w", a.enrollment.Name, err)
	}
	f := &a.file
	f.Enrollment, f.Probe = a.enrollment.Name, cmp.Or(f.Probe, d.Probe, string(mesh.ProbeTCP))
	for _, number := range slices.Sorted(maps.Values(d.Ports)) {
		if port := uint16(number); !slices.Contains(f.Declared(), port) && !slices.Contains(f.ExcludeInboundPorts, port) {
			f.InboundPorts = append(f.InboundPorts, port)
		}
	}
	// Root's commands must reach the control plane while the sidecar is down.
	if f.AllUsers {
		f.ExcludeOutboundRanges = append(f.ExcludeOutboundRanges, controlPlaneRanges(ctx, a.enrollment)...)
	}
	return nil
}

// controlPlaneRanges returns the control plane's IPv4 addresses whose port would be captured, such as a load balancer's 443.
func controlPlaneRanges(ctx context.Context, e machine.Enrollment) (ranges []netip.Prefix) {
	var addresses []netip.Addr
	at, _ := transport.Parse(e.ControlPlane) // Describe has connected to it
	for _, endpoint := range at.Endpoints() {
		host, text, _ := net.SplitHostPort(endpoint)
		if port, err := strconv.ParseUint(text, 10, 16); err == nil && !capture.IsControlPlanePort(uint16(port)) {
			found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", host) // without any, the connections pass through the sidecar
			addresses = append(addresses, found...)
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	for _, address := range slices.Compact(addresses) {
		ranges = append(ranges, netip.PrefixFrom(address.Unmap(), 32))
	}
	return ranges
}

// check chooses the port offset, and finds what would break the sidecar. It changes nothing.
func (a *addition) check(flags addFlags, warn func(error)) error {
	f := &a.file
	ssh := capture.UnconfiguredSSHPorts()
	if f.AllUsers {
		f.ExcludeInboundPorts, f.ExcludeOutboundPorts = append(f.ExcludeInboundPorts, ssh...), append(f.ExcludeOutboundPorts, ssh...)
	}
	if err := f.Validate(); err != nil {
		return exit.Usagef("%v", err)
	}
	others, err := sidecarfile.List(machine.SidecarsDir)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(others, func(other sidecarfile.File) bool { return other.Name == f.Name }); i >= 0 {
		if !flags.offsetGiven {
			f.PortOffset = others[i].PortOffset
		}
		if others[i].Format() != f.Format() {
			return hint.Wrapf(hint.Code(fmt.Errorf("this machine already has a sidecar %s with other settings", f.Name), "already_exists"),
				"edit %s, or first run: isthmus workload remove %s", sidecarfile.Path(machine.SidecarsDir, f.Name), f.Name)
		}
		a.repeated, others = true, slices.Delete(others, i, i+1)
	}
	if a.host, err = capture.Inspect(*f, machine.SidecarsDir); err != nil {
		return err
	}
	a.host.SSHPorts = append(a.host.SSHPorts, ssh...)
	if err := cmp.Or(hostrun.CheckNotRunning(f.Name), capture.CheckConflicts(*f, a.host, others), a.chooseOffset(flags.offsetGiven, others)); err != nil {
		return err
	}
	for _, err := range []error{
		capture.CheckApplication(*f, a.host, a.address), capture.CheckFirewall(*f, a.host, a.address), capture.CheckOutbound(*f, machine.SidecarsDir),
	} {
		if err != nil && !flags.force {
			return hint.Wrap(err, strings.TrimPrefix(hint.Of(err)+"; --force skips this check", "; "))
		} else if err != nil {
			warn(err)
		}
	}
	if first := a.host.Nameservers[0]; !first.Is4() {
		warn(hint.Wrap(fmt.Errorf("queries to the DNS server %s are not captured, so mesh names may not resolve", first), "list an IPv4 server first in /etc/resolv.conf"))
	}
	return nil
}

func (a *addition) chooseOffset(given bool, others []sidecarfile.File) (err error) {
	if a.repeated { // its own sidecar may have the ports
		return nil
	}
	if !given {
		a.file.PortOffset, err = capture.ChooseOffset(a.file, others)
		return err
	}
	for _, other := range others {
		if other.PortOffset == a.file.PortOffset {
			return hint.Wrap(hint.Code(fmt.Errorf("sidecar %s already has the port offset %d", other.Name, other.PortOffset), "port_in_use"), "omit --port-offset")
		}
	}
	return capture.CheckPorts(a.file)
}
