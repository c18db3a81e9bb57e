// Package invite keeps a join token in a Secret for each row of the Helm value federation.invite whose cluster has never joined.
//
// Tokens from the chart would differ at every rendering, and end up in Git. The leader also validates the rows, because a chart could
// only reject all of them. A restored authority cannot prove that a cluster never joined, so it withholds every waiting row until the
// user removes it.
package invite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// configMap has the rows as JSON, under rowsKey.
	configMap, rowsKey = "isthmus-invitations", "invite"
	// The ConfigMap and the Secrets have this label.
	componentLabel, component = "app.kubernetes.io/component", "invitations"
	// Passes are at least pause apart. While there are rows or errors, they are at most resync apart.
	pause, resync  = time.Second, 10 * time.Second
	requestTimeout = 15 * time.Second
	// joinTime is how long the holder of a used token may take to become a member. Then the token is replaced.
	joinTime = time.Minute
)

// Config of a Controller.
type Config struct {
	platform.Invitations
	Client dynamic.Interface
	// Dir is the state that one leader leaves for the next.
	Dir *store.Dir
	Log *slog.Logger
}

// Controller reconciles the invitations. It runs in every cluster's leader, because any member can become the authority.
type Controller struct {
	Config
	status atomic.Pointer[health.Check] // nil without rows or errors

	// Owned by Run.
	unwritten map[mesh.ClusterName]string // tokens whose Secret could not be written, so that a retry creates no other
	redeemed  map[string]time.Time        // when a pass first saw each used token, by ID
	logged    states                      // what the audit log had at loggedAt
	loggedAt  audit.Head
}

// New returns a controller. It starts nothing.
func New(c Config) *Controller {
	return &Controller{Config: c, unwritten: map[mesh.ClusterName]string{}}
}

func (c *Controller) api(resource string) dynamic.ResourceInterface {
	return c.Client.Resource(corev1.SchemeGroupVersion.WithResource(resource)).Namespace(mesh.SystemNamespace)
}

// Run reconciles until ctx ends. Its watches only trigger a pass: with a stale cache, a pass would revoke a token just written.
func (c *Controller) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	var edited bell.Bell
	edits, documents, entries := edited.Watch(ctx), c.Membership.Roster().Watch(ctx), c.Audit.Watch(ctx)
	for _, resource := range []string{"configmaps", "secrets"} {
		informer := reconcile.NewInformer(c.Client, reconcile.Watch{
			Resource: corev1.SchemeGroupVersion.WithResource(resource), Namespace: mesh.SystemNamespace, Selector: componentLabel + "=" + component,
			Changed: func(_, _ metav1.Object) { edited.Ring() },
		})
		watching.Go(func() { informer.RunWithContext(ctx) })
	}
	for ctx.Err() == nil {
		c.pass(ctx)
		var again <-chan time.Time
		if c.status.Load() != nil {
			again = time.After(resync)
		}
		backoff.Sleep(ctx, pause)
		select {
		case <-edits:
		case <-documents:
		case <-entries:
		case <-again:
		case <-ctx.Done():
		}
	}
	return nil
}

// pass reconciles once, and publishes the result.
func (c *Controller) pass(ctx context.Context) {
	d := c.Membership.Roster().Current()
	rows, err := c.readRows(ctx)
	if err == nil && d != nil {
		err = c.sync(ctx, d, rows)
	} else if len(rows) > 0 {
		err = membership.Alone()
	}
	now := report(d, rows, err)
	if before := c.status.Swap(now); now != nil && now.Status != health.OK && !reflect.DeepEqual(before, now) && ctx.Err() == nil {
		c.Log.Warn("some invitations have no effect", "err", now.Message, "hint", now.Hint)
	}
}

func (c *Controller) readRows(ctx context.Context) ([]*row, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	object, err := c.api("configmaps").Get(ctx, configMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read ConfigMap %s: %w", configMap, err)
	}
	text, _, _ := unstructured.NestedString(object.Object, "data", rowsKey)
	return parseRows(text)
}

