package dashboard

import (
	"context"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
)

func readProblems(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.Check(ctx, &adminpb.CheckRequest{Problems: true, Recent: true})
	return adminjson.ProblemReportOf(r.GetProblems()), err
}

func readIngress(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.Stat(ctx, &adminpb.StatRequest{Kind: "ingress"})
	return view.IngressOf(r), err
}
