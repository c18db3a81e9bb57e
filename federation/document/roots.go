package document

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// maxID bounds the name of a rotation, in bytes.
const maxID = 64

// phases are what the wire calls them.
var phases = map[rotation.Phase]documentpb.Rotation_Phase{
	rotation.Idle: documentpb.Rotation_PHASE_UNSPECIFIED, rotation.Distribute: documentpb.Rotation_DISTRIBUTE, rotation.Canary: documentpb.Rotation_CANARY,
	rotation.Switch: documentpb.Rotation_SWITCH, rotation.Soak: documentpb.Rotation_SOAK, rotation.Retire: documentpb.Rotation_RETIRE, rotation.Rollback: documentpb.Rotation_ROLLBACK,
	rotation.Keys: documentpb.Rotation_KEYS,
}

func phaseOf(p documentpb.Rotation_Phase) (rotation.Phase, error) {
	for phase, w := range phases {
		if w == p {
			return phase, nil
		}
	}
	return rotation.Idle, fmt.Errorf("unknown phase %d", p)
}

func encodeRotation(r *rotation.Rotation) *documentpb.Rotation {
	if r == nil {
		return nil
	}
	w := &documentpb.Rotation{
		Id: r.ID, Forced: r.Forced, StartedUnix: r.Started.Unix(), PauseAfter: phases[r.PauseAfter], SoakMs: r.Soak.Milliseconds(),
		Phase: phases[r.Phase], From: r.From[:], To: r.To[:], ForwardOnly: r.ForwardOnly,
	}
	if !r.Deadline.IsZero() {
		w.DeadlineUnix = r.Deadline.Unix()
	}
	for _, c := range r.Canaries {
		w.Canaries = append(w.Canaries, string(c))
	}
	return w
}

func decodeRotation(w *documentpb.Rotation) (*rotation.Rotation, error) {
	if w == nil {
		return nil, nil
	}
	r := &rotation.Rotation{ID: w.Id, Forced: w.Forced, Started: time.Unix(w.StartedUnix, 0).UTC(), Soak: time.Duration(w.SoakMs) * time.Millisecond, ForwardOnly: w.ForwardOnly}
	if len(w.Id) > maxID || len(w.Canaries) > maxCanaries || w.SoakMs < 0 || w.SoakMs > (365*24*time.Hour).Milliseconds() {
		return nil, fmt.Errorf("limits exceeded: ID of %d bytes, %d canaries, soak time of %d ms", len(w.Id), len(w.Canaries), w.SoakMs)
	}
	if w.DeadlineUnix != 0 {
		r.Deadline = time.Unix(w.DeadlineUnix, 0).UTC()
	}
	for _, c := range w.Canaries {
		r.Canaries = append(r.Canaries, mesh.ClusterName(c))
	}
	var err error
	if r.Phase, err = phaseOf(w.Phase); err != nil {
		return nil, err
	}
	if r.PauseAfter, err = phaseOf(w.PauseAfter); err != nil {
		return nil, err
	}
	if r.From, err = rootID(w.From); err != nil {
		return nil, err
	}
	r.To, err = rootID(w.To)
	return r, err
}

func rootID(b []byte) (id mesh.RootID, err error) {
	if len(b) != len(id) {
		return id, fmt.Errorf("a root ID has %d bytes, expected a SHA-256 hash", len(b))
	}
	return mesh.RootID(b), nil
}

func decodeBurnt(w *documentpb.BurntName) (Burnt, error) {
	b := Burnt{Name: mesh.ClusterName(w.GetName()), Until: time.Unix(w.GetUntilUnix(), 0).UTC(), Evicted: w.GetEvicted()}
	if len(w.GetRoots()) > maxRoots {
		return b, fmt.Errorf("%d roots (limit %d)", len(w.Roots), maxRoots)
	}
	for _, r := range w.GetRoots() {
		id, err := rootID(r)
		if err != nil {
			return b, err
		}
		b.Roots = append(b.Roots, id)
	}
	return b, nil
}

// ended tells whether nobody can have a certificate of that name any more.
func (b Burnt) ended(roots []Root, now time.Time) bool {
	trusted := func(id mesh.RootID) bool { return slices.ContainsFunc(roots, func(r Root) bool { return r.ID == id }) }
	return !b.Until.After(now) || len(b.Roots) > 0 && !slices.ContainsFunc(b.Roots, trusted)
}

// checkRoots says what is wrong with the roots: each stands once, their states are those of the rotation's phase, and a new
// one is bridged as long as the old one is there.
func (d *Document) checkRoots() error {
	for i, r := range d.Roots {
		if _, known := states[r.State]; !known {
			return fmt.Errorf("root %s has unknown state %d", r.ID, r.State)
		}
		if slices.ContainsFunc(d.Roots[:i], func(o Root) bool { return o.ID == r.ID }) {
			return fmt.Errorf("root %s is listed twice", r.ID)
		}
	}
	if err := d.Order().Check(); err != nil {
		return err
	}
	for _, r := range d.Roots {
		switch other, ok := d.before(r); {
		case !ok && r.Bridge != nil:
			return fmt.Errorf("root %s has a bridge certificate but no previous root", r.ID)
		case ok:
			if err := checkBridge(r, other.Certificate); err != nil {
				return fmt.Errorf("root %s: %w", r.ID, err)
			}
		}
	}
	return nil
}

// before is the root that a new one is to replace, as long as it is there.
func (d *Document) before(r Root) (*Root, bool) {
	if d.Rotation == nil || d.Rotation.To != r.ID {
		return nil, false
	}
	return d.Root(d.Rotation.From[:])
}

func checkBridge(r Root, from *x509.Certificate) error {
	b := r.Bridge
	if b == nil {
		return errors.New("its bridge certificate is missing")
	}
	if !bytes.Equal(b.RawSubject, r.Certificate.RawSubject) || !bytes.Equal(b.RawSubjectPublicKeyInfo, r.Certificate.RawSubjectPublicKeyInfo) {
		return errors.New("its bridge certificate belongs to another root")
	}
	if err := b.CheckSignatureFrom(from); err != nil {
		return fmt.Errorf("its bridge certificate: %w", err)
	}
	return nil
}
