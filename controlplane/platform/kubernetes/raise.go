package kubernetes

import (
	"context"

	"isthmus.dev/isthmus/mesh/dataformat"
)

// raiseFormat implements platform.Settings.RaiseFormat.
func (c *cluster) raiseFormat(_ context.Context, format int) error {
	marker, err := c.leaders.Read(dataformat.Name)
	if err != nil {
		return err
	}
	if held, err := dataformat.Parse(stateSecrets, marker); err != nil || held >= format {
		return err
	}
	return c.leaders.Write(dataformat.Name, dataformat.MarkerOf(format))
}
