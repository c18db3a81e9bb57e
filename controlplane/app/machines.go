package app

import (
	"context"
	"fmt"
	"os/user"
	"strconv"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/internal/machines"
	"isthmus.dev/isthmus/controlplane/internal/observability"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
)

// newEnrollment builds the part that enrolls machines, and adds it to the server for proxies.
func newEnrollment(c Config, settings platform.Settings, store *machines.Store, local *observability.Cluster, core *peers.Core) *machines.Service {
	now := c.Now
	if now == nil {
		now = time.Now
	}
	service := machines.New(machines.Config{
		Store: store, State: local.State, Joined: func() bool { return local.Membership.Trust() != nil },
		Registry: settings.Machines, Address: settings.MachineAddress, CheckRole: settings.MachineRole,
		Proxies: local.Proxies, Audit: core.OwnAudit(), Now: now, Log: levels.Of(c.Log, "identity"),
	})
	local.Proxies.ServeEnrollment(service)
	return service
}

// localGateway returns the part that registers the gateway of Config.GatewayUser.
func localGateway(c Config, service *machines.Service) platform.Part {
	return platform.LeaderOnly(func(ctx context.Context) error {
		if c.GatewayUser == "" {
			return nil
		}
		id := c.GatewayUser
		if u, err := user.Lookup(id); err == nil {
			id = u.Uid
		}
		uid, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return hint.Wrap(fmt.Errorf("--gateway-user: user %q does not exist", c.GatewayUser), "create the user, or specify a numeric user ID")
		}
		return service.ServeLocalGateway(ctx, c.socket(adminrpc.GatewaySocket), uint32(uid))
	})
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
