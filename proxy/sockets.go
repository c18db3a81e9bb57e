package proxy

import (
	"fmt"
	"net"
	"os"
	"path/filepath"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
)

// sockets are where the agent and its neighbours are found: paths in the folder of sockets, but for the control plane.
type sockets struct {
	workload transport.Address // of the control plane, which may be elsewhere
	dir      string            // of this proxy, 0700
	agent    string            // HTTP, served by the agent
	envoy    string            // Envoy's admin
	ads      string            // ADS, served by the agent for Envoy
	svid     string            // the SPIFFE Workload API, served by the agent; not longer than those that Envoy's bootstrap checks
	reset    reset.Socket
}

func newSockets(runDir, instance string, controlPlane transport.Address) sockets {
	dir := filepath.Join(runDir, "proxy", instance)
	if controlPlane == (transport.Address{}) {
		controlPlane = transport.Unix(filepath.Join(runDir, "workload.sock"))
	}
	return sockets{
		workload: controlPlane,
		dir:      dir,
		agent:    filepath.Join(dir, "agent.sock"),
		envoy:    filepath.Join(dir, "envoy.sock"),
		ads:      filepath.Join(dir, "ads.sock"),
		reset:    reset.Socket(filepath.Join(dir, "reset.sock")),
		svid:     filepath.Join(dir, "svid.sock"),
	}
}

// listen makes a Unix socket of mode 0600 at path. What a killed agent left there is replaced; one that still answers is
// another agent's.
func listen(path string) (net.Listener, error) {
	l, err := netlisten.Private(path)
	if hint.CodeOf(err) == "socket_in_use" {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("socket %s is in use by another process", path), "in_use"),
			"another proxy with this name is running; stop it first, or choose another instance name")
	} else if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(true)
	return l, nil
}

func (a *Agent) listenADS() (net.Listener, error) {
	if a.cfg.listening != nil {
		return a.cfg.listening(a.sockets.ads)
	}
	return listen(a.sockets.ads)
}

func (a *Agent) listenWorkloadAPI() (net.Listener, error) {
	if a.cfg.WorkloadSocket == "" {
		return listen(a.sockets.svid)
	}
	l, err := listen(a.cfg.WorkloadSocket)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(a.cfg.WorkloadSocket, 0o666); err != nil {
		l.Close()
		return nil, fmt.Errorf("make the Workload API socket accessible to all containers: %w", err)
	}
	return l, nil
}
