package replica

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/identity"
)

func underEpoch(epoch uint64) *authority {
	return &authority{data: authorityData{Trust: &mesh.Trust{}, Basis: identity.Basis{Epoch: epoch}}}
}

func TestCertificatesReachEachLeaderBeforeTheAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(nil)
		keep := func(serial string, epoch uint64, want codes.Code) {
			t.Helper()
			if err := b.Keep(t.Context(), identity.Issued{Serial: serial, Basis: identity.Basis{Epoch: epoch}}); status.Code(err) != want {
				t.Errorf("certificate %s: got %v, want %v", serial, err, want)
			}
		}
		expect := func(r report, serials ...string) report {
			t.Helper()
			if b.fill(&r); !slices.EqualFunc(r.Issued, serials, func(e identity.Issued, serial string) bool { return e.Serial == serial }) {
				t.Errorf("reported %+v, want %v", r.Issued, serials)
			}
			return r
		}
		b.setAuthority(underEpoch(1))
		keep("old", 1, codes.OK)
		b.setAuthority(underEpoch(2))
		keep("late", 1, codes.Unavailable)
		if r := expect(report{}, "old"); r.Applied == nil || r.Applied.Basis.Epoch != 2 {
			t.Errorf("acknowledged %+v, want epoch 2", r.Applied)
		}
		time.Sleep(resendFor + time.Second)
		keep("recent", 2, codes.OK)
		expect(report{}, "recent")
		keep("unreported", 2, codes.OK)
		time.Sleep(time.Hour) // without a leader
		b.restart()
		expect(report{Goodbye: true}, "recent", "unreported")
		keep("after the goodbye", 2, codes.Unavailable)
	})
}

type signsAll struct {
	workloadrpc.UnimplementedIdentityServer
}

func (signsAll) Issue(context.Context, *workloadpb.IssueRequest) (*workloadpb.IssueResponse, error) {
	return &workloadpb.IssueResponse{}, nil
}

func TestFollowerWithoutContactOnlyRenews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(nil)
		b.heard.Store(new(time.Now()))
		for _, step := range []struct {
			after time.Duration
			token string
			want  codes.Code
		}{{contactTimeout, "pod", codes.OK}, {time.Second, "pod", codes.Unavailable}, {time.Hour, "", codes.OK}} {
			time.Sleep(step.after)
			if _, err := b.Issue(t.Context(), &workloadpb.IssueRequest{ServiceAccountToken: step.token}, signsAll{}); status.Code(err) != step.want {
				t.Errorf("%+v: got %v", step, err)
			}
		}
	})
}

func TestMetricsAreSummedAndLimitedWhileTheyWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(nil)
		series := func(i int) traffic.Series { return traffic.Series{Code: uint16(i), Flags: string(rune('a' + i>>16))} }
		for i := range maxSeries + 1 {
			b.Add(time.Now(), "east", series(i), traffic.Counts{Requests: 1})
		}
		time.Sleep(time.Minute)
		b.Add(time.Now(), "east", series(0), traffic.Counts{Requests: 2})
		if c := b.takeCounts(); len(c.Rows) != maxSeries || c.Lost != 1 || c.Rows[series(0)].Requests != 3 || c.Period != time.Minute {
			t.Errorf("got %d series, %d lost and %d requests over %v", len(c.Rows), c.Lost, c.Rows[series(0)].Requests, c.Period)
		}
		if c := b.takeCounts(); len(c.Rows) > 0 {
			t.Errorf("%d series are reported twice", len(c.Rows))
		}
	})
}

func TestFollowerRejectsLaterEpochs(t *testing.T) {
	b := newBackend(nil)
	if b.setAuthority(underEpoch(1)); b.Outdated(0) || b.Outdated(1) || !b.Outdated(2) {
		t.Errorf("epochs 0 to 2 are rejected: %v, %v, %v; want only the last", b.Outdated(0), b.Outdated(1), b.Outdated(2))
	}
}