// sync brings tokens and Secrets in line with the rows, and sets the rows' problems.
func (c *Controller) sync(ctx context.Context, d *document.Sealed, rows []*row) error {
	names, failed := c.recall(ctx, d, rows)
	if names == nil {
		return failed
	}
	self, _ := c.Membership.Self()
	var wanted map[mesh.ClusterName]*invitation
	if authority := d.Authority().Name; authority == self {
		wanted = invitations(d, rows, names)
	} else if len(rows) > 0 {
		failed = hint.Wrapf(errors.New("this cluster is not the authority, so it invites no cluster"),
			"set federation.invite in cluster %s; keep it here only if the authority is about to move here", authority)
	}
	listing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	secrets, err := c.api("secrets").List(listing, metav1.ListOptions{LabelSelector: labels.FormatLabels(secretLabels(self))})
	if err != nil {
		return fmt.Errorf("list the Secrets of invitations: %w", err)
	}
	// A used token admits no cluster. Its Secret stays with its row, because External Secrets fails when its source is missing.
	spent := map[mesh.ClusterName]bool{}
	for _, r := range rows {
		spent[r.Name] = names[r.Name] == used
	}
	var obsolete []*unstructured.Unstructured
	for i := range secrets.Items {
		name, own := strings.CutPrefix(secrets.Items[i].GetName(), secretPrefix)
		if in := wanted[mesh.ClusterName(name)]; own && in != nil {
			in.secret = &secrets.Items[i]
		} else if own && !spent[mesh.ClusterName(name)] {
			obsolete = append(obsolete, &secrets.Items[i])
		}
	}
	maps.DeleteFunc(c.unwritten, func(name mesh.ClusterName, _ string) bool { return wanted[name] == nil })
	if err := c.revokeOthers(d, wanted); err != nil {
		return err // with a newer token, the one that is still open would count as a predecessor
	}
	for _, secret := range obsolete {
		failed = cmp.Or(failed, c.deleteSecret(ctx, secret))
	}
	unreachable := map[string]error{}
	for _, r := range rows {
		if in := wanted[r.Name]; in != nil && !c.joining(in) && ctx.Err() == nil {
			r.problem = c.offer(ctx, d, in, unreachable)
		}
	}
	return failed
}

// invitations returns the rows that should have a token, and sets the problems of the others.
func invitations(d *document.Sealed, rows []*row, names states) map[mesh.ClusterName]*invitation {
	wanted := map[mesh.ClusterName]*invitation{}
	for _, r := range rows {
		switch member, joined := d.Member(r.Name); {
		case r.problem != nil:
		case joined:
			r.problem = r.compareWith(&member.Member)
		case names[r.Name] == used:
			r.problem = hint.Wrap(errors.New("a cluster of this name has left or was evicted, and is never invited again"),
				"remove the row of a former member, or choose a new name")
		case names[r.Name] == withheld:
			r.problem = hint.Wrap(errors.New("the row predates a restore, which may have lost this cluster's eviction"),
				"finish the restore with isthmus cluster confirm; then, if the cluster was never evicted, remove its row, apply, and add it again")
		default:
			wanted[r.Name] = &invitation{row: r}
		}
	}
	return wanted
}

// report summarizes a pass. d is nil only with an error or without rows.
func report(d *document.Sealed, rows []*row, err error) *health.Check {
	if err == nil && len(rows) == 0 {
		return nil
	}
	const mostProblems, mostNames = 50, 10
	var facts, fixes, waiting []string
	add := func(what string, problem error) {
		facts = append(facts, what+": "+problem.Error())
		if fix := cmp.Or(hint.Of(problem), "the control plane retries by itself"); !slices.Contains(fixes, fix) && len(facts) <= mostProblems {
			fixes = append(fixes, fix)
		}
	}
	if err != nil {
		add("federation.invite", err)
	}
	joined := 0
	for i, r := range rows {
		if r.problem != nil {
			add(fmt.Sprintf("federation.invite[%d] %.63q", i, r.Name), r.problem)
		} else if err != nil {
			continue
		} else if _, member := d.Member(r.Name); member {
			joined++
		} else {
			waiting = append(waiting, string(r.Name))
		}
	}
	check := &health.Check{ID: "invitations", Status: health.OK, Hint: strings.Join(fixes, "; ")}
	if len(facts) > 0 {
		check.Status = health.Warn
	}
	if more := len(facts) - mostProblems; more > 0 {
		facts = append(facts[:mostProblems], fmt.Sprintf("and %d more", more))
	}
	if len(facts) == 0 {
		facts = append(facts, fmt.Sprintf("%d of %d invited clusters have joined", joined, len(rows)))
	}
	if len(waiting) > 0 {
		facts = append(facts, "a token is ready for "+hint.Several(waiting, mostNames))
	}
	check.Message = strings.Join(facts, "; ")
	return check
}

// Checks returns the result of the last pass.
func (c *Controller) Checks() []health.Check {
	if check := c.status.Load(); check != nil {
		return []health.Check{*check}
	}
	return nil
}
