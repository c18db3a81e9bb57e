package peers

import (
	"errors"
	"fmt"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// rootWarn is how long before the end of the root that signs a person should replace it.
const rootWarn = 365 * 24 * time.Hour

// idRotation is the check of a rotation that does not go on. It is an alarm, too.
const idRotation = "rotation"

// rotationQuiet is how long a phase of a rotation may last before somebody has to look at it.
const rotationQuiet = 5 * time.Minute

// checkRotation says who holds a rotation up; nothing while it goes on.
func checkRotation(gate rotation.Gate, waited time.Duration) []Check {
	if gate.Open || len(gate.Waiting) == 0 || waited < rotationQuiet {
		return nil
	}
	first := gate.Waiting[0]
	who := fmt.Sprintf("cluster %q", first.Cluster)
	if first.Proxy != "" {
		who = fmt.Sprintf("%s of %s", first.Proxy, who)
	}
	if first.Message != "" {
		who += " (" + first.Message + ")"
	}
	if more := len(gate.Waiting) - 1; more > 0 {
		who += fmt.Sprintf(" and %d more", more)
	}
	return []Check{{
		ID: idRotation, Status: Warn, Message: fmt.Sprintf("the root CA rotation has waited %d minutes for %s", int(waited.Minutes()), who),
		Hint: "run 'isthmus proxy status' on that cluster and restart unresponsive proxies; 'isthmus trust status' lists everything that the rotation is waiting for",
	}}
}

// idRoot is the check of the root that signs. It is an alarm, too.
const idRoot = "root"

// checkRoot warns while the root that signs can still be replaced at leisure. Near its end it cannot sign for long enough.
func checkRoot(d *document.Sealed, now time.Time) Check {
	check := Check{ID: idRoot, Status: OK, Message: "none"}
	if d == nil {
		return check
	}
	signer := d.Order().Signer()
	root, ok := d.Root(signer[:])
	if !ok {
		return check
	}
	end := root.Certificate.NotAfter
	check.Message = fmt.Sprintf("the active root CA is valid until %s", end.UTC().Format(time.DateOnly))
	switch left := end.Sub(now); {
	case left < ca.IntermediateLife:
		check.Status = Fail
	case left < rootWarn:
		check.Status = Warn
	default:
		return check
	}
	check.Hint = fmt.Sprintf("rotate the root CA on the authority cluster (%s): isthmus trust rotate", d.Authority().Name)
	return check
}

// checkRecovery is about what another authority could be made of, if the present one were lost.
func (c *Core) checkRecovery(d *document.Sealed) Check {
	check, held := Check{ID: "recovery", Status: OK}, d.Notes.Recovery
	authority := c.membership.Authority()
	switch {
	case authority == nil && held == [32]byte{}:
		check.Message = "the authority cluster can be restored only from a backup"
	case authority == nil && c.membership.RecoveryHeld() == held:
		check.Message = "this cluster can replace the authority cluster"
	case authority == nil:
		check.Status, check.Message = Warn, "this cluster does not have the current recovery file"
		check.Hint = "the authority cluster sends the recovery file over the same connection as its catalogue; run 'isthmus check' to check that connection and the available disk space"
	default:
		if others := len(c.Holders()) - 1; held != [32]byte{} && others > 0 {
			check.Message = fmt.Sprintf("members that can replace this authority cluster: %d", others)
		} else if authority.BackedUp(d.Order().Signer()) {
			check.Message = "a backup contains the active root CA"
		} else {
			check.Status, check.Message = Warn, "this authority cluster cannot be replaced if it is lost: no member has the recovery file, and no backup contains the active root CA"
			check.Hint = "create a backup: isthmus trust authority backup --out FILE"
		}
	}
	return check
}

// checkAudit reads the log of what the authority did, and compares it with the document.
func (c *Core) checkAudit(d *document.Sealed) Check {
	check := Check{ID: "audit", Status: OK, Message: "the audit log is intact and matches the federation document"}
	log, spoken := c.Audit(), audit.Head(d.Notes.Audit)
	_, err := log.Verify()
	if err == nil && spoken != (audit.Head{}) && !log.Has(spoken) {
		err = hint.Wrap(errors.New("the local audit log lacks entries that the federation document refers to"), "the authority cluster sends the entries over the same connection as its catalogue; run 'isthmus check' to check that connection")
		check.Status = Warn
	}
	if err != nil {
		if check.Message, check.Hint = err.Error(), hint.Of(err); check.Status == OK {
			check.Status = Fail
		}
	}
	return check
}
