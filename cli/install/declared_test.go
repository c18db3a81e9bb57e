package install_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/internal/exit"
)

func TestInstallWithFederationValues(t *testing.T) {
	const founding = "install --set federation.name=mesh.example.com,federation.cluster=east"
	unsaved := &adminpb.Check{Id: "recovery-file", Status: "warn"}
	for _, c := range []struct {
		reason, command, role string
		check                 *adminpb.Check
		code                  int
		saves                 bool
		says                  string
	}{
		{"founding", founding, "authority", unsaved, 0, true, "passphrase:    correct horse"},
		{"again", founding, "authority", &adminpb.Check{}, 0, false, "cluster east is the authority"},
		{"flags that agree", founding + " --cluster east --federation mesh.example.com", "authority", unsaved, 0, true, "correct horse"},
		{"flags that disagree", founding + " --cluster west --federation mesh.example.com", "authority", unsaved, exit.Usage, false, "contradicts"},
		{"another membership", founding + ",federation.cluster=west", "authority", unsaved, exit.Failed, false, "already member east"},
		{"joining", "install --set federation.joinTokenSecret=token", "member", &adminpb.Check{}, 0, false, "cluster east is a member of"},
		{"the token comes later", "install --set federation.joinTokenSecret=later", "", &adminpb.Check{}, 0, false, "joins when Secret isthmus-system/later"},
	} {
		status := &adminpb.StatusResponse{}
		if c.role != "" {
			status = &adminpb.StatusResponse{Cluster: "east", Federation: "mesh.example.com", Role: c.role}
		}
		p := &platform{objects: map[string]string{"Secret/token": "kind: Secret"}, socket: clitest.Serve(t, map[string]any{
			"Status": status, "Check": &adminpb.CheckResponse{Checks: []*adminpb.Check{c.check}},
			"BackupAuthority": &adminpb.BackupAuthorityResponse{File: []byte("sealed"), Passphrase: "correct horse"},
		})}
		file := filepath.Join(t.TempDir(), "recovery.age")
		out, errs, code := p.in(t, append(strings.Fields(c.command), "--recovery-file", file)...)
		if saved, _ := os.ReadFile(file); code != c.code || (string(saved) == "sealed") != c.saves || !strings.Contains(out+errs, c.says) {
			t.Errorf("%s: exit %d, file %q; want %d, %v and %q in:\n%s%s", c.reason, code, saved, c.code, c.saves, c.says, out, errs)
		}
	}
}

// failingPrune is a platform on which an installation fails after the federation was founded.
type failingPrune struct{ *platform }

func (failingPrune) Prune(context.Context, []byte, func(string)) error {
	return errors.New("forbidden")
}

func TestPassphraseIsShownAfterLaterFailure(t *testing.T) {
	p := failingPrune{&platform{socket: clitest.Serve(t, map[string]any{
		"Status": &adminpb.StatusResponse{}, "Init": &adminpb.InitResponse{Passphrase: "correct horse"}, "BackupAuthority": &adminpb.BackupAuthorityResponse{},
	})}}
	out, errs, code := run(t, p, "install", "--cluster", "east", "--federation", "mesh.example.com", "--recovery-file", filepath.Join(t.TempDir(), "r"))
	if code != exit.Failed || !strings.Contains(out, "correct horse") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}
