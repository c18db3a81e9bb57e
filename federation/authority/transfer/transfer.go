// Package transfer moves the role of the authority to another member while both clusters run.
//
// The successor alone decides the outcome, by storing the first document of a new term:
//
//  1. PrepareTransfer: the successor opens the transfer, in memory.
//  2. The authority stores the transfer's ID. From then on it signs nothing, also after a restart.
//  3. FinishTransfer: the successor closes the transfer and, with the keys in the request, signs and stores the document.
//  4. With that document the former authority destroys its keys. After a response without one it resumes.
//
// If step 3 gives no response, the authority repeats it without keys until there is one. A closed transfer never opens
// again, so a delayed request cannot make a second authority.
//
// If the former authority signed the new term's first document and died, that document could later outrank a restore, and name a
// member that no longer has the keys.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/roster"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// The actions in the audit log. Their object is the successor.
const (
	Started   audit.Action = "transfer_started"
	Completed audit.Action = "transferred"
	Cancelled audit.Action = "transfer_cancelled"
)

// Error codes.
const (
	// CodePending means that the authority signs nothing until it knows the outcome of a transfer.
	CodePending = "transfer_pending"
	// CodeFailed means that the role has not moved, and will not.
	CodeFailed = "transfer_failed"
)

const (
	// askTimeout limits a request without keys. finishTimeout also has room for the successor's storage and signer.
	askTimeout, finishTimeout = 5 * time.Second, 30 * time.Second
	// askEvery is the pause between two requests for the outcome.
	askEvery = 500 * time.Millisecond
	// maxResponse has room for one signed document.
	maxResponse = document.MaxBytes + 128<<10
)

// Standing is the stored side of a transfer. Package membership implements it.
type Standing interface {
	// Check returns why this cluster cannot transfer the role to a member now.
	Check(to mesh.ClusterName) error
	// Begin suspends this cluster as the authority, and returns the request with its keys.
	Begin(audit.User, mesh.ClusterName, *peerrpc.PrepareTransferResponse) (*peerrpc.FinishTransferRequest, error)
	// Pending returns the successor and the request for the outcome, or a nil request if this cluster is not suspended.
	Pending() (mesh.ClusterName, *peerrpc.FinishTransferRequest)
	// Settle applies the successor's response to the transfer with this ID.
	Settle(id string, outcome *peerrpc.FinishTransferResponse) error
	// Reclaim ends a pending transfer without the successor, by a term that outranks any that it began.
	Reclaim(audit.User) error

	// Prepare and Finish are the successor's side.
	Prepare(from mesh.ClusterName, dryRun bool) (*peerrpc.PrepareTransferResponse, error)
	Finish(context.Context, mesh.ClusterName, *peerrpc.FinishTransferRequest) (*peerrpc.FinishTransferResponse, error)
}

// Config configures a Service. All fields are required.
type Config struct {
	Standing Standing
	Roster   *roster.Roster
	Tokens   *join.Tokens
	Self     func() (mesh.ClusterName, bool)
	// Dial opens a verified connection to a member.
	Dial func(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error)
	// Subscribers returns the members that are connected to this cluster.
	Subscribers func() map[mesh.ClusterName]mesh.CatalogueVersion
	// Terms returns the term that each connected member last reported.
	Terms func() map[mesh.ClusterName]uint64
	Log   *slog.Logger
}

// Service runs on every member. It serves the admin API and the authority's requests to a successor.
type Service struct {
	config Config
	// turn is full during an exchange with a successor. A request for the outcome would close a transfer that is in flight.
	turn chan struct{}
}

// New returns a Service. An interrupted transfer ends only while [Service.Run] runs.
func New(config Config) *Service { return &Service{config: config, turn: make(chan struct{}, 1)} }

// Run asks for the outcome of an interrupted transfer, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	for warned := false; backoff.Sleep(ctx, askEvery); {
		err := s.inTurn(ctx, func() error { return s.settle(ctx) })
		if err != nil && !warned && ctx.Err() == nil {
			s.config.Log.Warn("the outcome of the authority transfer is unknown, retrying", "err", err)
		}
		warned = err != nil
	}
	return nil
}

