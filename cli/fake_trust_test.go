package cli_test

import (
	"context"
	"errors"
	"sync"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

// Audit answers with a log that was changed, from entry 4 on with one that misses something.
func (f *fake) Audit(_ context.Context, request *adminpb.AuditRequest) (*adminpb.AuditResponse, error) {
	if request.GetVerify() && request.GetSince() < 4 {
		return nil, hint.Wrap(hint.Code(errors.New("the audit log is broken at entry 3: its line is damaged"), "audit_broken"), "compare with another cluster's")
	}
	if request.GetSince() > 100 {
		return &adminpb.AuditResponse{}, nil
	}
	return &adminpb.AuditResponse{Items: []*adminpb.AuditItem{
		{Seq: 4, Action: "gap", Object: "4-5"},
		{Seq: 6, TimeUnixMs: 1700000000123, Actor: "west", Action: "restored", Object: "west", Detail: map[string]string{"missing": "4-5", "by": "a\x1bb"}, Hash: "0a1b"},
	}}, nil
}

// rotation is how far the fake's rotation is: it goes on by one step each time somebody looks.
type rotation struct {
	mu      sync.Mutex // guards what follows
	request *adminpb.RotateRootRequest
	step    int
	undone  bool
}

var rotationID = "0b0b0b0b"

// TrustStatus shows a rotation that takes four looks; one with canary "slow" waits for a proxy for ever.
func (f *fake) TrustStatus(context.Context, *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error) {
	r := &f.rotation
	r.mu.Lock()
	defer r.mu.Unlock()
	status := &adminpb.TrustStatusResponse{
		Federation: "mesh.example.com", Authority: "east", Term: 1, Seq: 4, Epoch: 2, Phase: "idle",
		Roots: []*adminpb.TrustRoot{{RootId: "0a0a0a0a0a0a0a0a", State: "active", NotBeforeUnix: 1700000000, NotAfterUnix: 2015000000}},
		Clusters: []*adminpb.TrustCluster{
			{Name: "east", State: "ready", DocumentSeq: 4, Epoch: 2, RootId: "0a0a0a0a0a0a0a0a", WireVersion: 2, ReportedSecondsAgo: 0.5, LastLeafEndsUnix: 1700043200,
				Proxies: &adminpb.TrustProxies{Total: 9, Acked: 9, Reissued: 9, Drained: 8}},
			{Name: "west\x1b[31m", State: "absent", Ca: "spire", ReportedSecondsAgo: -1, Proxies: &adminpb.TrustProxies{}},
		},
	}
	if r.request == nil {
		return status, nil
	}
	r.step++
	course := &adminpb.TrustCourse{Id: rotationID, DrainedMs: 5000, Undone: r.undone, From: "0a0a0a0a0a0a0a0a", To: "0b0b0b0b0b0b0b0b"}
	status.Course = course
	slow := len(r.request.GetCanaries()) > 0
	if r.step > 3 && !slow && r.request.GetPauseAfter() == "" || r.undone {
		course.Over = true
		course.Phases = []*adminpb.TrustPhase{{Name: "distribute", Ms: 5100, GateMs: 5050}, {Name: "switch", Ms: 900, GateMs: 900}}
		course.Lost = []*adminpb.TrustWaiting{{Cluster: "west", UntilUnix: 1707776000}}
		return status, nil
	}
	status.Phase = []string{"", "distribute", "switch", "soak"}[min(r.step, 3)]
	if slow {
		status.Phase = "distribute"
	}
	status.Rotation = &adminpb.TrustRotation{Id: rotationID, From: "0a0a0a0a0a0a0a0a", To: "0b0b0b0b0b0b0b0b", StartedUnix: 1700000000, PauseAfter: r.request.GetPauseAfter(),
		Paused: status.Phase == r.request.GetPauseAfter(), Abortable: true}
	status.Gate = &adminpb.TrustGate{Name: "G1", WaitedSeconds: 2, WaitingFor: []*adminpb.TrustWaiting{
		{Cluster: "west", Proxy: "shop/reviews-1", Reason: "not-acked", Message: "its Envoy stands still", UntilUnix: 1700043200}, {Cluster: "west", Reason: "behind"},
	}}
	return status, nil
}

func (f *fake) RotateRoot(_ context.Context, request *adminpb.RotateRootRequest) (*adminpb.RotateRootResponse, error) {
	f.rotation.mu.Lock()
	defer f.rotation.mu.Unlock()
	if request.GetSoakMs() == 1 {
		return nil, hint.Code(hint.Wrap(errors.New("rotate the root: rotation 0a0b0c0d is under way"), "watch it"), "rotation_running")
	}
	f.rotation.request, f.rotation.step, f.rotation.undone = request, 0, false
	return &adminpb.RotateRootResponse{Rotation: &adminpb.TrustRotation{Id: rotationID, From: "0a0a0a0a0a0a0a0a", To: "0b0b0b0b0b0b0b0b"}}, nil
}

func (f *fake) ResumeRotation(context.Context, *adminpb.ResumeRotationRequest) (*adminpb.ResumeRotationResponse, error) {
	f.rotation.mu.Lock()
	defer f.rotation.mu.Unlock()
	f.rotation.request, f.rotation.undone = &adminpb.RotateRootRequest{}, false
	return &adminpb.ResumeRotationResponse{Id: rotationID}, nil
}

func (f *fake) AbortRotation(context.Context, *adminpb.AbortRotationRequest) (*adminpb.AbortRotationResponse, error) {
	f.rotation.mu.Lock()
	defer f.rotation.mu.Unlock()
	f.rotation.undone = true
	return &adminpb.AbortRotationResponse{Id: rotationID}, nil
}

func (f *fake) VerifyTrust(_ context.Context, request *adminpb.VerifyTrustRequest) (*adminpb.VerifyTrustResponse, error) {
	out := &adminpb.VerifyTrustResponse{Checks: []*adminpb.Check{{Id: "clock", Status: "warn", Message: "the clock of cluster \"west\" is 2m0s ahead of this one's", Hint: "set both"}}}
	out.Pairs = append(out.Pairs, &adminpb.TrustPair{From: "east", To: "west"})
	if len(request.GetClusters()) == 0 {
		out.Pairs = append(out.Pairs, &adminpb.TrustPair{From: "east", To: "north", Error: "connect: refused"})
	}
	return out, nil
}

// BackupAuthority gives a file, and hears where it went.
func (f *fake) BackupAuthority(_ context.Context, r *adminpb.BackupAuthorityRequest) (*adminpb.BackupAuthorityResponse, error) {
	if len(r.GetWritten()) > 0 {
		return &adminpb.BackupAuthorityResponse{}, nil
	}
	return &adminpb.BackupAuthorityResponse{File: []byte("sealed\n"), Hash: []byte{1, 2}, RootIds: []string{"aa"}, NextRootId: "bb", Term: 1, Seq: 7}, nil
}

// RenewRecovery makes a passphrase unless it is given one.
func (f *fake) RenewRecovery(_ context.Context, r *adminpb.RenewRecoveryRequest) (*adminpb.RenewRecoveryResponse, error) {
	out := &adminpb.RenewRecoveryResponse{File: "/data/trust/recovery.age", RootIds: []string{"aa"}, Term: 1, Seq: 8, HeldBy: []string{"east"}}
	if r.GetPassphrase() == "" {
		out.Passphrase, out.HeldBy = "abcd-efgh", []string{"east", "west"}
	}
	return out, nil
}

// RestoreAuthority knows one passphrase.
func (f *fake) RestoreAuthority(_ context.Context, r *adminpb.RestoreAuthorityRequest) (*adminpb.RestoreAuthorityResponse, error) {
	switch r.GetPassphrase() {
	case "abcd-efgh":
		return &adminpb.RestoreAuthorityResponse{
			Cluster: "west", Term: 2, Seq: 9, Phase: "soak", RootIds: []string{"aa"}, Heard: []string{"north"}, Unheard: []string{"east"},
			Dropped: []*adminpb.DroppedDocument{{Term: 1, Seq: 9, Hash: "0a", Change: "cluster c4 left or was evicted"}},
		}, nil
	case "late":
		return nil, hint.Wrap(hint.Code(errors.New("no other member could be asked"), "timeout"), "bring another member back")
	}
	return nil, hint.Wrap(hint.Code(errors.New("the recovery file does not open with this passphrase"), "wrong_passphrase"), "use the right one")
}

// TrustBundle knows this cluster's trust domain alone.
func (f *fake) TrustBundle(_ context.Context, r *adminpb.TrustBundleRequest) (*adminpb.TrustBundleResponse, error) {
	if r.GetTrustDomain() != "" {
		return nil, hint.Wrap(hint.Code(errors.New("no member has that trust domain"), "not_a_member"), "isthmus cluster list shows the members")
	}
	return &adminpb.TrustBundleResponse{Bundle: []byte("the bundle as " + r.GetFormat() + "\n")}, nil
}

// partner is a link whose endpoint answers with other roots.
func partner(state string) *adminpb.Link {
	return &adminpb.Link{Name: "partner", TrustDomain: "partner.org", State: state, Hash: "0a", RefreshedSecondsAgo: -1, Endpoint: "https://partner.org", Profile: "https_web"}
}

func (f *fake) MakeLink(_ context.Context, r *adminpb.MakeLinkRequest) (*adminpb.Link, error) {
	l := partner("linked")
	l.Name, l.Namespaces, l.RefreshedSecondsAgo = r.GetName(), r.GetNamespaces(), 0.5
	return l, nil
}

func (f *fake) ListLinks(context.Context, *adminpb.ListLinksRequest) (*adminpb.ListLinksResponse, error) {
	l := partner("refused")
	l.Message, l.Hint = "roots of which none is known\x1b[31m", "compare them"
	return &adminpb.ListLinksResponse{Links: []*adminpb.Link{l}}, nil
}

func (f *fake) AcceptLink(context.Context, *adminpb.AcceptLinkRequest) (*adminpb.Link, error) {
	return partner("linked"), nil
}

func (f *fake) RemoveLink(_ context.Context, r *adminpb.RemoveLinkRequest) (*adminpb.Link, error) {
	if r.GetName() != "partner" {
		return nil, hint.Wrap(hint.Code(errors.New("there is no such link"), "no_link"), "list them")
	}
	return partner("linked"), nil
}

func (f *fake) ServeBundle(_ context.Context, r *adminpb.ServeBundleRequest) (*adminpb.Link, error) {
	l := &adminpb.Link{Name: "east", TrustDomain: "east.mesh.example.com", State: "proposed"}
	if r.GetAddress() != "" {
		l.Endpoint, l.Profile, l.EndpointId = "https://"+r.GetAddress(), r.GetProfile(), "spiffe://east.mesh.example.com/isthmus/bundle"
	}
	return l, nil
}
