package mcs

import (
	"errors"
	"io/fs"
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
)

// memoryFiles holds the one file of the ports.
type memoryFiles struct {
	data    []byte
	failure error
}

func (m *memoryFiles) Read(string) ([]byte, error) {
	if m.data == nil {
		return nil, fs.ErrNotExist
	}
	return m.data, nil
}

func (m *memoryFiles) Write(_ string, data []byte) error {
	if m.failure == nil {
		m.data = data
	}
	return m.failure
}

func TestEdgePortsAreStoredBeforeUseAndReusedLate(t *testing.T) {
	files, now := &memoryFiles{}, time.Unix(0, 0)
	a, b := mesh.ServiceName{Namespace: "shop", Name: "a"}, mesh.ServiceName{Namespace: "shop", Name: "b"}
	needs, complete := map[mesh.ServiceName][]uint32{a: {80, 81}, b: {80}}, true
	ports, err := Load(files, "20000-20001")
	if err != nil {
		t.Fatal(err)
	}
	type changes = map[mesh.ServiceName]mesh.EdgePorts
	step := func(why string, names nameSet, want changes) {
		t.Helper()
		got, err := ports.assign(names, func(name mesh.ServiceName) (out []need, _ bool) {
			for _, number := range needs[name] {
				out = append(out, need{number: number, parties: []quota.Party{"west"}})
			}
			return out, complete
		}, now)
		if diff := cmp.Diff(want, got); diff != "" || !errors.Is(err, files.failure) {
			t.Fatalf("%s: error %v, changes (-want +got):\n%s", why, err, diff)
		}
	}
	files.failure = errors.New("the API server is down")
	step("nothing is published unless it is stored", nameSet{a: true, b: true}, nil)
	files.failure = nil
	step("the range is too small for b", nil, changes{a: {80: 20000, 81: 20001}, b: {80: 0}})
	if ports, err = Load(files, "20000-20001"); err != nil {
		t.Fatal(err)
	}
	gone := mesh.ServiceName{Namespace: "shop", Name: "gone"}
	if diff := cmp.Diff(mesh.SetEdgePorts{Ports: changes{a: {80: 20000, 81: 20001}, gone: nil}}, ports.Stored(maps.Keys(nameSet{a: true, gone: true}))); diff != "" {
		t.Errorf("a promoted follower publishes (-want +got):\n%s", diff)
	}
	step("a new leader keeps the ports", nameSet{a: true, b: true}, changes{b: {80: 0}})
	needs[a], complete = []uint32{81}, false
	step("a missing catalogue releases nothing", nameSet{a: true}, nil)
	complete = true
	step("a released port rests", nameSet{a: true}, changes{a: {81: 20001}})
	now = now.Add(quarantine)
	step("the waiting import gets it", nil, changes{b: {80: 20000}})
}

func TestBadEdgePortRangeIsRejected(t *testing.T) {
	for _, text := range []string{"20000", "15000-20000", "20000-40000", "20001-20000", "20000-20001x", "a-b"} {
		if _, err := Load(&memoryFiles{}, text); err == nil {
			t.Errorf("the range %q was accepted", text)
		}
	}
}