func (s *Service) inTurn(ctx context.Context, f func() error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// settle asks once for the outcome of a pending transfer. Callers have the turn.
func (s *Service) settle(ctx context.Context) error {
	to, request := s.config.Standing.Pending()
	if request == nil {
		return nil
	}
	_, err := s.finish(ctx, to, request, askTimeout)
	return err
}

// finish sends FinishTransfer and applies the response. After an error the transfer is still pending.
func (s *Service) finish(ctx context.Context, to mesh.ClusterName, request *peerrpc.FinishTransferRequest,
	timeout time.Duration) (outcome *peerrpc.FinishTransferResponse, err error) {
	err = s.call(ctx, to, timeout, func(ctx context.Context, successor peerrpc.SuccessorClient) (err error) {
		outcome, err = successor.FinishTransfer(ctx, request)
		return err
	})
	if err != nil {
		return nil, err
	}
	return outcome, s.config.Standing.Settle(request.GetId(), outcome)
}

// prepare checks this cluster and the successor. No key has left this cluster after it.
func (s *Service) prepare(ctx context.Context, to mesh.ClusterName, dryRun bool) (p *peerrpc.PrepareTransferResponse, err error) {
	if err := s.config.Standing.Check(to); err != nil {
		return nil, err
	}
	err = s.call(ctx, to, askTimeout, func(ctx context.Context, successor peerrpc.SuccessorClient) (err error) {
		p, err = successor.PrepareTransfer(ctx, &peerrpc.PrepareTransferRequest{DryRun: dryRun})
		return err
	})
	switch status.Code(err) {
	case codes.OK:
		return p, nil
	case codes.Unavailable, codes.DeadlineExceeded:
		err := fmt.Errorf("transfer the authority to cluster %q: its control plane is unreachable: %s", to, status.Convert(err).Message())
		return nil, hint.Wrapf(hint.Code(err, "successor_unreachable"), "nothing was changed; find the cause: isthmus --cluster %s check", to)
	}
	return nil, Refused(to, status.Convert(err).Message(), hint.Of(err))
}

// Refused is the error for a successor's reason and hint, which are untrusted text.
func Refused(to mesh.ClusterName, reason, fix string) error {
	err := hint.Code(fmt.Errorf("cluster %q did not accept the role of the authority: %s", to, printable(reason)), CodeFailed)
	if fix == "" {
		fix = "repeat the command"
	}
	return hint.Wrap(err, "the authority has not changed; "+printable(fix))
}

// call runs RPCs on a connection of their own.
func (s *Service) call(ctx context.Context, to mesh.ClusterName, timeout time.Duration,
	rpc func(context.Context, peerrpc.SuccessorClient) error) error {
	conn, err := grpc.NewClient("passthrough:///"+string(to), append(rpcerror.ClientOptions(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // Dial does mTLS
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.config.Dial(ctx, to, mesh.ALPNSync) }),
	)...)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // nothing is in flight
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return rpc(ctx, peerrpc.NewSuccessorClient(conn))
}

// Successor returns the server for the other members.
func (s *Service) Successor() peerrpc.SuccessorServer { return successor{config: s.config} }

type successor struct {
	peerrpc.UnsafeSuccessorServer
	config Config
}

func (s successor) PrepareTransfer(ctx context.Context,
	r *peerrpc.PrepareTransferRequest) (*peerrpc.PrepareTransferResponse, error) {
	from, _ := tunnel.PeerCluster(ctx)
	prepared, err := s.config.Standing.Prepare(from, r.GetDryRun())
	if err != nil {
		return nil, err
	}
	d := s.config.Roster.Current()
	if d == nil {
		return nil, errors.New("this cluster has left the federation")
	}
	self, _ := s.config.Self()
	connected := s.config.Subscribers()
	for _, m := range d.Members {
		if _, ok := connected[m.Name]; !ok && m.Name != self && m.Name != from {
			prepared.Disconnected = append(prepared.Disconnected, string(m.Name))
		}
	}
	slices.Sort(prepared.Disconnected)
	return prepared, nil
}

func (s successor) FinishTransfer(ctx context.Context,
	r *peerrpc.FinishTransferRequest) (*peerrpc.FinishTransferResponse, error) {
	from, _ := tunnel.PeerCluster(ctx)
	return s.config.Standing.Finish(ctx, from, r)
}
