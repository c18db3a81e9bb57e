package xdsproxy

import (
	"cmp"
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/priority"
	"isthmus.dev/isthmus/proxy/rewrite/websocket"
	"isthmus.dev/isthmus/proxy/xdsproxy/ecds"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// writeDelay is the longest time between a change and its write to disk, unless the writer rests. Shorter means more writes
// while endpoints come and go.
const writeDelay = 200 * time.Millisecond

// writeRest is the least time between two writes, each of which waits for the disk. A proxy that is killed together with its
// control plane forgets what came in this time.
const writeRest = time.Second

// publication is one State for Envoy. Sequence grows by one with each.
type publication struct {
	sequence uint64
	at       time.Time
	state    xds.State
	secretIDs
}

// publisher makes a State the configuration of Envoy, of the name server and, soon, of the disk.
type publisher struct {
	cfg    Config
	system []xds.Resource // systemRoots
	// published is what Envoy is to have; nil as long as that is not known completely.
	published atomic.Pointer[publication]
	changed   bell.Bell      // rung after each publication
	save      chan xds.State // of capacity 1: the latest good state
	twins     websocket.Twins
	slots     *ecds.Slots

	// Owned by the Proxy's goroutine.
	files   *fileSecrets
	driver  *rewrite.Driver
	padder  *priority.Padder
	unpad   <-chan time.Time // fires when the padder needs another publication; nil: it does not
	dirty   time.Duration    // how long the disk has been behind; 0: it is not
	names   string           // version of the name table in use, if named
	named   bool             // the name server has one, which may be empty
	decoded nameCache
	anchors struct{ version, hash string } // of the secret that was published last
	own     struct {
		of     *identity.Identity
		secret xds.Resource
	} // the proxy's certificate as it was published last
}

// publish publishes what came from the control plane, with the proxy's own certificate and what its system trusts.
func (p *publisher) publish(state xds.State) {
	p.publishNames(state)
	for _, notify := range p.cfg.Subscribers {
		notify(state)
	}
	own := p.cfg.Identity.Current()
	if p.own.of != own {
		secret, err := secretOf(own)
		if err != nil {
			p.cfg.Log.Error("cannot send the proxy certificate to envoy", "err", err)
			return
		}
		p.own.of, p.own.secret = own, secret
	}
	state = state.Apply(xds.SecretType, append([]xds.Resource{p.own.secret}, p.system...), nil)
	state = p.pad(p.driver.Apply(state))
	next := &publication{sequence: 1, at: time.Now(), state: state, secretIDs: secretIDs{anchors: p.hashAnchors(state), serial: proxyid.Serial(own.Chain[0])}}
	if before := p.published.Load(); before != nil {
		next.sequence = before.sequence + 1
	}
	p.published.Store(next)
	p.dirty = max(p.dirty, 1)
	p.changed.Ring()
}

// hashAnchors names the anchors of a state. They are read only when they are others than before.
func (p *publisher) hashAnchors(state xds.State) string {
	if r, _ := state.Get(xds.SecretType, xdsname.AnchorSecret); r.Version != p.anchors.version {
		pem, err := anchorsOf(state)
		if err != nil {
			p.cfg.Log.Warn("cannot read the trust anchors", "err", err)
		}
		p.anchors.version, p.anchors.hash = r.Version, hashOf(pem)
	}
	return p.anchors.hash
}

// publishNames gives a changed name table to the name server.
func (p *publisher) publishNames(state xds.State) {
	version := state.Version(xds.NameTableType) + state.Version(xds.OnDemandType)
	if version == p.names && p.named || p.cfg.Names == nil {
		return
	}
	addresses, records, err := p.decoded.readNames(state, p.cfg.Log)
	if err != nil {
		p.cfg.Log.Warn("ignoring an invalid DNS name table", "err", err)
		return
	}
	p.names, p.named = version, true
	if server, ok := p.cfg.Names.(recordServer); ok {
		server.SetRecords(addresses, records)
	} else {
		p.cfg.Names.SetTable(addresses)
	}
}

// persistSoon hands the state to the writer when it has been good for long enough: judged is false while a response waits
// for Envoy's verdict, which may still turn out to be bad.
func (p *publisher) persistSoon(passed time.Duration, state xds.State, judged bool) {
	if p.dirty == 0 {
		return
	}
	if p.dirty += passed; p.dirty < writeDelay/2 || !judged {
		return
	}
	select {
	case <-p.save: // an older one that was not written yet
	default:
	}
	p.save <- state // the Proxy is the only sender, so there is room
	p.dirty = 0
}

// persist writes states to disk until ctx ends, and then the one that waits. It leaves no journal.
func (p *publisher) persist(ctx context.Context) error {
	cache := cacheWriter{dir: p.cfg.StateDir}
	check := func(err error) {
		if err != nil {
			p.cfg.Log.Warn("cannot cache the configuration; if the proxy restarts while the control plane is unreachable, it loads an older configuration", "err", err)
		}
	}
	for ctx.Err() == nil {
		select {
		case state := <-p.save:
			check(cache.write(state))
		case <-ctx.Done():
		}
		backoff.Sleep(ctx, writeRest)
	}
	select {
	case state := <-p.save:
		check(cache.write(state))
	default:
	}
	check(cache.compact())
	return ctx.Err()
}

// PublishedAt returns when Envoy was last given a configuration, or zero before the first.
func (p *publisher) PublishedAt() time.Time { return cmp.Or(p.published.Load(), &publication{}).at }

// State returns the configuration that Envoy was last given. It is empty before the first.
func (p *publisher) State() xds.State { return cmp.Or(p.published.Load(), &publication{}).state }

// ListenerAddresses returns the IP addresses and ports of the listeners that Envoy was last given.
func (p *publisher) ListenerAddresses() (all []netip.AddrPort) {
	add := func(a *corev3.Address) {
		if ip, err := netip.ParseAddr(a.GetSocketAddress().GetAddress()); err == nil {
			all = append(all, netip.AddrPortFrom(ip, uint16(a.GetSocketAddress().GetPortValue())))
		}
	}
	for r := range p.State().All(xds.ListenerType) {
		var l listenerv3.Listener
		if r.Body.UnmarshalTo(&l) != nil {
			continue
		}
		add(l.GetAddress())
		for _, more := range l.GetAdditionalAddresses() {
			add(more.GetAddress())
		}
	}
	return all
}
