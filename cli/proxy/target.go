package proxy

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
)

// generated matches a character of the suffixes that Kubernetes generates for names.
const generated = `[bcdfghjklmnpqrstvwxz2456789]`

// podSuffixes gives what follows an object's name in the names of its pods, by the spellings of its kind.
// The demo numbers the pods of a workload.
var podSuffixes = []struct {
	kinds  []string
	suffix string
}{
	{[]string{"pod", "pods", "po"}, ``},
	{[]string{"deployment", "deployments", "deploy"}, `-(` + generated + `{1,10}-` + generated + `{5}|[0-9]+)`},
	{[]string{"statefulset", "statefulsets", "sts"}, `-[0-9]+`},
	{[]string{"daemonset", "daemonsets", "ds", "replicaset", "replicasets", "rs", "job", "jobs"}, `-` + generated + `{5}`},
}

// A target is the proxy that an argument names: NAME[.NAMESPACE], NAMESPACE/NAME, or TYPE/NAME[.NAMESPACE] as in istioctl.
type target struct {
	arg             string
	namespace, name string
	pods            *regexp.Regexp // matches the instances of TYPE/NAME; nil for the other forms
	service         bool           // TYPE is Service, whose instances only the control plane knows
}

func parseTarget(g *command.Globals, arg string) (t target, err error) {
	t.arg = arg
	kind, rest, typed := strings.Cut(arg, "/")
	if typed && slices.Contains([]string{"service", "services", "svc"}, kind) {
		t.service = true
		t.namespace, t.name, err = command.ProxyName(g, rest)
		return t, err
	}
	for _, of := range podSuffixes {
		if typed && slices.Contains(of.kinds, kind) {
			t.namespace, t.name, err = command.ProxyName(g, rest)
			t.pods = regexp.MustCompile("^" + regexp.QuoteMeta(strings.ToValidUTF8(t.namespace+"/"+t.name, "?")) + of.suffix + "$")
			return t, err
		}
	}
	t.namespace, t.name, err = command.ProxyName(g, arg)
	return t, err
}

// among returns the proxies that t names, the connected ones first. A namespace that is named like a kind takes precedence.
func (t target) among(ctx context.Context, cp command.Client, all []*adminpb.Proxy) ([]*adminpb.Proxy, error) {
	if i := slices.IndexFunc(all, func(p *adminpb.Proxy) bool { return p.GetInstance() == t.arg }); i >= 0 {
		return all[i : i+1], nil
	}
	matches, err := t.matcher(ctx, cp)
	if err != nil {
		return nil, err
	}
	var connected, others []*adminpb.Proxy
	for _, p := range all {
		switch {
		case !matches(p.GetInstance()):
		case p.GetConnected():
			connected = append(connected, p)
		default:
			others = append(others, p)
		}
	}
	if len(connected)+len(others) == 0 {
		err := hint.Code(fmt.Errorf("no proxy matches %s in namespace %s", t.arg, t.namespace), "not_found")
		return nil, hint.Wrap(err, "list the proxies: isthmus proxy status")
	}
	return append(connected, others...), nil
}

// matcher returns a function that reports whether t names an instance, NAMESPACE/NAME.
func (t target) matcher(ctx context.Context, cp command.Client) (func(string) bool, error) {
	if t.pods != nil {
		return t.pods.MatchString, nil
	}
	if !t.service {
		return func(instance string) bool { return instance == t.namespace+"/"+t.name }, nil
	}
	workloads, err := cp.Inspection.ListWorkloads(ctx, &adminrpc.ListWorkloadsRequest{})
	backends := map[string]bool{}
	for _, w := range workloads.GetItems() {
		if w.GetNamespace() == t.namespace && slices.Contains(w.GetServices(), t.name) {
			backends[t.namespace+"/"+w.GetName()] = true
		}
	}
	return func(instance string) bool { return backends[instance] }, err
}

// resolve returns one proxy of t.
func (t target) resolve(ctx context.Context, cp command.Client) (namespace, name string, err error) {
	if t.pods == nil && !t.service {
		return t.namespace, t.name, nil
	}
	response, err := cp.Mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
	if err != nil {
		return "", "", err
	}
	found, err := t.among(ctx, cp, response.GetProxies())
	if err != nil {
		return "", "", err
	}
	namespace, name, _ = strings.Cut(found[0].GetInstance(), "/")
	return namespace, name, nil
}

// selectProxies narrows all to the proxies that the optional argument names, or else to those of a namespace that is not empty.
func selectProxies(
	ctx context.Context, g *command.Globals, cp command.Client, all []*adminpb.Proxy, args []string, namespace string,
) ([]*adminpb.Proxy, error) {
	if len(args) == 0 {
		elsewhere := func(p *adminpb.Proxy) bool {
			return namespace != "" && !strings.HasPrefix(p.GetInstance(), namespace+"/")
		}
		return slices.DeleteFunc(all, elsewhere), nil
	}
	t, err := parseTarget(g, args[0])
	if err != nil {
		return nil, err
	}
	return t.among(ctx, cp, all)
}
