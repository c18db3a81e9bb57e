package root_test

import (
	"context"

	"isthmus.dev/isthmus/api/admin"
)

// LogLevels has two subsystems, whatever is set.
func (f *fake) LogLevels(context.Context, *admin.LogLevelsRequest) (*admin.LogLevelsResponse, error) {
	return &admin.LogLevelsResponse{Levels: map[string]string{"xds": "debug", "world": "info"}}, nil
}
