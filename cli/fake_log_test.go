package cli_test

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
)

// LogLevels has two subsystems, whatever is set.
func (f *fake) LogLevels(context.Context, *adminpb.LogLevelsRequest) (*adminpb.LogLevelsResponse, error) {
	return &adminpb.LogLevelsResponse{Levels: map[string]string{"xds": "debug", "world": "info"}}, nil
}
