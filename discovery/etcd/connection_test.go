//go:build integration

package etcd

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/etcdtest"
)

func TestNewConnectionsUseReplacedTLSFiles(t *testing.T) {
	t.Parallel()
	old, renewed := etcdtest.Start(t), etcdtest.Start(t) // with different CAs
	dir := t.TempDir()
	files := ExternalConfig{Endpoints: []string{old.Endpoint}, Cert: dir + "/cert", Key: dir + "/key", CA: dir + "/ca", DialTimeout: time.Minute}
	install := func(from, to string) {
		data, err := os.ReadFile(from)
		noError(t, errors.Join(err, os.WriteFile(to, data, 0o600)))
	}
	install(old.Cert, files.Cert)
	install(old.Key, files.Key)
	install(old.CA, files.CA)
	client, err := External(t.Context(), files)
	noError(t, err)
	defer client.Close()

	install(renewed.Cert, files.Cert)
	if files.CheckFiles() == nil {
		t.Error("a certificate with another one's key passed the check")
	}
	_, err = client.Status(t.Context(), old.Endpoint) // on a new connection, with the last files that loaded
	noError(t, err)

	install(renewed.Key, files.Key)
	install(renewed.CA, files.CA)
	client.SetEndpoints(renewed.Endpoint)
	_, err = client.Status(t.Context(), renewed.Endpoint)
	noError(t, errors.Join(err, files.CheckFiles()))
}

func TestWatchLeavesAMemberWithoutALeader(t *testing.T) {
	t.Parallel()
	members := etcdtest.StartCluster(t)
	store := NewStore(clientOf(t, members))
	members.Stop(0, 1)
	ended := make(chan error, 1)
	go func() { ended <- store.Watch(t.Context(), config.Query{}, 0, func(config.Event) error { return nil }) }()
	select {
	case err := <-ended:
		if !strings.Contains(err.Error(), "no leader") {
			t.Errorf("got %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("the watch stays with a member that gets no changes")
	}
}

func TestHealthReportsAlarms(t *testing.T) {
	t.Parallel()
	client := clientOf(t, etcdtest.StartCluster(t))
	status, err := client.Status(t.Context(), client.Endpoints()[0])
	noError(t, err)
	_, err = etcdserverpb.NewMaintenanceClient(client.ActiveConnection()).Alarm(t.Context(), &etcdserverpb.AlarmRequest{
		Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: status.Header.MemberId, Alarm: etcdserverpb.AlarmType_NOSPACE,
	})
	noError(t, err)
	if check := NewStore(client).Health(t.Context()); check.Status != health.Fail || !strings.Contains(check.Message, "NOSPACE") {
		t.Errorf("with an alarm: %+v", check)
	}
}
