package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// declaredEvery is the pause between two attempts. A rejected request is repeated only after rejectedPause, unless the token changes.
	declaredEvery, rejectedPause = 2 * time.Second, time.Minute
	// declaredTimeout limits one attempt.
	declaredTimeout = time.Minute
	// waitsForGateway is the reason for a pending membership that no token can resolve.
	waitsForGateway = "waiting for the east-west gateway's address"
	// tokenKey is the key of the join token in its Secret.
	tokenKey = "token"
	// memberFile, in the leaders' directory, holds the last membership as CLUSTER.FEDERATION. It outlives the membership, so that
	// a declaration does not undo `isthmus cluster leave`.
	memberFile = "member"
)

// Declaration is the membership that the Helm values under `federation` specify. The zero value declares none.
type Declaration struct {
	// Name and Cluster found a federation. With JoinTokenSecret they are optional, and the token must match them.
	Name, Cluster string
	Region        string
	// JoinTokenSecret names a Secret in the system namespace whose key `token` holds a join token.
	JoinTokenSecret string
	// Via names the hubs that carry this cluster, with commas. Unlike the other fields, it changes an existing member.
	Via string
}

func (d Declaration) empty() bool { return d.Name == "" && d.Cluster == "" && d.JoinTokenSecret == "" }

// pending is why the declared membership does not exist yet.
type pending struct {
	what string // constant while the reason stays the same
	err  error  // the details, and the hint
}

// declared founds or joins the federation of a Declaration. It never changes an existing membership.
type declared struct {
	Declaration
	// secret reads one key of a Secret in the system namespace; kube.ErrNoSecret if either is missing.
	secret  func(ctx context.Context, name, key string) ([]byte, error)
	leaders *store.Dir
	log     *slog.Logger
	control platform.Membership
	pending atomic.Pointer[pending] // nil while the cluster is a member
	former  []string                // the memberships whose state was lost; set by recall

	// Owned by run.
	last, stored  mesh.TrustDomain // the last membership, and the one in memberFile
	rejectedToken string
	retryAt       time.Time
}

