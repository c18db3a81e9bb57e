package command

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// This file connects commands to a control plane's admin API, and builds the requests that several command groups send.

// Client is the admin API of one control plane.
type Client struct {
	Config     adminrpc.ConfigClient
	Federation adminrpc.FederationClient
	Mesh       adminrpc.MeshClient
	Trust      adminrpc.TrustClient
	Secrets    adminrpc.SecretsClient
	Program    adminrpc.ProgramClient
	Observers  adminrpc.ObserversClient
	Inspection adminrpc.InspectionClient
	Roots      adminrpc.RootCertificationClient
}

// WithClient connects to the control plane that the flags name, calls fn with a context that ends after --timeout, and
// disconnects.
func WithClient(ctx context.Context, g *Globals, fn func(context.Context, Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	return Connected(ctx, g, fn)
}

// Connected is With without the time limit.
func Connected(ctx context.Context, g *Globals, fn func(context.Context, Client) error) error {
	conn, err := g.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	then := adminrpc.AsOf(conn, g.At)
	trust := then
	if !g.Scope().IsAll() { // a team gets only the phase of a rotation, for the dashboard's banner, which would misreport the rest
		trust = scope.Conn(then, scope.Scope{})
	}
	return fn(ctx, Client{adminrpc.NewConfigClient(then), adminrpc.NewFederationClient(then), adminrpc.NewMeshClient(then), adminrpc.NewTrustClient(trust), adminrpc.NewSecretsClient(then), adminrpc.NewProgramClient(then), adminrpc.NewObserversClient(then), adminrpc.NewInspectionClient(conn), adminrpc.NewRootCertificationClient(conn)})
}

// EachCluster passes the messages of a stream to take, until the stream ends or take fails.
func EachCluster[T any](stream grpc.ServerStreamingClient[T], take func(*T) error) error {
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return rpcerror.Error(err)
		}
		if err := take(message); err != nil {
			return err
		}
	}
}

// RegionUsage describes the flag --region of the commands that create or join a federation.
const RegionUsage = "region of this cluster (default for a new member on Kubernetes: its nodes' label topology.kubernetes.io/region)"

// SayEntered follows a command that has created or joined a federation on Kubernetes. It names the cluster's region, which may
// come from the nodes, and the pods that need a restart to get their sidecars.
func SayEntered(ctx context.Context, g *Globals, cp Client) {
	if !g.InKubernetes() {
		return
	}
	if status, _ := cp.Federation.Status(ctx, &adminpb.StatusRequest{}); status.GetFederation() != "" {
		g.Printer.Progressf("region: %s", cmp.Or(terminal.Clean(status.GetRegion()), "none"))
	}
	response, err := cp.Mesh.Check(ctx, &adminpb.CheckRequest{})
	if err != nil {
		return // the cluster has joined; isthmus check says the same
	}
	for _, c := range response.GetChecks() {
		if c.GetId() == "sidecars" && health.Status(c.GetStatus()) != health.OK {
			g.Printer.Progressf("%s\n  fix: %s", terminal.Clean(c.GetMessage()), terminal.Clean(c.GetHint()))
		}
	}
}

// BackUp writes a recovery file, or to stdout for "-". The caller must show the response's passphrase, if it has one. The response
// is also returned with an error that occurs after the file was written.
func BackUp(ctx context.Context, p *terminal.Printer, cp Client, file string) (*adminpb.BackupAuthorityResponse, error) {
	made, err := cp.Trust.BackupAuthority(ctx, &adminpb.BackupAuthorityRequest{ShowsPassphrase: true})
	if err != nil {
		return nil, err
	}
	if err := WritePrivate(p, file, made.GetFile()); err != nil {
		return nil, hint.Code(fmt.Errorf("write the backup: %w", err), "unwritable_file")
	}
	// Only now does the control plane count on it.
	_, err = cp.Trust.BackupAuthority(ctx, &adminpb.BackupAuthorityRequest{Written: made.GetHash()})
	return made, err
}

// WritePrivate writes data to a file that only its owner can read, or to stdout for "-".
func WritePrivate(p *terminal.Printer, file string, data []byte) error {
	if file != "-" {
		return writeSecret(file, data)
	}
	_, err := p.Out.Write(data)
	return err
}

// writeSecret writes a file that only its owner can read, whole or not at all.
func writeSecret(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".isthmus-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // fails once renamed, as it should
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// maxPage bounds a page of an Envoy, in bytes: an agent gives 64 MiB at most, and it may be an agent of somebody else's.
const maxPage = 64 << 20

// Inspect asks a proxy for a page of its Envoy.
func (c Client) Inspect(ctx context.Context, r *adminpb.InspectProxyRequest) ([]byte, error) {
	stream, err := c.Mesh.InspectProxy(ctx, r)
	if err != nil {
		return nil, rpcerror.Error(err)
	}
	var zipped bytes.Buffer
	err = EachCluster(stream, func(part *adminpb.InspectProxyPart) error {
		if zipped.Write(part.GetGzip()); zipped.Len() > maxPage {
			return fmt.Errorf("the response from %s.%s exceeds %d MiB", r.GetName(), r.GetNamespace(), maxPage>>20)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	page, err := unzip(&zipped)
	if err != nil {
		return nil, fmt.Errorf("read the response from %s.%s: %w", r.GetName(), r.GetNamespace(), err)
	}
	return page, nil
}

func unzip(r io.Reader) ([]byte, error) {
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	page, err := io.ReadAll(io.LimitReader(z, maxPage+1))
	if err == nil && len(page) > maxPage {
		err = fmt.Errorf("it exceeds %d MiB", maxPage>>20)
	}
	return page, err
}
