package streams

import (
	"time"

	"isthmus.dev/isthmus/federation/catalog"
)

// keepFormerFor limits how long the catalogue from before a rejoin stays in use without a successor.
const keepFormerFor = 5 * time.Minute

// former is a member's catalogue from before it got another key. Its pods go on serving, and proxies go on accepting them, so
// it stays in use until the first catalogue under the new key arrives. It is not held: it is not on disk, no delta builds on
// it, and its signer's key verifies nothing.
type former struct {
	holding *catalog.Holding // nil: there is none
	until   time.Time
	timer   *time.Timer
}

func (f *former) drop() {
	if f.timer != nil {
		f.timer.Stop()
	}
	*f = former{}
}

// retire gives up the held catalogue, which no longer verifies. It stays in use if only the member's key or incarnation is another.
func (p *subscription) retire(why error) {
	old, log := p.held, p.subscriber.config.Log
	p.hold(nil)
	if old = p.verifyFormer(old); old == nil {
		log.Warn("a member's catalogue no longer verifies, withdrawing it", "peer", p.name, "err", why)
		return
	}
	log.Info("a member has a new key, using its previous catalogue until the next one arrives", "peer", p.name)
	p.former = former{old, time.Now().Add(keepFormerFor), time.AfterFunc(keepFormerFor, func() { poke(p.recheck) })}
}

// reviewFormer applies the time limit and the present federation document to the former catalogue.
func (p *subscription) reviewFormer() {
	if p.former.holding = p.verifyFormer(p.former.holding); p.former.holding == nil || !time.Now().Before(p.former.until) {
		p.subscriber.config.Log.Warn("a member has sent no catalogue under its new key, withdrawing the previous one", "peer", p.name)
		p.former.drop()
	}
}

// verifyFormer judges a catalogue as proxies judge its cluster: by the trust anchors, whatever its key. Grants apply too.
func (p *subscription) verifyFormer(h *catalog.Holding) *catalog.Holding {
	from, _, ok := p.subscriber.exporter(p.name)
	if !ok || from.Verifier == nil {
		return nil
	}
	from.Member, from.Verifier = new(*from.Member), from.Verifier.Believing(nil)
	from.Member.Incarnation = h.Version().Incarnation
	again, err := catalog.Again(h, from)
	if err != nil {
		return nil
	}
	return again
}
