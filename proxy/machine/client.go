//go:build linux

package machine

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
)

// Registrar registers a machine's workloads with a control plane. [Enrollment] and [Local] implement it.
type Registrar interface {
	// Register writes the workload's WorkloadEntry, and its Service and ServiceExport if they are missing. It returns the proxy's
	// bootstrap token. Without an address in the request, it uses the machine's.
	Register(context.Context, *adminpb.RegisterWorkloadRequest) (token []byte, err error)
	// Deregister removes the WorkloadEntry. A missing one is no error.
	Deregister(ctx context.Context, namespace, name string) error
}

// connectTimeout limits connecting to the control plane, including the TLS handshake.
const connectTimeout = 10 * time.Second

var errOtherKey = errors.New("it has another key than the control plane that created the token")

// Register implements Registrar.
func (e Enrollment) Register(ctx context.Context, request *adminpb.RegisterWorkloadRequest) ([]byte, error) {
	token, _, err := e.register(ctx, request, false)
	return token, err
}

// register also returns the host that it reported. running is adminpb.MachineHost.Running.
func (e Enrollment) register(ctx context.Context, request *adminpb.RegisterWorkloadRequest,
	running bool) (token []byte, host *adminpb.MachineHost, err error) {
	w := proto.CloneOf(request)
	w.Zone = cmp.Or(w.Zone, e.Zone)
	err = e.call(ctx, func(client adminrpc.EnrollmentClient, local net.Addr) error {
		if w.Address == "" && e.Role != mesh.EastWest {
			if w.Address, err = e.address(local); err != nil {
				return err
			}
		}
		credential := e.credential(local)
		if host = credential.Host; host != nil {
			host.Running = running
		}
		response, err := client.Register(ctx, &adminpb.RegisterOnMachineRequest{Machine: credential, Workload: w})
		token = response.GetToken()
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	// The proxy judges the token's expiry by this machine's clock, which may differ by more than the token's lifetime.
	var t workloadpb.Token
	if err := proto.Unmarshal(token, &t); err != nil {
		return nil, nil, fmt.Errorf("read the bootstrap token: %w", err)
	}
	t.ExpiresUnix = time.Now().Add(identity.TokenLife).Unix()
	token, err = proto.Marshal(&t)
	return token, host, err
}

// Deregister implements Registrar. The namespace is the enrollment's.
func (e Enrollment) Deregister(ctx context.Context, _, name string) error {
	return e.call(ctx, func(client adminrpc.EnrollmentClient, local net.Addr) error {
		_, err := client.Deregister(ctx, &adminpb.DeregisterOnMachineRequest{Machine: e.credential(local), Name: name})
		return err
	})
}

// Description is what the control plane knows about an enrollment.
type Description struct {
	// Address is the one that Register uses by default.
	Address string
	// Ports and Probe are those of the WorkloadGroup; empty without one.
	Ports map[string]uint32
	Probe string
}

// Describe fails as Register would if the control plane is unreachable, the machine is revoked or its clock is wrong.
func (e Enrollment) Describe(ctx context.Context) (d Description, err error) {
	err = e.call(ctx, func(client adminrpc.EnrollmentClient, local net.Addr) error {
		response, err := client.Describe(ctx, &adminpb.DescribeMachineRequest{Machine: e.credential(local)})
		if err == nil {
			d.Ports, d.Probe = response.GetPorts(), response.GetProbe()
			d.Address, err = e.address(local)
		}
		return err
	})
	return d, err
}

// Status returns what the control plane knows of this machine's workloads.
func (e Enrollment) Status(ctx context.Context) (status *adminpb.Machine, err error) {
	err = e.call(ctx, func(client adminrpc.EnrollmentClient, local net.Addr) error {
		response, err := client.Describe(ctx, &adminpb.DescribeMachineRequest{Machine: e.credential(local), Status: true})
		status = response.GetStatus()
		return err
	})
	return status, err
}

// address returns this machine's address, given the local end of its connection to the control plane.
func (e Enrollment) address(local net.Addr) (string, error) {
	if e.Address != "" {
		return e.Address, nil
	}
	if host := e.inspect; host != nil {
		return host().GetAddress(), nil
	}
	ip, err := detectAddress(local)
	return ip.String(), hint.Wrap(err, "enroll the machine with --address IP")
}

func (e Enrollment) credential(local net.Addr) *adminpb.MachineCredential {
	return &adminpb.MachineCredential{Name: e.Name, Secret: e.Secret, NowUnix: time.Now().Unix(), Host: e.host(local)}
}

// call connects to the control plane, verifies its key and calls rpc.
func (e Enrollment) call(ctx context.Context, rpc func(client adminrpc.EnrollmentClient, local net.Addr) error) error {
	config := anchor.Base()
	config.ServerName, config.NextProtos = adminrpc.EnrollmentServerName, []string{"h2"}
	config.InsecureSkipVerify = true // the key is pinned instead
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if sum := sha256.Sum256(s.PeerCertificates[0].RawSubjectPublicKeyInfo); !bytes.Equal(sum[:], e.ServerKey) {
			return errOtherKey
		}
		return nil
	}
	at, err := transport.Parse(e.ControlPlane)
	if err != nil {
		return fmt.Errorf("control plane of enrollment %s: %w", e.Name, err)
	}
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := at.Marked(e.Mark).DialTLS(connecting, config)
	if err != nil {
		fix := "check that it runs, and that this machine can reach that address and port"
		if errors.Is(err, errOtherKey) {
			fix = "check the address; if the control plane was reinstalled, run 'isthmus machine enroll --replace' with a new token"
		}
		return hint.Wrap(hint.Code(fmt.Errorf("connect to the control plane of cluster %s at %s: %w", e.Cluster, e.ControlPlane, err), exit.CodeUnreachable), fix)
	}
	return over(conn, func(client *grpc.ClientConn) error {
		return rpc(adminrpc.NewEnrollmentClient(client), conn.LocalAddr())
	})
}

// over runs gRPC on an open connection, and closes it. Dialing first keeps the cause of a failure, which gRPC would turn into text.
func over(conn net.Conn, rpc func(*grpc.ClientConn) error) error {
	defer conn.Close()
	var taken atomic.Bool
	dial := func(context.Context, string) (net.Conn, error) {
		if taken.Swap(true) {
			return nil, net.ErrClosed
		}
		return conn, nil
	}
	client, err := grpc.NewClient("passthrough:///controlplane",
		append(rpcerror.ClientOptions(), grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		return fmt.Errorf("connect to the control plane: %w", err)
	}
	defer client.Close()
	return rpc(client)
}
