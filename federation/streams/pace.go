package streams

import (
	"context"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
)

// Limits on the messages of one member other than catalogues, which have their own. A message costs one token, one more
// for each document and one for every 32 KiB. The burst covers all retained documents of a small federation, and the
// largest message.
const (
	tokensPerSecond, tokensAtOnce = 100, 2500
	bytesPerToken                 = 32 << 10
)

// pace waits until the member may send m. The stream is not read meanwhile, so the sender waits too.
func pace(ctx context.Context, limit *rate.Limiter, m *cataloguepb.SubscribeResponse) error {
	if m.GetSnapshot() != nil || m.GetDelta() != nil {
		return nil
	}
	cost := 1 + len(m.GetDocuments().GetChain()) + proto.Size(m)/bytesPerToken
	return limit.WaitN(ctx, min(cost, tokensAtOnce))
}
