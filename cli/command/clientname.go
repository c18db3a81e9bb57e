package command

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/clientname"
)

// ClientUsage is the help text of a flag that names a client.
const ClientUsage = "client: a pod, workload, app label, Service or service account, as NAME[.NS][@CLUSTER] or NS/NAME"

// ParseClient is [clientname.Parse] with a usage error.
func ParseClient(text, namespace string) (clientname.Client, error) {
	client, err := clientname.Parse(text, namespace)
	return client, hint.Code(err, exit.CodeUsage)
}

// Instances lists the pods among which a client's name selects. A control plane does not know the pods of other clusters.
func Instances(ctx context.Context, cp Client, of clientname.Client) ([]clientname.Instance, error) {
	if of.Cluster != "" {
		self, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
		if err != nil || self.GetCluster() != string(of.Cluster) {
			return nil, err
		}
	}
	r, err := cp.Inspection.ListWorkloads(ctx, &adminrpc.ListWorkloadsRequest{})
	if err != nil && status.Code(err) != codes.Unimplemented {
		return nil, err
	}
	var all []clientname.Instance
	for _, w := range r.GetItems() {
		all = append(all, clientname.Instance{
			Namespace: w.GetNamespace(), Pod: w.GetName(), Workload: w.GetWorkload(), App: w.GetApp(),
			Account: w.GetServiceAccount(), Services: w.GetServices(),
		})
	}
	return all, nil
}

// ClientIdentity returns the service account of a client in the mesh. A name that selects no pod is that of a service account.
func ClientIdentity(ctx context.Context, cp Client, client clientname.Client) (namespace, account string, err error) {
	all, err := Instances(ctx, cp, client)
	if err != nil {
		return "", "", err
	}
	first, names := client.Names[0], client.Names
	isAccount := first.Type == "" || first.Type == clientname.Account
	if isAccount { // a service account that is in use takes precedence over a workload of the same name
		names = slices.Insert(names, 0, clientname.Name{Type: clientname.Account, Namespace: first.Namespace, Name: first.Name})
	}
	if found := clientname.Select(all, names...); len(found) > 0 {
		return found[0].Namespace, found[0].Account, nil
	}
	inUse := func(i clientname.Instance) bool { return i.Namespace == first.Namespace }
	if last := names[len(names)-1]; isAccount && first.Type != last.Type && len(all) > 0 && !slices.ContainsFunc(all, inUse) {
		first, isAccount = last, false // in deploy/NAME, "deploy" is no namespace of this cluster
	}
	if !isAccount {
		err := hint.Code(fmt.Errorf("%s %s/%s has no pod in this cluster", first.Type, first.Namespace, first.Name), "no_such_workload")
		return "", "", hint.Wrap(err, "name the client by its service account: serviceaccount/NAME.NAMESPACE[@CLUSTER]")
	}
	return first.Namespace, first.Name, nil
}
