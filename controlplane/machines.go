package controlplane

import (
	"context"
	"fmt"
	"net"
	"os/user"
	"strconv"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/replica/forward"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
)

// newEnrollment builds the part that enrolls machines, and adds it to the server for proxies.
func newEnrollment(c Config, settings platform.Settings, store *machines.Store, local *observability.Cluster, core *federation.Core,
	events *event.Ring) *machines.Service {
	now := c.Now
	if now == nil {
		now = time.Now
	}
	service := machines.New(machines.Config{
		Store: store, State: local.State, Joined: func() bool { return local.Membership.Trust() != nil },
		Registry: settings.Machines, Address: settings.MachineAddress, CheckRole: settings.MachineRole,
		Proxies: local.Proxies, Audit: core.OwnAudit(), Events: events, Now: now, Log: loglevel.Of(c.Log, "identity"),
	})
	local.Proxies.ServeEnrollment(service)
	return service
}

// localGateway returns the part that registers the gateway of Config.GatewayUser.
func (r *process) localGateway(service *machines.Service) platform.Part {
	return platform.LeaderOnly(func(ctx context.Context) (err error) {
		listener := r.forwarded(forward.Gateway)
		if listener == nil {
			if listener, err = r.listenGateway(ctx); listener == nil {
				return err
			}
		}
		return service.ServeLocalGateway(ctx, listener)
	})
}

// listenGateway opens the socket for Config.GatewayUser. Without one it returns nil.
func (c Config) listenGateway(ctx context.Context) (net.Listener, error) {
	if c.GatewayUser == "" {
		return nil, nil
	}
	id := c.GatewayUser
	if u, err := user.Lookup(id); err == nil {
		id = u.Uid
	}
	uid, err := strconv.ParseUint(id, 10, 32)
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("--gateway-user: user %q does not exist", c.GatewayUser), "create the user, or specify a numeric user ID")
	}
	return machines.ListenLocalGateway(ctx, c.socket(adminrpc.GatewaySocket), uint32(uid), c.Log)
}

// afterCalls returns a function whose nth call calls then.
func afterCalls(n int32, then func()) func() {
	var calls atomic.Int32
	return func() {
		if calls.Add(1) == n {
			then()
		}
	}
}
