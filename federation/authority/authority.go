// Package authority implements the work of the authority cluster, and the members' side of it.
//
// [Controller] leads root CA rotations, manages recovery files and restores a lost authority. [Records] holds the membership
// and the audit logs. [Client] sends a member's requests to the authority. [CatchUp] fetches the federation documents that
// a member missed during a rotation.
package authority

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Config configures a Controller. All fields are required.
type Config struct {
	Membership  *membership.Membership
	Subscribers Subscribers
	Members     Members
	// Reports returns the latest trust status of this cluster and of each connected member.
	Reports func() map[mesh.ClusterName]streams.Reported
	// Reported signals at the start and whenever this cluster's own report changes, until ctx ends.
	Reported func(ctx context.Context) <-chan struct{}
	// Document returns the version of the current federation document.
	Document func() streams.DocumentVersion
	Log      *slog.Logger
}

// Subscribers describes the members that subscribe to this cluster's catalogue; see [streams.Publisher].
type Subscribers interface {
	Reports() map[mesh.ClusterName]streams.Reported
	Heard(ctx context.Context) <-chan struct{}
	Gone(mesh.ClusterName) time.Time
}

// Members are the other members; see [members.Set].
type Members interface {
	Contacts() []members.Contact
	HoldAll()
	Redial()
	CompareClocks(ctx context.Context, member mesh.ClusterName, rejected bool)
}

// Controller runs on every member, because any member can become the authority. It is safe for concurrent use.
type Controller struct {
	config     Config
	membership *membership.Membership
	since      time.Time              // when this control plane was made
	course     atomic.Pointer[Course] // written by Run
}

// New returns a Controller. Rotations advance only while [Controller.Run] runs.
func New(config Config) *Controller {
	return &Controller{config: config, membership: config.Membership, since: time.Now()}
}

// Require returns the authority, acting for user. On any other cluster it returns an error that says where to run command.
func Require(m *membership.Membership, user audit.User, command string) (*membership.Authority, error) {
	if a := m.AuthorityAs(user); a != nil {
		if err := m.Suspended(); err != nil {
			return nil, err
		}
		return a, nil
	}
	d := m.Roster().Current()
	if d == nil {
		return nil, membership.Alone()
	}
	err := fmt.Errorf("this cluster is not the authority of federation %q", d.Federation)
	return nil, hint.Code(hint.Wrapf(err, "run the command on the authority cluster: isthmus --cluster %s %s", d.Authority().Name, command), "not_the_authority")
}
