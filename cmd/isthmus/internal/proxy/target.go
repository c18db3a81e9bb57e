package proxy

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/internal/cli"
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
}

func parseTarget(g *cli.Globals, arg string) (t target, err error) {
	t.arg = arg
	kind, rest, typed := strings.Cut(arg, "/")
	for _, of := range podSuffixes {
		if typed && slices.Contains(of.kinds, kind) {
			t.namespace, t.name, err = client.ProxyName(g, rest)
			t.pods = regexp.MustCompile("^" + regexp.QuoteMeta(strings.ToValidUTF8(t.namespace+"/"+t.name, "?")) + of.suffix + "$")
			return t, err
		}
	}
	t.namespace, t.name, err = client.ProxyName(g, arg)
	return t, err
}

// among returns the proxies that t names, the connected ones first. A namespace that is named like a kind takes precedence.
func (t target) among(all []*admin.Proxy) ([]*admin.Proxy, error) {
	var connected, others []*admin.Proxy
	for _, p := range all {
		switch instance := p.GetInstance(); {
		case instance == t.arg, t.pods == nil && instance == t.namespace+"/"+t.name:
			return []*admin.Proxy{p}, nil
		case t.pods == nil || !t.pods.MatchString(instance):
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

// resolve returns one proxy of t.
func (t target) resolve(ctx context.Context, cp client.Client) (namespace, name string, err error) {
	if t.pods == nil {
		return t.namespace, t.name, nil
	}
	response, err := cp.Mesh.ProxyStatus(ctx, &admin.ProxyStatusRequest{})
	if err != nil {
		return "", "", err
	}
	found, err := t.among(response.GetProxies())
	if err != nil {
		return "", "", err
	}
	namespace, name, _ = strings.Cut(found[0].GetInstance(), "/")
	return namespace, name, nil
}

// selectProxies narrows all to the proxies that the optional argument names, or else to those of a namespace that is not empty.
func selectProxies(g *cli.Globals, all []*admin.Proxy, args []string, namespace string) ([]*admin.Proxy, error) {
	if len(args) == 0 {
		elsewhere := func(p *admin.Proxy) bool {
			return namespace != "" && !strings.HasPrefix(p.GetInstance(), namespace+"/")
		}
		return slices.DeleteFunc(all, elsewhere), nil
	}
	t, err := parseTarget(g, args[0])
	if err != nil {
		return nil, err
	}
	return t.among(all)
}
