package install_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/mesh/health"
)

func TestCheckTriesThingsOnKubernetes(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"Check":       &adminpb.CheckResponse{},
		"Status":      &adminpb.StatusResponse{Federation: "mesh.example.com"},
		"VerifyTrust": &adminpb.VerifyTrustResponse{Pairs: []*adminpb.TrustPair{{To: "west"}, {To: "west", Error: "gateway 192.0.2.3:15443: timeout"}}},
	})
	p := &platform{socket: socket, pending: [][]installation.Pending{{{Object: "Deployment isthmus-system/isthmus-gateway", Reason: "exceeded quota", Hint: "raise it"}}}}
	out, errs, code := p.in(t, "check", "--context", "east")
	if code != 0 {
		t.Errorf("with warnings: exit %d, %s", code, errs)
	}
	contains(t, out, "warn peer-gateways: 1 of 2 TLS handshakes failed: gateway 192.0.2.3:15443", "warn workloads: Deployment isthmus-system/isthmus-gateway: exceeded quota\n     fix: raise it")

	p.injection = []health.Check{{ID: "injection", Status: health.Fail}}
	if _, _, code := p.in(t, "check", "--context", "east", "--no-canary", "-n", "shop"); code != exit.Failed {
		t.Errorf("with a failed dry run: exit %d", code)
	}
	p.in(t, "check", "--context", "east", "--at", "1m")
	p.in(t, "check", "--admin", socket)
	if want := []string{"namespace= canary=true", "namespace=shop canary=false"}; !slices.Equal(p.tried, want) {
		t.Errorf("tried %q, want %q", p.tried, want)
	}
}

func TestCheckBeforeJoiningTriesNoPeers(t *testing.T) {
	p := &platform{socket: clitest.Serve(t, map[string]any{"Check": &adminpb.CheckResponse{}, "Status": &adminpb.StatusResponse{}})}
	if out, errs, code := p.in(t, "check", "--context", "east"); code != 0 || strings.Contains(out, "peer-gateways") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}

func TestCheckPreUsesValues(t *testing.T) {
	p := &platform{injection: []health.Check{{ID: "pods", Status: health.Fail, Message: "rejected"}}}
	out, _, code := p.in(t, "check", "--pre", "--set", "gateway.replicas=7")
	if code != exit.Failed || p.applied != nil {
		t.Errorf("exit %d, %d applied", code, len(p.applied))
	}
	contains(t, out, "fail pods: rejected")
	contains(t, p.tried[0], "replicas: 7", "kind: CustomResourceDefinition")
	if _, errs, code := p.in(t, "check", "--set", "gateway.replicas=7"); code != exit.Usage {
		t.Errorf("--set without --pre: exit %d, %s", code, errs)
	}
}

func TestFailedHandshakeWithLostMemberIsAConsequence(t *testing.T) {
	for _, tt := range []struct {
		why, peers, listed string
		consequence        bool
	}{
		{"west is lost", "warn", "cluster/west", true},
		{"only another member is lost", "warn", "cluster/north", false},
		{"west is back", "ok", "cluster/west", false},
	} {
		p := &platform{socket: clitest.Serve(t, map[string]any{
			"Check": &adminpb.CheckResponse{
				Checks:   []*adminpb.Check{{Id: "peers", Status: tt.peers}},
				Problems: &adminpb.ProblemList{Items: []*adminpb.Problem{{Id: tt.listed, Severity: "warning"}}},
			},
			"Status":      &adminpb.StatusResponse{Federation: "mesh.example.com"},
			"VerifyTrust": &adminpb.VerifyTrustResponse{Pairs: []*adminpb.TrustPair{{To: "west", Error: "timeout"}}},
		})}
		out, errs, _ := p.in(t, "check", "--context", "east", "-o", "json")
		if got := strings.Contains(out, "causedBy"); got != tt.consequence {
			t.Errorf("%s: peer-gateways is a consequence: %v, want %v\n%s%s", tt.why, got, tt.consequence, out, errs)
		}
	}
}
