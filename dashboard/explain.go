package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/clientname"
)

// readExplanation explains the request that from, host, port, path, method and each "header" describe, after each "if".
func readExplanation(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	port, err := strconv.ParseUint(cmp.Or(q.Get("port"), "0"), 10, 16)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "invalid port %q", q.Get("port"))
	}
	r := &adminpb.ExplainRequest{
		From: q.Get("from"), Namespace: q.Get("namespace"), Host: q.Get("host"), Port: uint32(port),
		Path: "/" + strings.TrimPrefix(q.Get("path"), "/"), Method: q.Get("method"),
	}
	if client, _ := clientname.Parse(r.GetFrom(), r.GetNamespace()); len(client.Names) > 0 { // Explain reports a bad name
		r.Namespace = client.Likely().Namespace
	}
	for _, header := range q["header"] {
		name, value, ok := strings.Cut(header, "=")
		if !ok || name == "" {
			return nil, status.Errorf(codes.InvalidArgument, "invalid header %q: use NAME: VALUE", header)
		}
		r.Headers = append(r.Headers, &adminpb.ExplainHeader{Name: strings.ToLower(name), Value: value})
	}
	if r.Changes, err = changesOf(q); err != nil {
		return nil, err
	}
	answer, err := c.mesh.Explain(ctx, r)
	return view.ExplanationOf(answer), err
}

// changesOf reads the changes to simulate.
func changesOf(q url.Values) (out []*adminpb.ExplainChange, err error) {
	for _, text := range q["if"] {
		if strings.HasPrefix(text, "file:") {
			return nil, hint.Wrap(status.Errorf(codes.InvalidArgument, "%s: the dashboard cannot read files", text), "run the command below")
		}
		out = append(out, &adminpb.ExplainChange{Text: text})
	}
	return out, nil
}

func readForecast(ctx context.Context, c clients, a ask) (any, error) {
	changes, err := changesOf(a.said())
	if err != nil {
		return nil, err
	}
	r, err := c.mesh.Forecast(ctx, &adminpb.ForecastRequest{Changes: changes, Namespace: "default"})
	return view.ForecastOf(r), err
}
