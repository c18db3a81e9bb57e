package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

const (
	// drainPatience is how long drain and undrain wait unless --timeout is set.
	drainPatience = 2 * time.Minute
	drainPoll     = time.Second
)

func newClusterDrain(g *command.Globals) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "drain",
		Short: "Move traffic away from this cluster",
		Long: `Moves new requests and connections for this cluster's exported services to the other clusters that
export them. That includes the traffic of this cluster's own clients and ingress gateways. The cluster
remains a last resort. Clients stay if a boundary or an AuthorizationPolicy keeps them out of the others.

The command shows where the traffic will go and what cannot move, and asks for confirmation. It then
waits until no traffic that can move has arrived for 4 seconds. If that takes more than 2 minutes or
--timeout, it exits with code 75, and the cluster stays drained. Run it again to go on waiting.
If another cluster denies clients that have moved, the command fails, and the cluster stays drained too.

The drain lasts until 'isthmus cluster undrain', and does not need the authority cluster.`,
		Example: "  isthmus --context west cluster drain",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d := &drainer{g: g, drained: true}
			defer d.disconnect()
			if err := d.confirm(c.Context(), yes); err != nil {
				return err
			}
			return d.run(c.Context(), g.Patience(c, drainPatience))
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return c
}

func newClusterUndrain(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "undrain",
		Short:   "Let traffic return to this cluster",
		Long:    "Ends a drain, and waits until every connected member has acknowledged that.",
		Example: "  isthmus --context west cluster undrain",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d := &drainer{g: g}
			defer d.disconnect()
			return d.run(c.Context(), g.Patience(c, drainPatience))
		},
	}
}

// drainer runs one drain or undrain command.
type drainer struct {
	g       *command.Globals
	drained bool                          // the state to reach
	service mesh.ServiceName              // zero for the whole cluster
	before  *adminrpc.DrainStatusResponse // the preview; nil for undrain
	client  adminrpc.DrainClient          // nil while disconnected
	members adminrpc.FederationClient
	close   func() error
	carried command.Carried
}

func (d *drainer) isWhole() bool { return d.service == mesh.ServiceName{} }

func (d *drainer) disconnect() {
	if d.client != nil {
		_ = d.close() // nothing is in flight
		d.client = nil
	}
}

// call connects if necessary, and runs one RPC with the usual timeout.
func (d *drainer) call(ctx context.Context, rpc func(context.Context) error) error {
	if d.client == nil {
		conn, err := d.g.Connect(ctx)
		if err != nil {
			return err
		}
		d.client, d.members, d.close = adminrpc.NewDrainClient(conn), adminrpc.NewFederationClient(conn), conn.Close
	}
	ctx, cancel := context.WithTimeout(ctx, d.g.Timeout)
	defer cancel()
	return rpc(ctx)
}

func (d *drainer) status(ctx context.Context) (s *adminrpc.DrainStatusResponse, err error) {
	err = d.call(ctx, func(ctx context.Context) (err error) {
		if d.isWhole() {
			s, err = d.client.DrainStatus(ctx, &adminrpc.DrainStatusRequest{})
		} else {
			request := &adminrpc.ServiceDrainStatusRequest{Namespace: d.service.Namespace, Name: d.service.Name}
			s, err = d.client.ServiceDrainStatus(ctx, request)
		}
		return err
	})
	return s, err
}

// confirm shows the preview and asks. It leaves it to the control plane to reject a cluster that is in no federation.
func (d *drainer) confirm(ctx context.Context, yes bool) (err error) {
	if d.before, err = d.status(ctx); err != nil || d.before.GetCluster() == "" {
		return err
	}
	name := d.before.GetCluster()
	what := "cluster " + name
	printDrainPreview(&terminal.Printer{Out: d.g.Printer.Err, Err: d.g.Printer.Err}, d.before)
	if d.isWhole() {
		err = d.call(ctx, func(ctx context.Context) (err error) {
			d.carried, err = command.CarriedBy(ctx, d.members, name)
			return err
		})
	} else {
		what = fmt.Sprintf("service %s in %s", d.service, what)
		err = checkServiceDrain(d.service, d.before)
	}
	if err != nil {
		return err
	}
	for _, line := range d.carried.Lines(name) {
		d.g.Printer.Progressf("warning: a drain does not move the traffic that this hub carries: %s", line)
	}
	switch {
	case yes || d.before.GetDrained():
		return nil
	case !terminal.IsTerminal(d.g.In):
		err := fmt.Errorf("drain %s: confirmation is required, but stdin is not a terminal", what)
		return hint.Wrap(hint.Code(err, exit.CodeNotAllowed), "nothing was changed; pass --yes to confirm")
	}
	return d.g.Confirm(ctx, "drain "+what+"?")
}

