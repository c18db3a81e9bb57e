package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/machine"
)

// registration is how a proxy outside Kubernetes registers its workload and so gets its identity.
type registration struct {
	// machine uses the machine's enrollment, and local the control plane on this machine.
	machine, local bool
	// enrollment selects one by its name.
	enrollment string
	// namespaceGiven is false if the proxy's namespace is only the flag's default.
	namespaceGiven   bool
	account, address string
	service          string
	export           bool
	ports, labels    []string
	// kept is set for an enrolled machine.
	kept *machine.Registration
}

// ingressLabels are those of Istio's ingress gateway, which Gateway resources select.
var ingressLabels = []string{"istio=ingressgateway", "app=istio-ingressgateway"}

func (r *registration) addFlags(f *pflag.FlagSet, kind mesh.ProxyKind) {
	if kind == mesh.Edge {
		return
	}
	if kind == mesh.EastWest {
		f.BoolVar(&r.machine, "machine", false, "register with this machine's enrollment, or else with the control plane in "+machine.ControlPlaneRun+"; --name then has a default")
		return
	}
	f.BoolVar(&r.machine, "machine", false, "register with this machine's enrollment (see 'isthmus machine enroll'); --name then has a default")
	f.BoolVar(&r.local, "register", false, "register with the control plane whose socket is in --run; this needs access to its admin socket")
	f.StringVar(&r.account, "service-account", "", "service account to register")
	f.StringVar(&r.address, "address", "", "IPv4 address to register (default: the machine's)")
	if kind == mesh.Ingress {
		f.StringArrayVar(&r.labels, "label", nil, "label to register, NAME=VALUE; repeatable (default: "+strings.Join(ingressLabels, " and ")+")")
		return
	}
	f.StringArrayVar(&r.labels, "label", nil, "label to register, NAME=VALUE; repeatable")
	f.StringVar(&r.service, "service", "", "service to register the instance with; created if it does not exist")
	f.StringArrayVar(&r.ports, "port", nil, "port of that service, NAME:PORT[:http|grpc|tcp]; repeatable")
	f.BoolVar(&r.export, "export", false, "export that service to the other clusters")
}

// register makes the agent register its workload whenever it starts, if the flags ask for that.
func (o *options) register() error {
	r := &o.registration
	described := r.account+r.address+r.service != "" || r.export || len(r.ports)+len(r.labels) > 0
	given := o.tokenFD >= 0 || o.kubernetes != "" // the identity comes from elsewhere
	switch {
	case r.machine && r.local, (r.machine || r.local) && given:
		return &usageError{errors.New("use only one of --machine, --register, --token-fd and --kubernetes")}
	case described && !r.machine && !r.local:
		return &usageError{errors.New("--service-account, --address, --label, --service, --port and --export need --machine or --register")}
	case o.agent.Instance == "" && !r.machine:
		return &usageError{errors.New(`required flag "name" not set`)}
	case given:
		return nil
	}
	registrar, err := o.registrar()
	if registrar == nil {
		return err
	}
	request, err := o.workload(registrar)
	if err != nil {
		return err
	}
	e, enrolled := registrar.(machine.Enrollment)
	if !enrolled {
		o.agent.Register = func(ctx context.Context) ([]byte, error) { return registrar.Register(ctx, request) }
		return nil
	}
	if r.kept, err = machine.NewRegistration(e, request, o.agent.StateDir, o.agent.Log); err != nil {
		return err
	}
	r.kept.AwaitNetwork(context.Background())
	o.agent.Register = r.kept.Register
	return nil
}

// follow keeps an enrolled machine's workload registered until ctx ends. It calls moved when the machine has a new address.
func (r *registration) follow(ctx context.Context, moved func()) error {
	if r.kept == nil {
		return nil
	}
	return r.kept.Follow(ctx, moved)
}

// registrar returns where the proxy registers, or nil if it only has its stored identity. It completes the options that follow from that.
func (o *options) registrar() (machine.Registrar, error) {
	r, gateway := &o.registration, o.agent.Kind == mesh.EastWest
	if r.machine {
		filter := machine.Filter{Name: r.enrollment, Role: o.agent.Kind, ServiceAccount: r.account}
		if r.namespaceGiven {
			filter.Namespace = o.agent.Namespace
		}
		e, err := machine.Find(machine.Dir(os.Getenv), filter)
		if err == nil {
			if e.ControlPlane = cmp.Or(o.address, e.ControlPlane); o.redirect {
				e.Mark = bootstrap.Mark
			}
			o.address, o.agent.Namespace, o.agent.Instance, o.agent.Zone = e.ControlPlane, e.Namespace, cmp.Or(o.agent.Instance, e.Name), cmp.Or(o.agent.Zone, e.Zone)
			return e, nil
		}
		if !gateway || hint.CodeOf(err) != machine.CodeNoEnrollment {
			return nil, err
		}
		o.address = cmp.Or(o.address, "unix://"+filepath.Join(machine.ControlPlaneRun, "workload.sock"))
		o.agent.Instance = cmp.Or(o.agent.Instance, string(mesh.EastWest))
	}
	socket, local := strings.CutPrefix(o.address, "unix://")
	switch {
	case !gateway && !r.local:
		return nil, nil
	case o.address == "":
		return machine.Local(o.agent.RunDir), nil
	case local:
		return machine.Local(filepath.Dir(socket)), nil
	case r.local || r.machine:
		return nil, hint.Wrap(fmt.Errorf("the control plane at %s needs an enrollment", o.address), "run 'isthmus machine enroll', and start the proxy with --machine")
	}
	return nil, nil
}

// workload returns the request that the flags describe.
func (o *options) workload(registrar machine.Registrar) (*adminpb.RegisterWorkloadRequest, error) {
	r := &o.registration
	w := &adminpb.RegisterWorkloadRequest{
		Kind: string(o.agent.Kind), Namespace: o.agent.Namespace, Name: o.agent.Instance, ServiceAccount: r.account, Address: r.address, Zone: o.agent.Zone,
		Service: r.service, Export: r.export, Labels: map[string]string{},
	}
	labels := r.labels
	if e, _ := registrar.(machine.Enrollment); o.agent.Kind == mesh.Ingress && len(labels) == 0 && e.Group == "" && !e.Egress {
		labels = ingressLabels
	}
	for _, text := range labels {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, &usageError{fmt.Errorf("--label %q: want NAME=VALUE", text)}
		}
		w.Labels[name] = value
	}
	for _, text := range r.ports {
		name, rest, _ := strings.Cut(text, ":")
		digits, protocol, _ := strings.Cut(rest, ":")
		number, err := strconv.ParseUint(digits, 10, 16)
		if err != nil || number == 0 {
			return nil, &usageError{fmt.Errorf("--port %q: want NAME:PORT[:http|grpc|tcp], for example http:8000", text)}
		}
		w.Ports = append(w.Ports, &adminpb.WorkloadPort{Name: name, Number: uint32(number), Protocol: protocol})
	}
	return w, nil
}
