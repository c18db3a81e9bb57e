package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

// maxAnswer bounds one answer of a control plane, in bytes; the response to the largest apply repeats its objects twice.
const maxAnswer = 320 << 20

// Kubernetes names an API server as kubectl does.
type Kubernetes struct {
	Kubeconfig string // a file; empty: the usual one
	Context    string // empty: the present one
	// Current selects kubectl's current context even if the other fields are empty.
	Current bool
}

// Tunnel reaches a control plane through its cluster's Kubernetes API server.
type Tunnel struct {
	DialAdmin, DialMetrics func(context.Context) (net.Conn, error)
	// Options apply to the gRPC connection to the admin API.
	Options []grpc.DialOption
	// Object returns an object of the cluster as decoded JSON, or nil if it does not exist.
	Object func(ctx context.Context, apiVersion, kind, namespace, name string) (map[string]any, error)
	Pods   Pods
	// Teams serves the users who may not use DialAdmin. It may be nil.
	Teams Teams
}

// Pods reaches other pods through the API server.
type Pods interface {
	// FindPod returns a ready pod of an application that declares the port, or an empty name. An empty namespace means any.
	FindPod(ctx context.Context, namespace, app string, port int) (foundIn, name string, err error)
	DialPod(ctx context.Context, namespace, name string, port int) (net.Conn, error)
}

// InKubernetes reports whether the command uses a Kubernetes cluster: by its flags, or as the [Globals.DefaultContext].
func (g *Globals) InKubernetes() bool { return g.KubernetesByFlag() || g.DefaultContext() != "" }

// Connect opens a connection to the admin API of the control plane that the flags name. It fails at once, with a hint,
// when nothing listens there.
func (g *Globals) Connect(ctx context.Context) (*grpc.ClientConn, error) {
	tunnel, err := g.dialer()
	if err != nil {
		return nil, err
	}
	// The first connection is made here: gRPC would hide why it failed.
	first, err := tunnel.DialAdmin(ctx)
	if tunnel.Teams != nil && hint.CodeOf(err) == exit.CodeNotAllowed {
		if tunnel.DialAdmin, err = g.asTeam(ctx, tunnel.Teams, err); err == nil {
			first, err = tunnel.DialAdmin(ctx)
		}
	}
	if err != nil {
		return nil, err
	}
	var taken atomic.Bool
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		if taken.CompareAndSwap(false, true) {
			return first, nil
		}
		return tunnel.DialAdmin(ctx)
	}
	options := append(rpcerror.ClientOptions(), tunnel.Options...)
	options = append(options, grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)), grpc.WithAuthority("isthmus"))
	conn, err := grpc.NewClient("passthrough:///admin", options...)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to the control plane: %w", err), first.Close())
	}
	return conn, nil
}

// dialer is how the control plane is reached that the flags name: by its socket, with a credential, or through the API server.
func (g *Globals) dialer() (Tunnel, error) {
	if g.InKubernetes() {
		if g.Admin != "" || g.Cluster != "" {
			return Tunnel{}, exit.Usagef("--context and --kubeconfig cannot be combined with --admin or --cluster")
		}
		return g.OpenKubernetes()
	}
	if file := g.CredentialFile(); file != "" {
		return remoteTunnel(file), nil
	}
	socket, err := g.AdminSocket()
	return Tunnel{DialAdmin: func(ctx context.Context) (net.Conn, error) {
		conn, err := dialUnix(ctx, socket)
		if err != nil {
			return nil, explainDial(socket, err)
		}
		return conn, nil
	}}, err
}

// CredentialFile returns the admin credential that selects a remote control plane, or "". Every flag that selects a
// cluster takes precedence over ISTHMUS_CREDENTIAL, and that over the other variables.
func (g *Globals) CredentialFile() string {
	if g.Credential != "" || g.Admin != "" || g.Cluster != "" || g.KubernetesByFlag() {
		return g.Credential
	}
	return g.Env("ISTHMUS_CREDENTIAL")
}

// remoteTunnel reads the file for each connection, so that a running dashboard picks up a renewed credential.
func remoteTunnel(file string) Tunnel {
	dial := func(protocol string) func(context.Context) (net.Conn, error) {
		return func(ctx context.Context) (net.Conn, error) {
			credential, err := remoteadmin.Load(file)
			if err != nil {
				return nil, err
			}
			return credential.Dial(ctx, protocol)
		}
	}
	return Tunnel{DialAdmin: dial(remoteadmin.ProtocolAdmin), DialMetrics: dial(remoteadmin.ProtocolMetrics)}
}

