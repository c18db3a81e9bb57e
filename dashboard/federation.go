package dashboard

import (
	"context"
	"fmt"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
)

func readFederation(ctx context.Context, c clients, _ ask) (any, error) {
	s, err := c.federation.Status(ctx, &adminpb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	members, err := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	tokens, err := c.federation.ListTokens(ctx, &adminpb.ListTokensRequest{})
	if err != nil {
		return nil, err
	}
	links, err := c.trust.ListLinks(ctx, &adminpb.ListLinksRequest{})
	return view.FederationOf(fmt.Sprintf("%d.%d", s.GetDocumentTerm(), s.GetDocumentSeq()), s, members, tokens, links), err
}
