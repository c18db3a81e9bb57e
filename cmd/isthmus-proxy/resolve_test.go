package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestResolveComparesAddress(t *testing.T) {
	lookup := func(_ context.Context, name string) ([]string, error) {
		if name != "web.shop.svc.clusterset.local." {
			return nil, &net.DNSError{Name: name, Err: "no such host"}
		}
		return []string{"10.96.0.7"}, nil
	}
	for _, c := range []struct{ name, expected, want string }{
		{"web", "10.96.0.7", "resolved web.shop.svc.clusterset.local to 10.96.0.7 <nil>"},
		{"web", "10.96.0.8", "to 10.96.0.7 instead of 10.96.0.8"},
		{"db", "10.96.0.7", "cannot resolve db.shop.svc.clusterset.local: no such host"},
	} {
		if got := fmt.Sprintln(resolveCanary(t.Context(), lookup, c.name+".shop.svc.clusterset.local", c.expected)); !strings.Contains(got, c.want) {
			t.Errorf("%s at %s: got %q, want %q", c.name, c.expected, got, c.want)
		}
	}
}
