package proxy

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
)

// backends says which Services select which pods.
type backends struct{ adminrpc.InspectionClient }

func (backends) ListWorkloads(
	context.Context, *adminrpc.ListWorkloadsRequest, ...grpc.CallOption,
) (*adminrpc.ListWorkloadsResponse, error) {
	return &adminrpc.ListWorkloadsResponse{Items: []*adminrpc.WorkloadSummary{
		{Namespace: "default", Name: "web-5f7c9d-q4q4q", Services: []string{"web"}},
		{Namespace: "default", Name: "web-5f7c9d-x2b4q", Services: []string{"admin", "web"}},
		{Namespace: "shop", Name: "web-v2-6b8d-z9z9z", Services: []string{"web"}},
		{Namespace: "shop", Name: "db-0", Services: []string{"db"}},
	}}, nil
}

func TestSelectProxies(t *testing.T) {
	for arg, want := range map[string]string{
		"deployment/web":            "default/web-5f7c9d-x2b4q default/web-5f7c9d-q4q4q",
		"deploy/web-v2.shop":        "shop/web-v2-6b8d-z9z9z",
		"deployment/web.shop":       "",
		"sts/db.shop":               "shop/db-0",
		"pod/db-0.shop":             "shop/db-0",
		"db-0.shop":                 "shop/db-0",
		"shop/db-0":                 "shop/db-0",
		"jobs/night":                "jobs/night", // a namespace
		"svc/web":                   "default/web-5f7c9d-x2b4q default/web-5f7c9d-q4q4q",
		"service/web.shop":          "shop/web-v2-6b8d-z9z9z",
		"svc/db":                    "",
		"deployment/w.*.default":    "",
		"deployment/\xff.default":   "",
		"deployment/web/other.shop": "",
	} {
		all := []*adminpb.Proxy{{Instance: "default/web-5f7c9d-q4q4q"}}
		for _, name := range []string{"default/web-5f7c9d-x2b4q", "shop/web-v2-6b8d-z9z9z", "shop/db-0", "jobs/night"} {
			all = append(all, &adminpb.Proxy{Instance: name, Connected: true})
		}
		found, err := selectProxies(t.Context(), &command.Globals{}, command.Client{Inspection: backends{}}, all, []string{arg}, "")
		var names []string
		for _, p := range found {
			names = append(names, p.GetInstance())
		}
		if got := strings.Join(names, " "); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", arg, got, err, want)
		}
	}
}
