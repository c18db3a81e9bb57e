package authority

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// askEvery is how often the others are looked at while an authority is restored.
	askEvery = 50 * time.Millisecond
	// nudgeEvery is how often those that cannot be reached are tried, when there is nobody else.
	nudgeEvery = time.Second
)

// RestoreRequest makes this cluster the authority, in the place of one that is lost.
type RestoreRequest struct {
	File       []byte // recovery file; nil: the copy that this cluster holds
	Passphrase string
	// ForwardOnly: go on although nobody else can be asked, and never undo a rotation that is under way.
	ForwardOnly bool
}

// Restored is what came of it.
type Restored struct {
	Document *document.Sealed // the first one of the new authority
	Roots    []mesh.RootID    // whose keys this cluster has now
	// Heard are the other clusters that were asked for their newest document, Unheard the rest, the lost authority among them.
	Heard, Unheard []mesh.ClusterName
	Dropped        []Dropped
}

// Dropped is a document that does not count any more since another authority was restored.
type Dropped struct {
	Version document.Version
	Hash    [32]byte
	Change  string // what it did, for people
}

// Restore makes this cluster the authority. It refuses while the present one lives, and first takes the newest document that
// any other member has; ctx bounds how long. Nothing is changed by a failure.
func (c *Controller) Restore(ctx context.Context, r RestoreRequest) (*Restored, error) {
	opened, err := c.membership.OpenRecovery(r.File, r.Passphrase) // a wrong passphrase is told at once
	if err != nil {
		return nil, err
	}
	for {
		out, at, err := c.collect(ctx, r.ForwardOnly)
		if err != nil {
			return nil, err
		}
		if c.membership.Outdated(opened) {
			if opened, err = c.membership.OpenRecovery(r.File, r.Passphrase); err != nil {
				return nil, err
			}
		}
		out.Document, err = c.membership.RestoreAs(audit.UserFrom(ctx), opened, at, r.ForwardOnly)
		if errors.Is(err, membership.ErrMoved) {
			continue // somebody had a newer one after all
		} else if err != nil {
			return nil, err
		}
		authority := c.membership.Authority()
		for _, root := range out.Document.Roots {
			if authority != nil && authority.Keeps(root.ID) {
				out.Roots = append(out.Roots, root.ID)
			}
		}
		out.Dropped, err = c.Dropped()
		return out, err
	}
}

// collect waits until this cluster holds the newest document of every member that can be reached.
func (c *Controller) collect(ctx context.Context, alone bool) (*Restored, *document.Sealed, error) {
	began := time.Now()
	look := time.NewTicker(askEvery)
	defer look.Stop()
	nudge := time.NewTicker(nudgeEvery)
	defer nudge.Stop()
	c.config.Members.Redial()
	for {
		d := c.membership.Roster().Current()
		if d == nil {
			return nil, nil, membership.Alone()
		}
		now := c.ask(d, began)
		switch {
		case now.alive:
			err := hint.Code(fmt.Errorf("restore the authority: cluster %q is the authority and is still running", d.Authority().Name), "authority_alive")
			return nil, nil, hint.Wrapf(err, "no restore is needed; run authority commands on that cluster: isthmus --cluster %s", d.Authority().Name)
		case len(now.pending) == 0 && (alone || now.others == 0 || len(now.Heard) > 0):
			return &now.Restored, d, nil
		}
		select {
		case <-look.C:
		case <-nudge.C:
			c.config.Members.Redial()
		case <-ctx.Done():
			return nil, nil, now.late()
		}
	}
}

// asked is how far the others have been asked.
type asked struct {
	Restored
	alive   bool               // the authority is
	others  int                // members beside this one and the authority
	pending []mesh.ClusterName // of which nothing is known yet, or whose newest document is not here
}

// ask looks at what is known of the others since a moment.
func (c *Controller) ask(d *document.Sealed, since time.Time) (now asked) {
	self, _ := c.membership.Self()
	known := map[mesh.ClusterName]members.Contact{}
	for _, p := range c.config.Members.Contacts() {
		known[p.Cluster] = p
	}
	for _, m := range d.Members {
		if m.Name == self {
			if m.Authority && !c.membership.Unconfirmed() {
				now.alive = true
			}
			continue
		}
		if !m.Authority {
			now.others++
		}
		p := known[m.Name]
		switch report := p.Since(since); {
		case report == members.Reported && m.Authority:
			now.alive = true
		case report == members.Reported && !lacks(c.config.Document(), p.Document):
			now.Heard = append(now.Heard, m.Name)
		case report == members.Silent:
			now.Unheard = append(now.Unheard, m.Name)
		case report != members.Unasked:
			now.pending = append(now.pending, m.Name)
		}
	}
	return now
}

// lacks tells whether another's newest document is to come yet. Of two truths about one version the one held here stays.
func lacks(held, theirs streams.DocumentVersion) bool {
	two := held.Term == theirs.Term && held.Seq == theirs.Seq && held.Origin == theirs.Origin
	return !two && held.Needs(theirs)
}

// late says why nothing was done in time.
func (a *asked) late() error {
	err := errors.New("restore the authority: no other member could be reached to get the latest federation document")
	fix := "bring another member back online; if all other members are lost, use --forward-only, which discards changes that this cluster has not received"
	if len(a.pending) > 0 {
		err = fmt.Errorf("restore the authority: still waiting for the state of %s", names(a.pending))
		fix = "retry with a longer --timeout"
	}
	return hint.Code(hint.Wrap(err, fix), "timeout")
}

func names(all []mesh.ClusterName) string {
	var out []string
	for _, c := range all {
		out = append(out, string(c))
	}
	return strings.Join(out, ", ")
}

// Dropped are the documents that this cluster once held and that do not count any more, oldest first.
func (c *Controller) Dropped() ([]Dropped, error) {
	dropped, err := c.membership.Roster().Dropped()
	var out []Dropped
	for i, s := range dropped {
		prev := c.membership.Roster().Held(s.PrevHash)
		if i > 0 && string(dropped[i-1].Hash[:]) == string(s.PrevHash) {
			prev = dropped[i-1]
		}
		change := "unknown: the previous document is no longer stored"
		if prev != nil {
			change = document.Change(prev.Document, s.Document)
		}
		out = append(out, Dropped{Version: s.Version, Hash: s.Hash, Change: change})
	}
	return out, err
}
