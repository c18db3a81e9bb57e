package invite

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

const west = `[{"name":"west","namespaces":["shop"]}]`

// authority has a real membership and audit log, and a fake API server. TestFleetFromGit in hack/kube covers hubs and transfers.
type authority struct {
	*Controller
	t      *testing.T
	dir    string
	client *fake.FakeDynamicClient
	full   bool // the API server rejects new Secrets
}

func withAuthority(t *testing.T, test func(*authority)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		a, scheme := &authority{t: t, dir: t.TempDir()}, runtime.NewScheme()
		a.must(corev1.AddToScheme(scheme))
		rows := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: configMap, Namespace: mesh.SystemNamespace}}
		a.client = fake.NewSimpleDynamicClient(scheme, rows)
		a.client.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			return a.full, nil, errors.New("exceeded quota")
		})
		a.lead()
		_, err := a.Membership.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}})
		a.must(err)
		test(a)
	})
}

func (a *authority) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// lead starts a new leader on the stored state.
func (a *authority) lead() {
	quiet := slog.New(slog.DiscardHandler)
	log, err := audit.Open(audit.Config{
		Dir: filepath.Join(a.dir, "audit"), Log: quiet,
		Sign: func(d [32]byte) ([]byte, error) { return d[:], nil }, Check: func([32]byte, []byte) error { return nil },
	})
	a.must(err)
	m, err := membership.Open(membership.Config{Dir: a.dir, Journal: log})
	a.must(err)
	dir, err := store.Open(filepath.Join(a.dir, "leader"))
	a.must(err)
	a.Controller = New(Config{Client: a.client, Dir: dir, Log: quiet, Invitations: platform.Invitations{
		Membership: m, Audit: log,
		Record:      func(ctx context.Context, e audit.Entry) error { _, err := log.Append(ctx, e); return err },
		CreateToken: func(_ context.Context, g join.Grant, _ []string) (string, time.Time, error) { return m.CreateToken(g) },
	}})
}

// apply reconciles rows twice, checks the number of open tokens and the report, and returns the token in west's Secret.
func (a *authority) apply(rows string, wantOpen int, wantTexts ...string) string {
	a.t.Helper()
	ctx := a.t.Context()
	object, err := a.api("configmaps").Get(ctx, configMap, metav1.GetOptions{})
	a.must(err)
	object.Object["data"] = map[string]any{rowsKey: rows}
	_, err = a.api("configmaps").Update(ctx, object, metav1.UpdateOptions{})
	a.must(err)
	time.Sleep(pause)
	a.pass(ctx)
	head := a.Audit.Head()
	if a.pass(ctx); a.Audit.Head() != head {
		a.t.Errorf("a second pass wrote %v", a.Audit.Since(head.Seq+1))
	}
	open := 0
	for _, t := range a.Membership.Tokens().List() {
		if t.State == "open" {
			open++
		}
	}
	if open != wantOpen {
		a.t.Errorf("%d tokens are open, want %d: %v", open, wantOpen, a.Checks())
	}
	for _, text := range wantTexts {
		if got := a.Checks(); len(got) != 1 || !strings.Contains(got[0].Message, text) {
			a.t.Errorf("got %v, want %q", got, text)
		}
	}
	secret, _ := a.api("secrets").Get(ctx, "isthmus-join-west", metav1.GetOptions{})
	return tokenIn(secret)
}

func (a *authority) admit(name mesh.ClusterName) {
	key, err := ca.NewKey()
	a.must(err)
	_, err = a.Membership.Authority().Admit(a.t.Context(), join.Admission{Cluster: name, Key: key.Public(), Namespaces: []string{"shop"}})
	a.must(err)
}

func TestTokenFollowsItsRow(t *testing.T) {
	withAuthority(t, func(a *authority) {
		seen := map[string]bool{"": true}
		replaced := func(why, token string) {
			if seen[token] {
				t.Errorf("%s: the Secret has no new token", why)
			}
			seen[token] = true
		}
		replaced("new row", a.apply(west, 1, "a token is ready for west"))
		time.Sleep(13 * time.Hour)
		replaced("half of the lifetime", a.apply(west, 2))
		moved, err := document.ParseGateways([]string{"192.0.2.2:15443"})
		a.must(errors.Join(err, a.Membership.Authority().Move(a.t.Context(), "east", moved)))
		replaced("new address", a.apply(west, 3))
		a.must(a.api("secrets").Delete(a.t.Context(), "isthmus-join-west", metav1.DeleteOptions{}))
		replaced("deleted Secret", a.apply(west, 1))
		replaced("edited row", a.apply(`[{"name":"west"}]`, 1))
		a.apply("{", 1, "no JSON list")
		_, _, err = a.Membership.CreateToken(join.Grant{Cluster: "west"}) // as by the CLI, so it stays
		if a.must(err); a.apply("[]", 1) != "" {
			t.Error("the Secret outlives its row")
		}
	})
}