// run sets the flag, waits for its effect and prints the result.
func (d *drainer) run(ctx context.Context, patience time.Duration) error {
	began := time.Now()
	err := d.call(ctx, func(ctx context.Context) (err error) {
		if d.isWhole() {
			_, err = d.client.SetDrained(ctx, &adminrpc.SetDrainedRequest{Drained: d.drained})
		} else {
			request := &adminrpc.SetServiceDrainedRequest{Namespace: d.service.Namespace, Name: d.service.Name, Drained: d.drained}
			_, err = d.client.SetServiceDrained(ctx, request)
		}
		return err
	})
	if err != nil {
		return err
	}
	last, waitsFor, err := d.await(ctx, patience)
	if err != nil {
		return err
	}
	denials, undo := drainDenials(last), "isthmus cluster undrain"
	var incomplete error
	if last != nil {
		doc := docOfDrain(d.before, last, waitsFor == "" && denials == "", time.Since(began))
		doc.Carried = d.carried
		name := "cluster/" + doc.Cluster
		if !d.isWhole() {
			name, undo = "service/"+d.service.Name, fmt.Sprintf("isthmus service undrain %s -n %s", d.service.Name, d.service.Namespace)
			incomplete = doc.addService(d.service, last)
		}
		if err := d.g.Printer.Print(terminal.View{Doc: doc, Names: []string{name}, Text: doc.print}); err != nil {
			return err
		}
	}
	if denials != "" {
		return hint.Wrap(hint.Code(errors.New("the drain has moved traffic into a denial: "+denials), "drain_denied"),
			"run '"+undo+"' to bring it back, then allow those clients in the other cluster; 'isthmus edges' lists the denials")
	}
	if waitsFor == "" {
		return incomplete
	}
	return hint.Wrap(hint.Code(fmt.Errorf("timed out after %s, waiting for %s", patience, waitsFor), exit.CodeTimeout),
		"the change is stored and stays in effect; run 'isthmus check' in the clusters named, or repeat the command to go on waiting")
}

// await polls until nothing is left to wait for or patience has passed. It outlasts a restart of the control plane.
func (d *drainer) await(parent context.Context, patience time.Duration) (last *adminrpc.DrainStatusResponse, waitsFor string, err error) {
	ctx, cancel := context.WithTimeout(parent, patience)
	defer cancel()
	waitsFor = "the control plane"
	for reported := ""; ctx.Err() == nil; backoff.Sleep(ctx, drainPoll) {
		s, err := d.status(ctx)
		switch {
		case err == nil && s.GetDrained() != d.drained && !d.isWhole() && last == nil: // it has not seen the annotation yet
		case err == nil && s.GetDrained() != d.drained && !d.isWhole():
			return nil, "", hint.Wrap(hint.Code(fmt.Errorf("the ServiceExport %s was changed back", d.service), "drain_reversed"),
				"if a GitOps tool manages it, set the annotation "+settings.Drain.Key+" in Git")
		case err == nil && s.GetDrained() != d.drained:
			return nil, "", hint.Wrap(hint.Code(errors.New("another command has reversed this one"), "drain_reversed"),
				"find out who with: isthmus trust audit --own")
		case err == nil:
			if last, waitsFor = s, drainWaitsFor(s); waitsFor == "" || drainDenials(s) != "" {
				return last, waitsFor, nil
			}
		case backoff.ContextErr(ctx) != nil:
		case hint.CodeOf(err) == exit.CodeUnreachable || status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded:
			waitsFor = "the control plane"
			d.disconnect()
		default:
			return nil, "", err
		}
		if waitsFor != reported {
			reported = waitsFor
			d.g.Printer.Progressf("waiting for %s", waitsFor)
		}
	}
	return last, waitsFor, parent.Err()
}
