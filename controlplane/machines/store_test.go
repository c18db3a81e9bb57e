package machines

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

func TestUIDIsRevokedOnlyByAStoredChange(t *testing.T) {
	const uid = uidPrefix + "1"
	dir := t.TempDir()
	s, err := Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	if !s.Revoked(uid) || s.Revoked("") || s.Revoked("0b6f7a0e-pod") {
		t.Error("an unknown enrollment must be revoked, and other UIDs must not")
	}
	if err := s.update(time.Now(), func(next *state) error { next.Machines["web"] = machine{UID: uid}; return nil }); err != nil {
		t.Fatal(err)
	}
	failure := errors.New("the audit log is full")
	if err := s.update(time.Now(), func(next *state) error { delete(next.Machines, "web"); return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v, want %v", err, failure)
	}
	reopened, err := Open(dir, nil)
	if err != nil || s.Revoked(uid) || reopened.Revoked(uid) {
		t.Errorf("a failed revocation took effect, or the store does not open: %v", err)
	}

	if err := os.WriteFile(filepath.Join(dir, directory, stateFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, nil); !strings.Contains(hint.Of(err), "backup") {
		t.Errorf("a damaged file: got %v with hint %q", err, hint.Of(err))
	}
}

func TestTokensAreLimitedAndForgotten(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	s := (&state{}).clone(now)
	for i := range maxTokens {
		if err := s.addToken(fmt.Sprint(i), token{Expires: now.Add(time.Minute)}, now); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.addToken("more", token{}, now); hint.CodeOf(err) != "too_many" {
		t.Errorf("one token too many: got %v", err)
	}
	if left := len(s.clone(now.Add(tokenHistory + time.Hour)).Tokens); left != 0 {
		t.Errorf("%d tokens are left after a day", left)
	}
	if err := s.addToken("more", token{}, now.Add(time.Minute)); err != nil || len(s.Tokens) != 1 {
		t.Errorf("after the others expired: got %v and %d tokens", err, len(s.Tokens))
	}
}

func TestStoredFormatOpens(t *testing.T) {
	const stored = `{"tokens":{"ab":{"role":"sidecar","namespace":"shop","serviceAccount":"web","secretHash":"AQ==","expires":"2026-12-27T12:00:00Z","usedBy":"web"}},` +
		`"machines":{"web":{"role":"sidecar","namespace":"shop","serviceAccount":"web","group":"g","uid":"machine-1","secretHash":"Ag==","token":"ab",` +
		`"address":"192.0.2.1","enrolled":"2026-12-27T11:50:00Z"}}}`
	var s state
	if err := json.Unmarshal([]byte(stored), &s); err != nil {
		t.Fatal(err)
	}
	if again, err := json.Marshal(&s); err != nil || string(again) != stored {
		t.Errorf("got %s, %v\nwant %s", again, err, stored)
	}
}
