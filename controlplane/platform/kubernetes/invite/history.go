package invite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
)

// The federation document forgets a former member after 90 days or one root CA rotation, and the audit log drops its older half
// when it is full. So every cluster copies such names to historyFile. The authority repeats those of its rows in the audit log,
// from which a successor that joined later learns them.
const historyFile = "invitations"

// The states of a name, which are also actions in the audit log.
const (
	// used is final: a cluster of this name has been a member.
	used audit.Action = "invitation_used"
	// withheld marks a row that predates a restore. The cluster may have joined and been evicted since the backup.
	withheld audit.Action = "invitation_withheld"
	// removed ends withheld, and is not stored.
	removed audit.Action = "invitation_removed"
)

type states = map[mesh.ClusterName]audit.Action

// history is the content of historyFile.
type history struct {
	Federation mesh.FederationName `json:"federation"`
	Names      states              `json:"names"`
}

// recall updates the stored states from the federation document and the audit log, and returns them.
func (c *Controller) recall(ctx context.Context, d *document.Sealed, rows []*row) (states, error) {
	var stored history
	text, err := c.Dir.Read(historyFile)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the names of former members: %w", err)
	}
	m, logged, names := c.Membership, c.readLog(), states{}
	if stored.Federation == d.Federation {
		maps.Copy(names, stored.Names)
	}
	for name, state := range logged {
		switch {
		case names[name] == used:
		case state != removed:
			names[name] = state
		case !m.IsAuthority(): // the authority may have withheld it again
			delete(names, name)
		}
	}
	for _, reserved := range d.Burnt {
		names[reserved.Name] = used
	}
	restored := m.IsAuthority() && (m.Unconfirmed() || m.AwaitsReview())
	for _, r := range rows {
		if _, member := d.Member(r.Name); member {
			names[r.Name] = used
		} else if restored && names[r.Name] == "" && r.Name.Validate() == nil {
			names[r.Name] = withheld
		}
	}
	var unpublished error
	if m.IsAuthority() && !restored && m.Suspended() == nil {
		unpublished = c.publish(ctx, d, rows, names, logged)
	}
	if maps.Equal(names, stored.Names) {
		return names, unpublished
	}
	if text, err = json.Marshal(history{d.Federation, names}); err == nil {
		err = c.Dir.Write(historyFile, text)
	}
	return names, errors.Join(unpublished, err)
}

// readLog returns the last state of each name in the audit log.
func (c *Controller) readLog() states {
	if head := c.Audit.Head(); head != c.loggedAt {
		c.logged, c.loggedAt = states{}, head
		for _, e := range c.Audit.Since(0) {
			switch name := mesh.ClusterName(e.Object); {
			case e.Action == audit.Evicted || e.Action == audit.Left || e.Action == used:
				c.logged[name] = used
			case (e.Action == withheld || e.Action == removed) && c.logged[name] != used:
				c.logged[name] = e.Action
			}
		}
	}
	return c.logged
}

// publish writes the states that the audit log lacks, and deletes the withheld names that have lost their rows.
func (c *Controller) publish(ctx context.Context, d *document.Sealed, rows []*row, names, logged states) error {
	for name, state := range names {
		listed := slices.ContainsFunc(rows, func(r *row) bool { return r.Name == name })
		if _, member := d.Member(name); !listed && state == withheld {
			state = removed
		} else if !listed || member || logged[name] == state {
			continue
		}
		if err := c.Record(audit.WithUser(ctx, source()), audit.Entry{Action: state, Object: string(name)}); err != nil {
			return err
		}
		if state == removed {
			delete(names, name)
		}
	}
	return nil
}
