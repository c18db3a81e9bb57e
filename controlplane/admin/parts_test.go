package admin

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
)

type fakeState struct {
	snapshot func() *world.Snapshot
	folded   world.Folded
}

func (f fakeState) Snapshot() *world.Snapshot { return f.snapshot() }
func (f fakeState) Folded() world.Folded      { return f.folded }

func showing(s *world.Snapshot) fakeState {
	return fakeState{snapshot: func() *world.Snapshot { return s }}
}

func (f *fakeProxies) Proxies() []*adminpb.Proxy          { return f.list }
func (f *fakeProxies) Lacks(mesh.ProxyID, mesh.Host) bool { return false }

// Plan is behind the state, as a server's may be.
func (f *fakeProxies) Plan() build.Plan { return build.New(translate.Options{}) }

type fakePeers struct {
	reckon func(mesh.ServiceName) []mesh.Finding
	log    *audit.Log
}

func (f fakePeers) Reckon(name mesh.ServiceName) []mesh.Finding                  { return f.reckon(name) }
func (f fakePeers) AskRules(context.Context) map[mesh.ClusterName]streams.Answer { return nil }
func (f fakePeers) Audit() *audit.Log                                            { return f.log }
func (f fakePeers) OwnAudit() *audit.Log                                         { return nil }
func (f fakePeers) Record(context.Context, audit.Entry) error                    { return nil }
