package standalone

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
)

// machineAddress returns where machines reach the port for proxies.
func (c *cluster) machineAddress(context.Context) (string, error) {
	host, port, _ := net.SplitHostPort(c.Listen) // machineRole has required it
	if ip, err := netip.ParseAddr(host); host != "" && (err != nil || !ip.IsUnspecified()) {
		return c.Listen, nil
	}
	ip, err := transport.PrimaryAddress()
	if err != nil {
		return "", hint.Wrap(hint.Code(err, "no_address"), "specify where machines reach the control plane: --control-plane HOST:"+port)
	}
	return net.JoinHostPort(ip.String(), port), nil
}

// machineRole returns an error if a proxy on another machine could not work with this control plane's listeners.
func (c *cluster) machineRole(role mesh.ProxyKind) error {
	const fix = "add %s to the control plane's options (/etc/isthmus/controlplane.conf) and restart it%s"
	switch {
	case c.Listen == "":
		return hint.Wrapf(hint.Code(errors.New("the control plane has no TCP port for proxies on other machines"), "not_listening"), fix, "--listen :15012", "")
	case role == mesh.EastWest && !c.FederationListen.IsValid():
		err := errors.New("the control plane has no TCP port to which an east-west gateway on another machine can forward other clusters")
		return hint.Wrapf(hint.Code(err, "not_listening"), fix, "--federation-listen IP:15013", "; a gateway on the control plane's own machine needs no token")
	}
	return nil
}

// federationAddress returns where gateways forward other control planes.
func (c *cluster) federationAddress() string {
	if c.FederationListen.IsValid() {
		return c.FederationListen.String()
	}
	return c.socket(FederationSocket)
}

func (c *cluster) listenFederation(ctx context.Context) (net.Listener, error) {
	if c.FederationListen.IsValid() {
		return transport.ListenTCP(ctx, c.federationAddress())
	}
	listener, err := netlisten.Private(c.federationAddress())
	if err != nil || !c.SharedSockets {
		return listener, err
	}
	// It grants no more than the gateway's own port does.
	if err := os.Chmod(c.federationAddress(), 0o666); err != nil {
		return nil, errors.Join(fmt.Errorf("open the federation socket to the gateway's user: %w", err), listener.Close())
	}
	return listener, nil
}
