package machine

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// onMachine returns the commands that run on the machine itself.
func onMachine(g *command.Globals) []*cobra.Command {
	return []*cobra.Command{newEnroll(g), newLeave(g)}
}

type enrollFlags struct {
	token, name, role, address, zone string
	replace                          bool
}

type enrolledDoc struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	grantDoc
	// Unit is the systemd unit that was started, if any.
	Unit string `json:"unit,omitempty"`
}

func newEnroll(g *command.Globals) *cobra.Command {
	var f enrollFlags
	c := &cobra.Command{
		Use: "enroll --token T", Short: "Enroll this machine with a token",
		Long: `Enrolls this machine with the control plane that created the token. Run it as root. The enrollment
is stored in ` + machine.DefaultDir + ` and lasts until it is revoked or expires.

With a token for a gateway, the command also enables and starts the gateway's systemd unit. With a
token for sidecars, continue with 'isthmus workload add' or 'isthmus workload run'. To give a
machine a second identity, enroll it again with another token and --name.

--replace enrolls the machine again with the same identity, for example after a revocation. It keeps
the name, --address, --zone and sidecars, and restarts the sidecars.

If the command is interrupted, run it again with the same token.`,
		Example: "  sudo isthmus machine enroll --token - < token.txt", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			request, err := f.request(g)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), g.Timeout)
			defer cancel()
			e, err := machine.Enroll(ctx, machine.Dir(g.Env), request)
			if err != nil {
				return err
			}
			if err := restartSidecars(c.Context(), g, e, f.replace); err != nil {
				return err
			}
			doc := enrolledDoc{Name: e.Name, Cluster: e.Cluster, grantDoc: grantOf(request.Token.GetGrant()), Unit: unitOf(ctx, g, e.Role)}
			if doc.Unit != "" {
				// A restart, because the unit may be running without this enrollment.
				if err := cmp.Or(machine.Systemctl(ctx, "enable", doc.Unit), machine.Systemctl(ctx, "restart", doc.Unit)); err != nil {
					return hint.Wrapf(fmt.Errorf("the machine is enrolled, but its gateway did not start: %w", err), "see journalctl -u %s, then run this command again", doc.Unit)
				}
			}
			return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"machine/" + doc.Name}, Text: doc.print})
		},
	}
	set := c.Flags()
	set.StringVar(&f.token, "token", "", "enrollment token, or - to read it from stdin")
	set.StringVar(&f.name, "name", "", "name of the enrollment, unique in the cluster (default: the host name)")
	set.StringVar(&f.role, "role", "", "fail unless the token is for this role: sidecar, gateway, ingress or egress")
	set.StringVar(&f.address, "address", "", "IPv4 address at which the cluster's other proxies reach this machine (default: the one from which it reaches the control plane)")
	set.StringVar(&f.zone, "zone", "", "zone of the machine's workloads")
	set.BoolVar(&f.replace, "replace", false, "replace this machine's enrollment with the same identity, and keep its sidecars")
	command.Must(c.MarkFlagRequired("token"))
	return c
}

func (d enrolledDoc) print(p *terminal.Printer) {
	p.Printf("machine %s enrolled in cluster %s with role %s as %s/%s\n", d.Name, d.Cluster, d.Role, d.Namespace, d.ServiceAccount)
	switch {
	case d.Unit != "":
		p.Printf("%s is enabled and started\n", d.Unit)
	case d.Role == string(mesh.Sidecar):
		p.Progressf("next, add a service with 'isthmus workload add', or run a command with 'isthmus workload run'")
	default:
		p.Progressf("next, start the gateway: isthmus-proxy %s --machine --run DIR --dir DIR", machine.KindOf(d.Role))
	}
}

