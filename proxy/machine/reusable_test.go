//go:build linux && integration

package machine_test

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestReusableTokenIsBoundedAndItsMachinesExpire(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for what, r := range map[string]*adminpb.CreateMachineTokenRequest{
		"more than 90 days":           {MaxMachines: 1, TtlSeconds: 91 * 86400},
		"more than a cluster's limit": {MaxMachines: 2001, TtlSeconds: 60},
		"an expiry within a restart":  {MaxMachines: 1, TtlSeconds: 60, ExpireAfterSeconds: 59},
		"a single use that expires":   {TtlSeconds: 60, ExpireAfterSeconds: 60},
		"east-west gateways":          {MaxMachines: 1, TtlSeconds: 60, Grant: &adminpb.MachineGrant{Role: "gateway"}},
	} {
		_, err := c.CreateMachineToken(t.Context(), r)
		wantCode(t, what, err, "usage")
	}
	create := func(limit uint32, expireAfter int64) *adminpb.MachineToken {
		response, err := c.CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{
			Grant: web, MaxMachines: limit, TtlSeconds: 30 * 86400, ExpireAfterSeconds: expireAfter,
		})
		must(t, err)
		return response.GetToken()
	}
	short, long, dir := create(2, 60), create(5, 3600), t.TempDir()
	gone := c.serving(t, at("1", "01"), dir, "gone", short)
	alive := c.serving(t, at("2", "02"), t.TempDir(), "alive", short)
	c.serving(t, at("3", "03"), t.TempDir(), "reused", long)
	c.serving(t, at("4", "04"), t.TempDir(), "pet", c.token(t, web))
	fails(t, "a third machine", "third", short, "too_many")
	fails(t, "the name of a machine that was just seen", "reused", long, "already_exists")
	if got := c.check(t, "machine-tokens"); !strings.Contains(got, "2 of 2 in use") {
		t.Errorf("the check of a full token is %q", got)
	}

	c.stop()
	c.start(t)
	await(t, "the disconnected machine expires", func() bool {
		c.ahead.Store(min(c.ahead.Load()+int64(time.Second), int64(140*time.Second)))
		_, err := alive.Describe(t.Context())
		must(t, err)
		return c.listed(t, "gone") == nil
	})
	if entry := c.entry(t, "gone"); entry != "" {
		t.Errorf("the entry of an expired machine remains: %s", entry)
	}
	c.wantAt(t, "a machine of a single-use token", "pet", "4")
	c.wantAt(t, "a machine with a longer expiry", "reused", "3")
	wantCode(t, "an expired machine", register(t, gone, &workload{Name: "gone"}), "not_enrolled")
	back, err := enrollOn(t, at("1", "01"), dir, "gone", short, true)
	must(t, err)
	must(t, register(t, back, &workload{Name: "gone"}))
	c.serving(t, at("5", "05"), t.TempDir(), "reused", long)
	c.wantAt(t, "a host name that the cloud has reused", "reused", "5")

	_, err = c.RevokeMachineToken(t.Context(), &adminpb.RevokeMachineTokenRequest{Id: long.GetId()})
	must(t, err)
	fails(t, "a revoked token", "late", long, "token_revoked")
}