func TestLeaderLostBetweenTokenAndSecret(t *testing.T) {
	withAuthority(t, func(a *authority) {
		a.full = true
		a.apply(west, 1, "exceeded quota")
		a.full = false
		a.lead()
		token := a.apply(west, 1, "a token is ready")
		a.lead()
		if a.apply(west, 1) != token || len(a.Membership.Tokens().List()) != 2 {
			t.Errorf("want one revoked token, and one that stays: %v", a.Membership.Tokens().List())
		}
	})
}

func TestUsedTokenIsReplacedOnlyIfTheJoinFails(t *testing.T) {
	withAuthority(t, func(a *authority) {
		file := filepath.Join(a.dir, "trust", "tokens", idOf(a.apply(west, 1))+".token")
		record, err := os.ReadFile(file)
		a.must(err)
		a.must(os.WriteFile(file, append([]byte(`{"used":"2000-01-01T00:00:01Z",`), record[1:]...), 0o600))
		a.lead()
		a.apply(west, 0)
		time.Sleep(joinTime)
		a.apply(west, 1)
	})
}

func TestEvictedClusterIsNeverInvitedAgain(t *testing.T) {
	withAuthority(t, func(a *authority) {
		a.apply(west, 1)
		a.admit("west")
		a.apply("[]", 0)
		a.apply(west, 0, "1 of 1 invited")
		a.apply(`[{"name":"west"}]`, 0, "already a member")
		_, _, err := a.Membership.Evict("west", "")
		a.must(err)
		time.Sleep(91 * 24 * time.Hour)
		a.admit("other")
		if reserved := a.Membership.Roster().Current().Burnt; len(reserved) > 0 {
			t.Errorf("the document still reserves %v", reserved)
		}
		// A checkpoint drops the log's entries, and a successor has only the log.
		for _, lost := range []string{"audit", "leader", "audit"} {
			a.must(os.RemoveAll(filepath.Join(a.dir, lost)))
			a.lead()
			a.apply(west, 0, "never invited again")
		}
	})
}

func TestRestoreWithholdsOldRows(t *testing.T) {
	withAuthority(t, func(a *authority) {
		a.apply(west, 1)
		a.must(membership.MarkRestoredIn(a.dir, nil, false))
		a.lead()
		if a.apply(west, 0, "predates a restore") != "" {
			t.Error("the restored Secret remains")
		}
		a.must(errors.Join(a.Membership.Confirm(a.Membership.Roster().Current()), a.Membership.Reviewed()))
		a.lead()
		a.apply(`[{"name":"west"},{"name":"new"}]`, 1, "predates a restore", "ready for new")
		a.apply("[]", 0)
		a.lead()
		a.apply(west, 1, "ready for west")
	})
}

func TestBadRowsAreNamedAndOthersWork(t *testing.T) {
	withAuthority(t, func(a *authority) {
		a.apply(`[{"name":"a"},{"name":"a"},{"name":"shop-*"},{"name":"join"},{"name":"b","reusable":true},{"name":17},"c",null,
			{"name":"d","namespaces":["team-*"]},{"name":"west"}]`, 1,
			`[1] "a": duplicate`, `"shop-*": a name cannot be a wildcard`, `"join" is reserved`, `"b": unknown field "reusable"`,
			`wrong type in {"name":17}`, `wrong type in "c"`, `[7] ""`, `"team-*"`, "ready for west")

		copied := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Secret"}}
		copied.SetName("isthmus-join-north")
		copied.SetLabels(secretLabels("elsewhere"))
		_, err := a.api("secrets").Create(a.t.Context(), copied, metav1.CreateOptions{})
		a.must(err)
		a.apply("[]", 0)
		a.apply(`[{"name":"north"}]`, 1, "this cluster did not create it")
	})
}

func TestUsedSecretStaysUntilItsRowIsRemoved(t *testing.T) {
	withAuthority(t, func(a *authority) {
		token := a.apply(west, 1)
		a.admit("west")
		time.Sleep(25 * time.Hour)
		if a.apply(west, 0, "1 of 1 invited") != token {
			t.Error("the Secret changed after the join")
		}
		_, _, err := a.Membership.Evict("west", "")
		a.must(err)
		a.lead()
		if a.apply(west, 0, "never invited again") != token {
			t.Error("the Secret changed after the eviction")
		}
		if a.apply("[]", 0) != "" {
			t.Error("the Secret outlives its row")
		}
	})
}
