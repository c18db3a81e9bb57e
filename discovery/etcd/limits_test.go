//go:build integration

package etcd

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/test/kit/etcdtest"
)

func TestReplicasWaitForSpaceInsteadOfLeading(t *testing.T) {
	t.Parallel()
	client := clientOf(t, etcdtest.StartCluster(t))
	leader := campaign(t, client, "a", forever)
	leader.term(t)
	follower := campaign(t, client, "b", forever)
	_, err := etcdserverpb.NewMaintenanceClient(client.ActiveConnection()).Alarm(t.Context(),
		&etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: etcdserverpb.AlarmType_NOSPACE})
	noError(t, err)

	late, err := JoinElection(t.Context(), electionOf(client, "c", "c", forever))
	noError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended, elected := make(chan error, 1), make(chan *Term, 1)
	go func() {
		ended <- late.Lead(ctx, func(ctx context.Context, term *Term) error { elected <- term; <-ctx.Done(); return nil })
	}()
	defer func() { cancel(); noError(t, <-ended) }()
	await := func(what string, done func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !done(); backoff.Sleep(ctx, 10*time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal(what)
			}
		}
	}
	await("the new replica does not notice the alarm", late.full.Load)
	noError(t, late.Stalled(ctx)) // the leader still leads
	leader.stop()
	await("the election is not reported as stalled", func() bool { return hint.CodeOf(late.Stalled(ctx)) == "registry_full" })
	if len(follower.elected)+len(elected) > 0 {
		t.Fatal("a replica leads although it cannot write")
	}

	_, err = client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
	noError(t, err)
	await("no replica leads", func() bool { return len(follower.elected)+len(elected) > 0 })
	noError(t, late.Stalled(ctx))
}

// The test is not parallel, because all servers of a process share their metrics.
func TestQuotaIsKnownWithoutTheStatusField(t *testing.T) {
	server := etcdtest.Start(t, grpc.ChainUnaryInterceptor(
		func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			response, err := handle(ctx, request)
			if status, ok := response.(*etcdserverpb.StatusResponse); ok {
				status.DbSize, status.DbSizeQuota = 1700<<20, 0 // as before etcd 3.6
			}
			return response, err
		}))
	config := ExternalConfig{Endpoints: []string{server.Endpoint}, Cert: server.Cert, Key: server.Key, CA: server.CA, DialTimeout: time.Minute}
	client, err := External(t.Context(), config)
	noError(t, err)
	defer func() { _ = client.Close() }()
	var readings []limits.Reading
	for end := time.Now().Add(time.Minute); len(readings) < 4 && time.Now().Before(end); { // a slow member is omitted
		readings = config.Limits(t.Context(), client)
	}
	checks, want := limits.Merge(nil, readings, time.Now()), "("+server.Endpoint+"): 1700 of 2048 MiB"
	if len(checks) != 1 || checks[0].ID != "disk" || checks[0].Status != health.Warn || !strings.Contains(checks[0].Message, want) {
		t.Errorf("got %v, want one warning with %q", checks, want)
	}
	later := limits.Merge(nil, readings, time.Now().AddDate(0, 11, 15))
	for _, what := range []string{"client certificate", "server certificate", "CA"} {
		if !strings.Contains(fmt.Sprint(later), "etcd "+what) {
			t.Errorf("two weeks before the expiry, %v does not name the %s", later, what)
		}
	}
}

func TestStartNamesTheExpiredCertificate(t *testing.T) {
	t.Parallel()
	cert, key, ca := etcdtest.PKI(t, t.TempDir())
	valid, err := tls.LoadX509KeyPair(cert, key)
	noError(t, err)
	template := *valid.Leaf
	template.NotAfter = time.Now().Add(-time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, template.PublicKey, valid.PrivateKey)
	noError(t, err)
	expired := filepath.Join(t.TempDir(), "expired.pem")
	noError(t, os.WriteFile(expired, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	serve := func(pair tls.Certificate) []string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
		s.StartTLS()
		t.Cleanup(s.Close)
		return []string{s.URL}
	}
	outdated := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: valid.PrivateKey}
	for what, config := range map[string]ExternalConfig{
		"etcd client certificate": {Endpoints: serve(valid), Cert: expired, CA: ca},
		"etcd CA":                 {Endpoints: serve(valid), Cert: cert, CA: expired},
		"etcd server certificate": {Endpoints: serve(outdated), Cert: cert, CA: ca},
	} {
		config.Key, config.DialTimeout = key, time.Millisecond
		_, err := External(t.Context(), config)
		if hint.CodeOf(err) != "etcd_certificate_expired" || !strings.Contains(err.Error(), what) || hint.Of(err) == "" {
			t.Errorf("an expired %s: got %v", what, err)
		}
	}
}

func TestAppendStoresOnlyTheNewEnd(t *testing.T) {
	t.Parallel()
	client := clientOf(t, etcdtest.StartCluster(t))
	log := strings.Repeat("entry\n", 100_000)
	for _, name := range []string{"a", "b"} { // the second leader continues the file of the first
		leader := campaign(t, client, name, forever)
		term := leader.term(t)
		state, err := term.OpenState(t.Context(), "/data")
		noError(t, err)
		_, err = state.Files("/data/audit")
		noError(t, err)
		if name == "a" {
			noError(t, state.Keep("/data/audit", "entries", []byte(log)))
		}
		before, err := get(t.Context(), client, chunksAt)
		noError(t, err)
		log += name + "\n"
		noError(t, state.Keep("/data/audit", "entries", []byte(log)))
		noError(t, state.Settle())
		written, err := get(t.Context(), client, chunksAt, clientv3.WithPrefix(), clientv3.WithMinModRev(before.Header.GetRevision()+1))
		noError(t, err)
		if len(written.Kvs) != 1 || string(written.Kvs[0].Value) != name+"\n" {
			t.Errorf("leader %s wrote %d chunks, want only the new entry", name, len(written.Kvs))
		}
		expectFiles(t, term, "/data/audit", map[string]string{"entries": log})
		leader.stop()
	}
}
