//go:build integration

package machine_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
)

var sample = &adminpb.MachineToken{Id: "0a1b", Secret: []byte("secret"), ControlPlane: "192.0.2.1:15012", Grant: &adminpb.MachineGrant{Role: "sidecar"}}

func TestTokenSurvivesWrappingButNotDamage(t *testing.T) {
	text, err := machine.FormatToken(sample)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := machine.ParseToken(" " + text[:20] + "\r\n" + text[20:] + "\n"); err != nil || !proto.Equal(got, sample) {
		t.Errorf("a wrapped token: got %v, %v; want %v", got, err, sample)
	}
	for n := range len(text) {
		if _, err := machine.ParseToken(text[:n]); hint.CodeOf(err) != "token_damaged" || hint.Of(err) == "" {
			t.Errorf("the first %d characters: got %v, want token_damaged with a hint", n, err)
		}
	}
	if _, err := machine.ParseToken("isth1.AAAA"); !strings.Contains(hint.Of(err), "cluster join") {
		t.Errorf("a join token: got %v with hint %q", err, hint.Of(err))
	}
}

func FuzzParseToken(f *testing.F) {
	text, _ := machine.FormatToken(sample)
	f.Add(text)
	f.Add("isthm1." + strings.Repeat("A", 5000))
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := machine.ParseToken(text); (token == nil) == (err == nil) {
			t.Errorf("got %v and error %v", token, err)
		}
	})
}
