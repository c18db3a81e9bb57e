//go:build integration

package suspect

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/ondemand"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// The hosts that the sidecar loads. reviews is split by cluster, and ratings is an aggregate Envoy cluster.
const (
	reviewsHost = "reviews.shop.svc.clusterset.local"
	ratingsHost = "ratings.shop.svc.clusterset.local"
	ledgerHost  = "ledger.shop.svc.cluster.local"
	entryHost   = "db.example"
	wildHost    = "*.wild.example"
)

// The addresses of east's endpoints. No test connects to them.
const reviewsPod, ratingsPod, ledgerPod, ledgerBare = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"

const portOffset = 100

var loadedHosts = []string{reviewsHost, ratingsHost, ledgerHost, entryHost, wildHost}

// sidecar passes a real control plane's xDS stream through the agent's rewrites, wired as in proxy.
type sidecar struct {
	xdsproxy.Identity

	east, west *meshtest.Cluster
	stream     *meshtest.Proxy
	// sent is the control plane's configuration, and served is Envoy's.
	sent, served xds.State
	history      []xds.State // every value of sent

	dir      string
	own      *identity.Identity
	anchors  []byte
	names    map[string]netip.Addr
	proxy    *xdsproxy.Proxy
	detector *Detector
	loader   *ondemand.Loader
	external *external.Hosts
}

func (s *sidecar) Current() *identity.Identity          { return s.own }
func (s *sidecar) Prefers([]byte) bool                  { return true }
func (s *sidecar) SetAnchors(pem []byte) error          { s.anchors = pem; return nil }
func (s *sidecar) SetTable(names map[string]netip.Addr) { s.names = names }

// complaints fails the test with each warning of the agent.
type complaints struct{ t *testing.T }

func (c complaints) Write(line []byte) (int, error) {
	c.t.Errorf("the agent logged %s", line)
	return len(line), nil
}

func newSidecar(t *testing.T) *sidecar {
	issuer := proxytest.NewCA(t).Intermediate
	s := &sidecar{dir: t.TempDir(), own: &identity.Identity{Key: issuer.Signer, Chain: issuer.Chain}}
	log := slog.New(slog.NewTextHandler(complaints{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	s.detector = New(Config{Log: log})
	s.external = external.New(external.Config{
		Lookup: func(context.Context, string) external.Answer {
			return external.Answer{Outcome: external.Found, Addresses: []netip.Addr{netip.MustParseAddr("198.51.100.1")}}
		},
		Translate: func(_, _ netip.Addr, _ bool) error { return nil },
		Store:     proxytest.Must(store.Open(s.dir + "/store"))(t), Log: log,
	})
	s.loader = ondemand.New(ondemand.Config{Dir: s.dir, External: s.external, Log: log})
	s.proxy = xdsproxy.New(xdsproxy.Config{
		Kind: mesh.Sidecar, StateDir: s.dir, Identity: s, Suspects: s.detector, Demand: s.loader, PortOffset: portOffset, Names: s,
		Subscribers: []func(xds.State){s.external.Update}, Log: log,
	})
	s.startMesh(t)
	s.receive(t, "every host with all its endpoints", isComplete)
	return s
}

func (s *sidecar) startMesh(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	s.east, s.west = m.Cluster("east"), m.Cluster("west")
	for service, address := range map[string]string{"reviews": reviewsPod, "ratings": ratingsPod} {
		s.east.Run(meshtest.Instance{Namespace: "shop", Name: service + "-1", Service: service, Address: address, Export: true})
		s.west.Run(meshtest.Instance{Namespace: "shop", Name: service + "-1", Service: service, Export: true})
	}
	// An exporter's own connection pool needs an Envoy cluster for each exporter.
	s.west.Apply(destinationRule("ratings", "connectionPool: {tcp: {maxConnections: 7}, http: {h2UpgradePolicy: DO_NOT_UPGRADE}}"))
	s.east.Apply(string(proxytest.Must(os.ReadFile("testdata/contract.yaml"))(t)))
	s.east.Run(meshtest.Instance{Namespace: "shop", Name: "ledger-1", Address: ledgerPod, Labels: map[string]string{"app": "ledger"}})
	s.east.Register(meshtest.Instance{Namespace: "shop", Name: "client-1", Labels: map[string]string{"app": "client"}})
	config := meshtest.ProxyConfig{Namespace: "shop", Instance: "client-1", OnDemand: loadedHosts}
	s.stream = proxytest.Must(s.east.Connect(t.Context(), config))(t)
}

func destinationRule(service, policy string) string {
	return "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: " + service + ", namespace: shop}, " +
		"spec: {host: " + service + ".shop.svc.clusterset.local, trafficPolicy: {" + policy + "}}}"
}

// receive waits for a configuration, and publishes it.
func (s *sidecar) receive(t *testing.T, what string, ok func(xds.State) bool) {
	t.Helper()
	s.sent = s.stream.Wait(what, func(state xds.State) bool {
		return ok(state) && len(dangling(state, translate.OwnCertificate, translate.SystemSecret)) == 0 // the agent adds those two
	})
	s.history = append(s.history, s.sent)
	s.publish(t)
}

// publish runs the rewrites. The agent treats its cache as it does the stream, and needs no Envoy for that.
func (s *sidecar) publish(t *testing.T) {
	t.Helper()
	if err := xdsproxy.WriteCache(s.dir, s.sent); err != nil {
		t.Fatal(err)
	}
	s.proxy.Load()
	s.served = s.proxy.State()
}

// within returns every message of a type in a resource, at any depth, also in extensions.
func within[M proto.Message](r xds.Resource) (found []M) {
	if r.Body == nil {
		return nil
	}
	err := protorange.Range(r.Body.ProtoReflect(), func(path protopath.Values) error {
		if value, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if m, ok := value.Interface().(M); ok {
				found = append(found, m)
			}
		}
		return nil
	})
	if err != nil {
		panic(err) // the callback returns none
	}
	return found
}

// everywhere is within for all resources of some types.
func everywhere[M proto.Message](state xds.State, typeURLs ...string) (found []M) {
	for _, typeURL := range typeURLs {
		for r := range state.All(typeURL) {
			found = append(found, within[M](r)...)
		}
	}
	return found
}

// of returns the resources of a type whose names contain a host, in any form that the translator derives.
func of(state xds.State, typeURL, host string) []xds.Resource {
	return slices.DeleteFunc(slices.Collect(state.All(typeURL)), func(r xds.Resource) bool { return !strings.Contains(r.Name, host) })
}
