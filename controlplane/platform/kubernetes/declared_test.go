package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// declaredLab runs a declaration against a membership and a Secret that the test controls.
type declaredLab struct {
	t       *testing.T
	leaders *store.Dir
	leader  *declared
	stop    func()

	mu       sync.Mutex
	trust    *mesh.Trust
	token    string
	code     string // of the error that requests return; empty: they succeed
	requests int

	rejoin bool             // of the next token
	maps   []runtime.Object // the ConfigMaps that the next leader finds
}

func (l *declaredLab) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (l *declaredLab) enter(federation, cluster, region string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.requests++; l.code != "" {
		return hint.Code(errors.New(l.code), l.code)
	}
	self := mesh.ClusterName(cluster)
	l.trust = &mesh.Trust{Federation: mesh.FederationName(federation), Self: self, Members: []mesh.Member{{Name: self, Region: region}}}
	return nil
}

// lead starts a new leader with the given values.
func (l *declaredLab) lead(values Declaration) {
	l.stop()
	l.leader = &declared{Declaration: values, leaders: l.leaders, log: slog.New(slog.DiscardHandler)}
	if err := l.leader.recall(l.t.Context(), configMaps(l.maps)); err != nil {
		l.t.Fatal(err)
	}
	l.leader.secret = func(context.Context, string, string) (token []byte, err error) {
		if l.set(func() { token = []byte(l.token) }); len(token) == 0 {
			err = kube.ErrNoSecret
		}
		return token, err
	}
	l.leader.control = platform.Membership{
		Trust: func() (trust *mesh.Trust) { l.set(func() { trust = l.trust }); return trust },
		Found: func(_ context.Context, r *adminpb.InitRequest) error {
			return l.enter(r.Federation, r.Cluster, r.Region)
		},
		Join: func(_ context.Context, r *adminpb.JoinRequest) (*adminpb.JoinResponse, error) {
			token, err := join.Decode(r.Token)
			return nil, errors.Join(err, l.enter(token.GetFederation(), token.GetCluster(), r.Region))
		},
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	ended := make(chan error)
	go func() { ended <- l.leader.run(ctx) }()
	l.stop = func() {
		if cancel(); <-ended != nil {
			l.t.Error("the leader failed")
		}
	}
}

// putToken writes a token to the Secret, with the newline that a file has.
func (l *declaredLab) putToken(cluster string, id byte) {
	token, err := join.Encode(&joinpb.Token{
		Federation: "mesh.example.com", Authority: "east", Cluster: cluster, Id: append(make([]byte, 15), id), Secret: make([]byte, 32), RootPins: [][]byte{make([]byte, 32)},
		Rejoin: l.rejoin,
	})
	if err != nil {
		l.t.Fatal(err)
	}
	l.set(func() { l.token = token + "\n" })
}

// expect advances the fake clock, and compares the cluster's name and the check.
func (l *declaredLab) expect(cluster mesh.ClusterName, check string) {
	l.t.Helper()
	time.Sleep(5 * declaredEvery)
	synctest.Wait() // the leader wakes at the same instant, and must finish before the test changes its inputs
	var got mesh.ClusterName
	if trust := l.leader.control.Trust(); trust != nil {
		got = trust.Self
	}
	checks := l.leader.checks(l.t.Context())
	if got != cluster || len(checks) != 1 || !strings.Contains(string(checks[0].Status)+": "+checks[0].Message, check) {
		l.t.Fatalf("the cluster is %q with the checks %+v, want %q with %q", got, checks, cluster, check)
	}
}

func TestDeclaredMembership(t *testing.T) {
	founding, joining := Declaration{Name: "mesh.example.com", Cluster: "east", Region: "eu"}, Declaration{JoinTokenSecret: "join"}
	for name, test := range map[string]func(*declaredLab){
		"founding waits for the address and happens once": func(l *declaredLab) {
			l.code = platform.CodeNoGatewayAddress
			l.lead(founding)
			l.expect("", "waiting for the east-west gateway's address")
			l.set(func() { l.code = "" })
			l.expect("east", "ok: ")
			l.set(func() { l.requests = 0 })
			l.lead(founding)
			l.expect("east", "ok: ")
			l.lead(Declaration{Name: "other.example.com", Cluster: "north", Region: "us"})
			l.expect("east", "although federation.name is other.example.com and federation.cluster is north and federation.region is us")
			l.set(func() { l.trust = nil }) // another cluster became the authority, and this one left
			l.lead(founding)
			l.expect("", "cluster east left federation mesh.example.com")
			if l.requests > 0 {
				l.t.Errorf("%d requests after the founding", l.requests)
			}
		},
		"joining waits for a usable token": func(l *declaredLab) {
			l.lead(joining)
			l.expect("", "waiting for the join token")
			l.set(func() { l.token, l.code = "nonsense", join.CodeExpired })
			l.expect("", "readable join token in Secret isthmus-system/join")
			l.putToken("west", 1)
			l.expect("", "waiting for a new join token in Secret isthmus-system/join: token_expired")
			l.set(func() {
				if l.code = join.CodeUnreachable; l.requests != 1 {
					l.t.Errorf("a rejected token was sent %d times", l.requests)
				}
			})
			l.putToken("west", 2)
			l.expect("", "waiting for the authority cluster")
			l.set(func() { l.code = "" })
			l.expect("west", "ok: ")
			l.putToken("north", 3)
			l.expect("west", "is for cluster north")
			l.set(func() { l.token = "" })
			l.expect("west", "ok: ")
		},
		"names beside a token found nothing": func(l *declaredLab) {
			l.lead(Declaration{Name: "mesh.example.com", Cluster: "west", JoinTokenSecret: "join"})
			l.expect("", "waiting for the join token")
			l.putToken("north", 1)
			l.expect("", "but federation.cluster is west")
			l.putToken("west", 2)
			l.expect("west", "ok: ")
		},
		"leaving is not undone": func(l *declaredLab) {
			l.putToken("west", 1)
			l.lead(joining)
			l.expect("west", "ok: ")
			l.set(func() { l.trust = nil })
			l.expect("", "cluster west left")
			l.putToken("west", 2)
			l.lead(joining)
			l.expect("", "cluster west left")
			l.putToken("west2", 3)
			l.expect("west2", "ok: ")
		},
	} {
		t.Run(name, func(t *testing.T) { inDeclaredLab(t, test) })
	}
}

func inDeclaredLab(t *testing.T, test func(*declaredLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &declaredLab{t: t, stop: func() {}}
		l.loseState()
		defer func() { l.stop() }()
		test(l)
	})
}

// loseState deletes the membership and the leaders' files.
func (l *declaredLab) loseState() {
	l.stop()
	leaders, err := store.Open(l.t.TempDir() + "/leader")
	if err != nil {
		l.t.Fatal(err)
	}
	l.leaders, l.trust, l.stop = leaders, nil, func() {}
}