// DialMetrics connects to the control plane's metrics socket, to its remote admin port, or on Kubernetes to its pod.
func (g *Globals) DialMetrics(ctx context.Context, socket string) (net.Conn, error) {
	if !g.InKubernetes() && g.CredentialFile() == "" {
		return dialUnix(ctx, socket)
	}
	tunnel, err := g.dialer()
	if err != nil {
		return nil, err
	}
	return tunnel.DialMetrics(ctx)
}

// AdminSocket is the path of the control plane's admin socket: flags before the environment, a socket before a name.
func (g *Globals) AdminSocket() (string, error) {
	env := g.Env
	switch {
	case g.Admin != "":
		return g.Admin, nil
	case g.Cluster != "":
		return g.locate(g.Cluster)
	case env("ISTHMUS_ADMIN") != "":
		return env("ISTHMUS_ADMIN"), nil
	case env("ISTHMUS_CLUSTER") != "":
		return g.locate(env("ISTHMUS_CLUSTER"))
	}
	if _, err := os.Stat(g.config.DefaultSocket); err == nil {
		return g.config.DefaultSocket, nil
	}
	fix := "select one with --context (Kubernetes), --credential (another machine), --cluster (demo: east, west, north) " +
		"or --admin (a control plane's socket)"
	if g.meansDemo() {
		fix += "; with a demo, the current kubeconfig context is not used"
	} else {
		fix += "; to start a control plane on this machine: sudo systemctl start isthmus-controlplane"
	}
	return "", hint.Wrap(exit.Usagef("no cluster selected, and %s does not exist", g.config.DefaultSocket), fix)
}

// Selected returns the demo cluster or the admin socket that the flags or the environment name, with the precedence of
// [Globals.AdminSocket]. At most one is not empty.
func (g *Globals) Selected() (demoCluster, socket string) {
	if g.Admin != "" || g.Cluster == "" && g.Env("ISTHMUS_ADMIN") != "" {
		return "", cmp.Or(g.Admin, g.Env("ISTHMUS_ADMIN"))
	}
	return cmp.Or(g.Cluster, g.Env("ISTHMUS_CLUSTER")), ""
}

func (g *Globals) locate(cluster string) (string, error) {
	socket, err := g.config.Locate(g.Dir, cluster)
	if err != nil && hint.CodeOf(err) == "" {
		err = hint.Code(err, exit.CodeUnreachable)
	}
	return socket, err
}

// dialUnix connects to a Unix socket at a path of any length. The kernel takes 107 bytes, so a longer path is reached
// through its folder's entry in /proc.
func dialUnix(ctx context.Context, path string) (net.Conn, error) {
	var dialer net.Dialer
	if len(path) <= 107 {
		return dialer.DialContext(ctx, "unix", path)
	}
	folder, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return dialer.DialContext(ctx, "unix", filepath.Join("/proc/self/fd", strconv.Itoa(int(folder.Fd())), filepath.Base(path)))
}

// explainDial says what a failure to connect to the admin socket means and what to do.
func explainDial(socket string, err error) error {
	var cause syscall.Errno
	if !errors.As(err, &cause) {
		return fmt.Errorf("connect to the control plane at %s: %w", socket, err)
	}
	failed := fmt.Errorf("connect to the control plane at %s: %w", socket, cause)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return hint.Wrap(hint.Code(failed, exit.CodeUnreachable), "no control plane is running there; start one ('sudo systemctl start isthmus-controlplane' or 'isthmus demo up'), or select another with --context, --credential, --cluster or --admin")
	case errors.Is(err, fs.ErrPermission):
		return hint.Wrap(hint.Code(failed, exit.CodeNotAllowed), "only root and the user who started the control plane may use its admin socket; run the command with sudo, or use --credential")
	case cause == syscall.ECONNREFUSED:
		return hint.Wrap(hint.Code(failed, exit.CodeUnreachable), "the control plane is not running (the socket is stale); restart it with: sudo systemctl restart isthmus-controlplane; in the demo: isthmus demo fault restore CLUSTER/controlplane")
	}
	return hint.Code(failed, exit.CodeUnreachable)
}
