package cli_test

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
)

// platform is a Kubernetes cluster whose control plane listens on a local socket.
type platform struct {
	command.Platform // the methods that this test does not call
	socket           string
}

func (p *platform) DialAdmin(ctx context.Context) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "unix", p.socket)
}

func (p *platform) DialMetrics(context.Context) (net.Conn, error) { return nil, net.ErrClosed }

func (p *platform) Write(context.Context, []*adminpb.Write) error { return nil }

// in runs a command line against the platform.
func (p *platform) in(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	code = cli.Run(t.Context(), cli.Config{
		Config:   command.Config{In: strings.NewReader(""), Out: &out, Err: &errs, Env: func(string) string { return "" }, DefaultSocket: "/nonexistent"},
		Platform: func(command.Kubernetes) (command.Platform, error) { return p, nil },
	}, args)
	return out.String(), errs.String(), code
}

// TestContext: every command speaks to the control plane in a cluster that --context names, and to one of them.
func TestContext(t *testing.T) {
	socket, _ := startFake(t, t.TempDir())
	p := &platform{socket: socket}
	if out, errs, code := p.in(t, "--context", "east", "cluster", "list", "-o", "name"); code != 0 || !strings.Contains(out, "cluster/west") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
	if _, errs, code := p.in(t, "--context", "east", "--admin", socket, "cluster", "list"); code != exit.Usage || !strings.Contains(errs, "cannot be combined") {
		t.Errorf("two control planes: exit %d, %q", code, errs)
	}
}
