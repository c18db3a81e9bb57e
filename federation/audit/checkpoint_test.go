package audit

import (
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rootkey"
)

func TestCheckpointWaitsForTheKeyStoreWithinALimit(t *testing.T) {
	outage := hint.Code(errors.New("sealed"), rootkey.CodeUnavailable)
	l, err := Open(Config{
		Dir: filepath.Join(t.TempDir(), "audit"), Log: slog.New(slog.DiscardHandler),
		Sign: func(digest [32]byte) ([]byte, error) { return digest[:], outage }, Check: func([32]byte, []byte) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	l.most = 4 << 10
	entry := Entry{Action: Blocked, Actor: "east", Object: "west"}
	for n := 0; err == nil && n < 100; n++ {
		_, err = l.Append(t.Context(), entry)
	}
	if size := l.present.Load().size; !errors.Is(err, outage) || size <= l.most || size > l.most*5/4 {
		t.Fatalf("the log stopped at %d bytes with %v; want between %d and a quarter more", size, err, l.most)
	}
	outage = nil
	if _, err := l.Append(t.Context(), entry); err != nil || l.present.Load().size > l.most {
		t.Fatalf("after the outage: %d bytes, error %v", l.present.Load().size, err)
	}
	if _, err := l.Verify(); err != nil {
		t.Error(err)
	}
}
