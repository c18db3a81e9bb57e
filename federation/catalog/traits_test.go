package catalog

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
)

func headlessService() *mesh.ExportedService {
	s := service("shop", "db", 1)
	s.Slots[0].Edge, s.Clients = true, mesh.SidecarClients
	s.Traits = &mesh.Traits{
		Headless: true, AffinitySeconds: 10, NodeLocal: true, Distribution: "PreferClose", Created: 1_800_000_000,
		Ports:  []mesh.DeclaredPort{{Name: "http", Number: 8080, Transport: "TCP", AppProtocol: "kubernetes.io/h2c"}},
		Labels: map[string]string{"team": "a"}, Annotations: map[string]string{"note": "two words"},
	}
	s.Pods = []mesh.PodRecord{{Hostname: "db-0", Address: netip.MustParseAddr("10.0.0.1"), Ports: []uint32{80}, Ready: true, Edge: true}}
	return s
}

func TestTraitsSurviveEncodingAndEdgeSlotsStayApart(t *testing.T) {
	want := headlessService()
	encoded, err := encode(want)
	if err != nil {
		t.Fatal(err)
	}
	got, err := decode(encoded)
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); err != nil || diff != "" {
		t.Errorf("decoding failed (%v) or differs (-encoded +decoded):\n%s", err, diff)
	}
	var wire cataloguepb.Service
	if err := proto.Unmarshal(encoded, &wire); err != nil || len(wire.Slots) != 1 || wire.Slots[0].Index != 3 || len(wire.Identities) != 1 {
		t.Errorf("an earlier release reads the slots %v and the identities %q (%v), want only those of sidecars", wire.Slots, wire.Identities, err)
	}
}

func TestBadTraitsAreRejected(t *testing.T) {
	for want, spoil := range map[string]func(*mesh.ExportedService){
		"1000000 headless records": func(s *mesh.ExportedService) { s.Pods = make([]mesh.PodRecord, 1_000_000) },
		"is not headless":          func(s *mesh.ExportedService) { s.Traits = nil },
		"not a DNS-1123 label":     func(s *mesh.ExportedService) { s.Pods[0].Hostname = "a.b" },
		"occur twice":              func(s *mesh.ExportedService) { s.Pods = append(s.Pods, s.Pods[0]) },
		"no usable IP address":     func(s *mesh.ExportedService) { s.Pods[0].Address = netip.MustParseAddr("127.0.0.1") },
		"do not match":             func(s *mesh.ExportedService) { s.Pods[0].Ports = nil },
		"not a valid Service port": func(s *mesh.ExportedService) { s.Traits.Ports[0].Transport = "QUIC" },
		"session affinity":         func(s *mesh.ExportedService) { s.Traits.AffinitySeconds = 1 << 31 },
		"bytes of labels": func(s *mesh.ExportedService) {
			s.Traits.Annotations["big"] = strings.Repeat("x", mesh.MaxExportedBytes)
		},
		"65 labels": func(s *mesh.ExportedService) {
			for i := range mesh.MaxExportedKeys {
				s.Traits.Labels[fmt.Sprint("k", i)] = ""
			}
		},
	} {
		s := headlessService()
		spoil(s)
		if err := validate(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}
