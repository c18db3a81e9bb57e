package machines

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

func TestRestoredMachineIsRejectedUntilReleased(t *testing.T) {
	const uid = uidPrefix + "1"
	dir, credential := t.TempDir(), &adminpb.MachineCredential{Name: "web", Secret: []byte("secret")}
	open := func(err error) *Store {
		t.Helper()
		s, opening := Open(dir, nil)
		if err != nil || opening != nil {
			t.Fatal(err, opening)
		}
		return s
	}
	expect := func(when string, s *Store, code string) {
		t.Helper()
		_, err := s.current.Load().authenticate(credential)
		if held := code != ""; hint.CodeOf(err) != code || s.Revoked(uid) != held || len(s.Held()) > 0 != held {
			t.Errorf("%s: %v, proxies rejected: %v, held: %v; want the code %q", when, err, s.Revoked(uid), s.Held(), code)
		}
	}
	enroll := func(next *state) error {
		next.Machines["web"] = machine{UID: uid, Secret: hashOf(credential.Secret)}
		return nil
	}
	expect("enrolled", open(open(nil).update(time.Now(), enroll)), "")
	expect("after a confirmed restore", open(MarkRestored(dir, nil, true, time.Now())), "")
	s := open(MarkRestored(dir, nil, false, time.Now()))
	expect("after a restore", s, "restore_unconfirmed")
	expect("after the confirmation", open(s.Release(time.Now())), "")
}