// request validates the flags and reads the token. It changes nothing.
func (f enrollFlags) request(g *command.Globals) (machine.Request, error) {
	r := machine.Request{Name: f.name, Address: f.address, Zone: f.zone, UID: -1, GID: -1, Replace: f.replace}
	if r.Name == "" {
		host, _ := os.Hostname() // an empty name is rejected below
		r.Name, _, _ = strings.Cut(strings.ToLower(host), ".")
	}
	if !mesh.IsLabel(r.Name) {
		return r, hint.Wrap(exit.Usagef("the machine name %q is not a DNS-1123 label", r.Name), "set --name to at most 63 characters from a-z, 0-9 and '-'")
	}
	if ip, err := netip.ParseAddr(f.address); f.address != "" && (err != nil || !ip.Is4() || !ip.IsGlobalUnicast()) {
		return r, exit.Usagef("--address %q is not an IPv4 address that other machines can reach", f.address)
	}
	if f.zone != "" && !mesh.IsSubdomain(f.zone) {
		return r, exit.Usagef("--zone %q is not a DNS-1123 name", f.zone)
	}
	text, err := textfile.Token([]byte(f.token))
	if f.token == "-" {
		text, err = g.ReadToken("token", "-")
	}
	if err == nil {
		r.Token, err = machine.ParseToken(text)
	}
	if err != nil {
		return r, err
	}
	grant := r.Token.GetGrant()
	for _, field := range [][3]string{{"role", f.role, grant.GetRole()}, {"namespace", g.Namespace, grant.GetNamespace()}} {
		if what, want, have := field[0], field[1], field[2]; want != "" && want != have {
			return r, hint.Wrapf(hint.Code(fmt.Errorf("the token is for %s %s, not %s", what, have, want), "token_mismatch"),
				"the token is still unused; create another with: isthmus machine token create --%s %s", what, want)
		}
	}
	if u, err := user.Lookup(machine.User(machine.KindOf(grant.GetRole()))); err == nil && os.Geteuid() == 0 {
		r.UID, _ = strconv.Atoi(u.Uid) // always numbers on Linux
		r.GID, _ = strconv.Atoi(u.Gid)
	}
	same := machine.Filter{Name: f.name, Role: machine.KindOf(grant.GetRole()), Namespace: grant.GetNamespace(), ServiceAccount: grant.GetServiceAccount()}
	if old, err := machine.Find(machine.Dir(g.Env), same); err == nil && f.replace {
		r.Name = old.Name // its gateway may have the ports
		return r, nil
	}
	r.Check = func() error { return checkPorts(r.Token) }
	return r, nil
}

// restartSidecars makes the running sidecars of a replaced enrollment use the new one.
func restartSidecars(ctx context.Context, g *command.Globals, e machine.Enrollment, replaced bool) error {
	if !replaced || machine.Dir(g.Env) != machine.DefaultDir {
		return nil
	}
	for _, name := range sidecarfile.Using(machine.SidecarsDir, e.Name) {
		unit := "isthmus-sidecar@" + name + ".service"
		if !machine.HasUnit(ctx, unit) {
			g.Printer.Progressf("restart sidecar %s", name)
		} else if err := machine.Systemctl(ctx, "try-restart", unit); err != nil {
			return hint.Wrapf(fmt.Errorf("the machine is enrolled, but sidecar %s did not restart: %w", name, err),
				"see journalctl -u %s, then run this command again", unit)
		}
	}
	return nil
}

// checkPorts fails if the east-west gateway could not listen.
func checkPorts(t *adminpb.MachineToken) error {
	for _, port := range t.GetGatewayPorts() {
		l, err := net.Listen("tcp4", fmt.Sprintf(":%d", port))
		if err != nil {
			return hint.Wrapf(hint.Code(fmt.Errorf("the east-west gateway needs port %d: %w", port, err), "port_in_use"),
				"the token is still unused; stop the process that 'ss -ltnp sport = :%d' shows", port)
		}
		l.Close()
	}
	return nil
}

// unitOf returns the systemd unit of a gateway's role, or "" if this machine has none that would use the enrollment.
func unitOf(ctx context.Context, g *command.Globals, role mesh.ProxyKind) string {
	if unit := "isthmus-" + string(role) + ".service"; role != mesh.Sidecar && machine.Dir(g.Env) == machine.DefaultDir && machine.HasUnit(ctx, unit) {
		return unit
	}
	return ""
}
