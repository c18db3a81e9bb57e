package tap

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/tappb"
)

// Source shows calls as they happen, at most so many a second, until ctx ends or take fails.
type Source func(ctx context.Context, filter *tappb.Filter, most uint32, take func(*adminpb.TapResponse) error) error