// run reconciles the membership until ctx ends.
func (d *declared) run(ctx context.Context) error {
	if d.empty() {
		return nil
	}
	text, err := d.leaders.Read(memberFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.last, d.stored = mesh.TrustDomain(text), mesh.TrustDomain(text)
	for _, c := range d.checks(ctx) {
		if c.Status != health.OK {
			d.log.Warn("the federation values are ignored", "err", c.Message, "hint", c.Hint)
		}
	}
	for {
		if d.control.Trust() == nil {
			limited, cancel := context.WithTimeout(ctx, declaredTimeout)
			next := d.attempt(limited)
			cancel()
			if before := d.pending.Swap(next); next != nil && (before == nil || before.what != next.what) && ctx.Err() == nil {
				d.log.Warn("this cluster is not in its declared federation", "reason", next.what, "err", next.err, "hint", hint.Of(next.err))
			}
		}
		if trust := d.control.Trust(); trust != nil {
			d.pending.Store(nil)
			d.remember(mesh.TrustDomainOf(trust.Self, trust.Federation))
		}
		if !backoff.Sleep(ctx, declaredEvery) {
			return nil
		}
	}
}

// remember records the membership. A write that fails is repeated at the next call.
func (d *declared) remember(member mesh.TrustDomain) {
	if d.last = member; d.stored == member {
		return
	}
	if err := d.leaders.Write(memberFile, []byte(member)); err != nil {
		d.log.Warn("cannot record the membership yet", "err", err)
		return
	}
	d.stored = member
}

// attempt tries once to found or join. It returns nil on success.
func (d *declared) attempt(ctx context.Context) *pending {
	if d.JoinTokenSecret == "" {
		// A second federation of the same name would have another root CA.
		if _, federation, _ := strings.Cut(string(d.last), "."); federation != "" && federation == d.Name {
			return d.left()
		}
		if lost := d.lost(); lost != nil {
			return lost
		}
		return d.request("", "waiting for valid federation values", func() error {
			return d.control.Found(ctx, &adminpb.InitRequest{Cluster: d.Cluster, Federation: d.Name, Region: d.Region, NoWait: true})
		})
	}
	text, token, err := d.token(ctx)
	switch {
	case d.last != "" && (errors.Is(err, kube.ErrNoSecret) || err == nil && d.last == memberOf(token) && !token.GetRejoin()):
		return d.left()
	case errors.Is(err, kube.ErrNoSecret):
		return &pending{"waiting for the join token", hint.Wrapf(err,
			"copy the Secret of this cluster's invitation, or run isthmus cluster token create NAME on the authority cluster, with --rejoin if this cluster was a member, then here: kubectl -n %s create secret generic %s --from-literal=%s=TOKEN",
			mesh.SystemNamespace, d.JoinTokenSecret, tokenKey)}
	case err != nil:
		return &pending{"waiting for a readable join token in " + d.secretName(), err}
	}
	if differences := d.differences(token.GetFederation(), token.GetCluster()); len(differences) > 0 {
		err := fmt.Errorf("it is for cluster %s of federation %s, but %s", token.GetCluster(), token.GetFederation(), strings.Join(differences, " and "))
		return &pending{"waiting for a matching join token in " + d.secretName(), hint.Wrap(err, "correct the values, or replace the token")}
	}
	return d.request(text, "waiting for a new join token in "+d.secretName(), func() error {
		_, err := d.control.Join(ctx, &adminpb.JoinRequest{Token: text, Region: d.Region, NoWait: true})
		return err
	})
}

// request calls send, unless the same token was rejected recently. rejected describes the wait after a rejection.
func (d *declared) request(token, rejected string, send func() error) *pending {
	if before := d.pending.Load(); before != nil && before.what == rejected && token == d.rejectedToken && time.Now().Before(d.retryAt) {
		return before
	}
	err := send()
	switch code := hint.CodeOf(err); {
	case err == nil:
		return nil
	case code == platform.CodeNoGatewayAddress:
		return &pending{waitsForGateway,
			hint.Wrap(err, "if the cluster has no load balancer controller, set the Helm value gateway.type to NodePort, or set gateway.addresses")}
	case code == join.CodeUnreachable:
		return &pending{"waiting for the authority cluster", err}
	case code == rootkey.CodeUnavailable:
		return &pending{"waiting for the store of the root CA key", err}
	case code == "unreachable" || code == "timeout" || code == "not_allowed":
		return &pending{"waiting for the API server", err}
	}
	d.rejectedToken, d.retryAt = token, time.Now().Add(rejectedPause)
	return &pending{rejected, err}
}

func (d *declared) left() *pending {
	cluster, federation, _ := strings.Cut(string(d.last), ".")
	return &pending{"the federation values are ignored", hint.Wrap(fmt.Errorf("cluster %s left federation %s", cluster, federation),
		"remove the federation values, or set federation.joinTokenSecret to a Secret with a token for a new cluster name; "+
			"if the federation still lists this cluster, use a token created with --rejoin")}
}

func (d *declared) secretName() string {
	return "Secret " + mesh.SystemNamespace + "/" + d.JoinTokenSecret
}

// token reads and decodes the join token.
func (d *declared) token(ctx context.Context) (string, *joinpb.Token, error) {
	data, err := d.secret(ctx, d.JoinTokenSecret, tokenKey)
	if err != nil {
		return "", nil, err
	}
	text := strings.TrimSpace(string(data))
	token, err := join.Decode(text)
	return text, token, err
}

func memberOf(token *joinpb.Token) mesh.TrustDomain {
	return mesh.TrustDomainOf(mesh.ClusterName(token.GetCluster()), mesh.FederationName(token.GetFederation()))
}

// differences lists the declared names that differ from the given ones.
func (d *declared) differences(federation, cluster string) (out []string) {
	if d.Name != "" && d.Name != federation {
		out = append(out, "federation.name is "+d.Name)
	}
	if d.Cluster != "" && d.Cluster != cluster {
		out = append(out, "federation.cluster is "+d.Cluster)
	}
	return out
}

// checks reports what the declaration waits for, or whether it matches the membership.
func (d *declared) checks(ctx context.Context) []health.Check {
	if d.empty() {
		return nil
	}
	trust := d.control.Trust()
	if trust == nil {
		p := d.pending.Load()
		if p == nil {
			return nil
		}
		return []health.Check{{
			ID: "federation", Status: health.Warn, Message: fmt.Sprintf("this cluster is not in a federation; %s: %v", p.what, p.err), Hint: hint.Of(p.err),
		}}
	}
	differences := d.differences(string(trust.Federation), string(trust.Self))
	if self, ok := trust.Member(trust.Self); ok && d.Region != "" && d.Region != self.Region {
		differences = append(differences, fmt.Sprintf("federation.region is %s instead of %q", d.Region, self.Region))
	}
	if d.JoinTokenSecret != "" {
		// A member needs no token, so a missing or unreadable one is no problem.
		if _, token, err := d.token(ctx); err == nil && memberOf(token) != mesh.TrustDomainOf(trust.Self, trust.Federation) {
			differences = append(differences, fmt.Sprintf("the token in %s is for cluster %s of federation %s", d.secretName(), token.GetCluster(), token.GetFederation()))
		}
	}
	err := d.wouldFoundAgain(trust)
	if len(differences) > 0 {
		err = hint.Wrap(fmt.Errorf("this cluster stays %s of federation %s, although %s", trust.Self, trust.Federation, strings.Join(differences, " and ")),
			"correct the federation values or the Secret; they never change an existing membership")
	}
	return []health.Check{health.Unless(err, "federation-values", health.Warn, "the federation values match the membership")}
}
