package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"

	"isthmus.dev/isthmus/discovery/kube"
)

// fakeService records the writes of a publisher.
type fakeService struct {
	selected            bool
	unreadable, failure error
	writes              []string
}

func (f *fakeService) SelectReplicas(context.Context, string, string) (bool, error) {
	return f.selected, f.unreadable
}

func (f *fakeService) write(what string) error {
	f.writes = append(f.writes, what)
	return f.failure
}

func (f *fakeService) RecordLeader(context.Context, string, string, netip.Addr, []kube.Port) error {
	return f.write("record")
}

func (f *fakeService) Serve(context.Context, string, string, netip.Addr, []kube.Port) error {
	return f.write("route")
}

func (f *fakeService) ForgetMachineLeader(context.Context) error { return f.write("forget") }

func TestLeaderIsRoutedToOnlyWithoutTheSelector(t *testing.T) {
	p, down := &publisher{log: slog.New(slog.DiscardHandler)}, errors.New("unavailable")
	for _, c := range []struct {
		why  string
		api  fakeService
		want []string
	}{
		{"the selector cannot be set", fakeService{unreadable: down}, []string{"route"}},
		{"the slice cannot be written", fakeService{selected: true, failure: down}, []string{"record"}},
		{"the selector is set", fakeService{selected: true}, []string{"record", "forget"}},
		{"nothing changes", fakeService{selected: true}, nil},
		{"the API server is down", fakeService{unreadable: down}, nil},
		{"the selector no longer covers this pod", fakeService{}, []string{"route"}},
	} {
		p.api = &c.api
		if err := p.publish(t.Context()); !slices.Equal(c.api.writes, c.want) || (err == nil) != (c.api.unreadable == nil && c.api.failure == nil) {
			t.Errorf("%s: wrote %q, %v; want %q", c.why, c.api.writes, err, c.want)
		}
	}
}

func TestReplicaIsReadyWhileItServesWebhooksAndProxies(t *testing.T) {
	r := &replica{Platform: &Platform{}}
	for _, c := range []struct{ webhook, serving bool }{{false, true}, {true, false}, {true, true}} {
		r.probes.webhook.Store(c.webhook)
		r.SetServing(c.serving)
		response := httptest.NewRecorder()
		if r.probes.ready(response, nil); (response.Code == http.StatusOK) != (c.webhook && c.serving) {
			t.Errorf("%+v: status %d", c, response.Code)
		}
	}
}
