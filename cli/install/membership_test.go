package install

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// expiredToken is a connection to a control plane that cannot join.
type expiredToken struct{ grpc.ClientConnInterface }

func (expiredToken) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if response, ok := reply.(*adminpb.CheckResponse); ok {
		response.Checks = []*adminpb.Check{{Id: "federation", Status: "warn", Message: "the token expired", Hint: "replace it"}}
	}
	return nil
}

func TestAwaitMembershipReportsTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var progress strings.Builder
		cp := command.Client{Federation: adminrpc.NewFederationClient(expiredToken{}), Mesh: adminrpc.NewMeshClient(expiredToken{})}
		_, err := awaitMembership(ctx, &terminal.Printer{Err: &progress}, cp)
		if hint.CodeOf(err) != exit.CodeTimeout || hint.Of(err) != "replace it" || progress.String() != "the token expired\n" {
			t.Errorf("got %v with hint %q and progress %q", err, hint.Of(err), &progress)
		}
	})
}

// unclaimedBackup is a connection to a control plane that founded its federation from Helm values.
type unclaimedBackup struct{ grpc.ClientConnInterface }

func (unclaimedBackup) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*adminpb.BackupAuthorityResponse).Passphrase = "abcd-efgh"
	return nil
}

func TestDeclaredFoundingShowsThePassphraseOfTheBackup(t *testing.T) {
	var doc installedDoc
	file := filepath.Join(t.TempDir(), "recovery.age")
	doc.saveRecoveryFile(t.Context(), &terminal.Printer{Err: io.Discard}, command.Client{Trust: adminrpc.NewTrustClient(unclaimedBackup{})}, file)
	if doc.RecoveryFile != file || doc.Passphrase != "abcd-efgh" {
		t.Errorf("got the file %q and the passphrase %q", doc.RecoveryFile, doc.Passphrase)
	}
}
