package supervisor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

const (
	// forgetPause is the time between two tries to deregister what is gone.
	forgetPause = time.Second
)

// lend runs a workload for whoever holds the connection: a pod, its sidecar and its
// registration. All three end with the connection, however that ends.
func (s *Supervisor) lend(ctx context.Context, conn control.Conn, r workload.Request) error {
	c, err := s.cluster(r.Cluster)
	if err != nil {
		return err
	}
	p, co, err := s.admit(ctx, c, r)
	if err != nil {
		return err
	}
	err = s.hold(ctx, conn, c, p, co)
	if ctx.Err() != nil {
		return nil // the demo ends, and everything with it
	}
	err = errors.Join(err, s.evict(c, p, co))
	registered := s.deregister(ctx, c, p)
	if registered == nil {
		err = errors.Join(err, c.removePod(p))
	}
	if err != nil {
		_ = conn.Send(control.Reply{Error: control.ErrorOf(err)}) // nobody may be left to tell
	}
	if registered == nil {
		return nil
	}
	conn.Close()
	s.Log.Warn("workload is gone but still registered", "cluster", c.Name, "workload", r.Name, "err", registered)
	return s.forgetLater(ctx, c, p)
}

// admit makes the pod of a workload and takes its name.
func (s *Supervisor) admit(ctx context.Context, c *cluster, r workload.Request) (*pod, *component, error) {
	zone, err := c.zone(r.Zone)
	if err != nil {
		return nil, nil, err
	}
	callers := func(zone string) bool { return r.Name == topology.CallerName(zone) }
	if !mesh.IsLabel(r.Name) || r.Name == gatewayName || r.Name == ingressName || slices.ContainsFunc(c.Zones, callers) {
		return nil, nil, exit.Usagef("workload %q: the name must be a DNS-1123 label that the demo does not already use", r.Name)
	}
	if err := s.wantMember(ctx, c); err != nil {
		return nil, nil, err
	}
	w := Workload{
		Kind: topology.KindSidecar, Namespace: r.Namespace, Name: r.Name, Account: r.Account, Zone: zone,
		Labels: r.Labels, Service: r.Service, Ports: r.Ports, Export: r.Export,
		Probe: r.Probe, MetricsPort: r.MetricsPort, MetricsPath: r.MetricsPath, WorkloadAPI: r.WorkloadAPI,
	}
	p, err := c.addPod(topology.Instance{Name: r.Name}, w)
	if err != nil {
		return nil, nil, err
	}
	// The identity of one that was killed with the demo is another's.
	if err := os.RemoveAll(c.workload(r.Name)); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("prepare the workload's directory: %w", err), c.removePod(p))
	}
	return p, c.addSidecar(p), nil
}

// hold starts the sidecar and does what its holder says, until that one hangs up.
func (s *Supervisor) hold(ctx context.Context, conn control.Conn, c *cluster, p *pod, co *component) error {
	ctx, hungUp := context.WithCancel(ctx)
	defer hungUp()
	leave := make(chan control.Leave)
	go func() {
		defer hungUp()
		for {
			var order control.Leave
			files, err := conn.Receive(&order)
			control.CloseAll(files)
			if err != nil {
				return
			}
			select {
			case leave <- order:
			case <-ctx.Done():
			}
		}
	}()
	if err := s.start(ctx, c, []*component{co}); err != nil {
		if ctx.Err() != nil {
			return nil // nobody waits for it any more
		}
		return err
	}
	made := control.Reply{Pod: p.instance.Name, Address: p.instance.Pod.String()}
	if p.workload.WorkloadAPI {
		made.WorkloadAPI = c.workloadAPI(p.instance.Name)
	}
	if err := conn.Send(made); err != nil {
		return nil
	}
	for withdrawn := p.workload.Service == ""; ; withdrawn = true {
		select {
		case <-ctx.Done():
			return nil
		case order := <-leave:
			var reply control.Reply
			if order.Crashed && withdrawn { // if a Service selects it, the control plane must learn of the crash before the deregistration
				ports, _ := s.health(ctx, control.HealthRequest{Cluster: c.Name, Pod: p.instance.Name})
				withdrawn = len(ports) == 0
			}
			if err := drain(ctx, c.agent(p.instance.Name), order, withdrawn); err != nil {
				reply.Error = control.ErrorOf(err)
			}
			// Not before the drain, or the control plane would take the sidecar's listeners away.
			if !order.KeepRegistered {
				if err := s.deregister(ctx, c, p); err != nil {
					reply.Error = control.ErrorOf(err)
				}
			}
			if err := conn.Send(reply); err != nil {
				return nil
			}
		}
	}
}

// drain withdraws a workload and waits up to the order's limit for its requests. withdrawn is set if no client can still choose it.
func drain(ctx context.Context, agent string, order control.Leave, withdrawn bool) error {
	ask := func(ctx context.Context, method, page string) ([]byte, error) {
		return askAgent(ctx, agent, method, page)
	}
	return workload.Withdrawal{
		Limit: time.Duration(order.LimitMs) * time.Millisecond, Exited: order.Exited, Crashed: order.Crashed, Unlisted: withdrawn,
	}.Run(ctx, ask)
}

// health asks a workload's sidecar which ports of the program answer.
func (s *Supervisor) health(ctx context.Context, r control.HealthRequest) ([]workload.PortHealth, error) {
	c, err := s.cluster(r.Cluster)
	if err != nil {
		return nil, err
	}
	if _, err := c.findPod(r.Pod); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	text, err := askAgent(ctx, c.agent(r.Pod), http.MethodGet, "/health")
	if err != nil {
		return nil, err
	}
	var report workloadpb.HealthReport
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, &report); err != nil {
		return nil, fmt.Errorf("read the sidecar status of %s: %w", r.Pod, err)
	}
	var out []workload.PortHealth
	for _, p := range report.GetPorts() {
		out = append(out, workload.PortHealth{Number: uint16(p.GetPort()), Up: p.GetState() == workloadpb.PortHealth_STATE_UP, LoopbackOnly: p.GetLoopbackOnly()})
	}
	return out, nil
}

// evict kills all that runs in a workload's pod and removes its keys.
func (s *Supervisor) evict(c *cluster, p *pod, co *component) error {
	c.forget(co)
	return errors.Join(c.kill(co), killAll(p.ns), os.RemoveAll(c.workload(p.instance.Name)), os.RemoveAll(c.sockets(p.instance.Name)))
}

// deregister makes the control plane forget a workload.
func (s *Supervisor) deregister(ctx context.Context, c *cluster, p *pod) error {
	ctx, cancel := context.WithTimeout(ctx, registerLimit)
	defer cancel()
	if err := s.Registrar.Deregister(ctx, c.admin(), p.workload.Namespace, p.workload.Name); err != nil {
		err = fmt.Errorf("deregister %s/%s from %s: %w", p.workload.Namespace, p.workload.Name, c.Name, err)
		return hint.Wrap(err, "the demo deregisters it as soon as the control plane responds")
	}
	return nil
}

// forgetLater deregisters a workload that is gone as soon as its control plane
// answers. Until then its name and its address stay taken: both are still known.
func (s *Supervisor) forgetLater(ctx context.Context, c *cluster, p *pod) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(forgetPause):
		}
		if s.deregister(ctx, c, p) == nil {
			return c.removePod(p)
		}
	}
}
