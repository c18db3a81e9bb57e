package app

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// movedEvery is how often it is looked whether the gateways are reached elsewhere: where a load balancer is made anew, it has another address.
const movedEvery = 10 * time.Second

// gatewaysFile is there when a person has said where the gateways are: then they are there.
const gatewaysFile = "gateways"

// gateways are where other clusters reach this one: as a person says, or else as the Service of the gateways has it, which may take a while to
// get its address.
func (o *operator) gateways(ctx context.Context, said []string) ([]string, error) {
	if o.registry.kube == nil {
		return said, nil
	}
	if len(said) > 0 {
		return said, o.registry.leaders.Write(gatewaysFile, []byte("said\n"))
	}
	if err := o.registry.leaders.Remove(gatewaysFile); err != nil {
		return nil, err
	}
	for {
		found, pending, err := o.registry.kube.Gateways(ctx)
		if err == nil && pending == "" {
			return found, nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			if err != nil {
				return nil, err
			}
			return nil, hint.Wrap(hint.Code(errors.New(pending), "no_gateway_address"),
				"if the cluster has no load balancer controller, install with --gateway-type nodeport, or set the address with --gateway HOST:PORT")
		}
	}
}

// followGateways has the federation know where the Service of the gateways is reached, until ctx ends.
func (cp *controlPlane) followGateways(ctx context.Context) error {
	ticker := time.NewTicker(movedEvery)
	defer ticker.Stop()
	said := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if cp.world.Snapshot().Trust == nil {
			continue
		}
		if _, err := cp.registry.leaders.Read(gatewaysFile); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		found, pending, err := cp.registry.kube.Gateways(ctx)
		if err == nil && (pending != "" || len(found) == 0) {
			continue // it may be back in a moment, with the address that it had
		} else if err == nil {
			err = cp.peers.Move(ctx, found)
		}
		switch {
		case err == nil:
			said = ""
		case err.Error() != said && ctx.Err() == nil:
			said = err.Error()
			cp.log.Warn("cannot publish the east-west gateway address to other clusters yet", "err", err)
		}
	}
}
