package admin

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/audit"
)

// TestAudit: the log is shown from where it is asked for, and what is missing of it only when it is verified.
func TestAudit(t *testing.T) {
	if _, err := (&trustServer{}).Audit(t.Context(), &adminpb.AuditRequest{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("without a log: %v", err)
	}
	log, err := audit.Open(audit.Config{
		Dir: filepath.Join(t.TempDir(), "audit"), Log: slog.New(slog.DiscardHandler),
		Sign:  func([32]byte) ([]byte, error) { return nil, nil },
		Check: func([32]byte, []byte) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := log.Append(t.Context(), audit.Entry{Actor: "east", Action: audit.Joined, Object: "west"}); err != nil {
		t.Fatal(err)
	}
	if _, err := log.Restored(t.Context(), audit.Head{Seq: 3, Hash: [32]byte{1}}, audit.Entry{Actor: "west", Object: "west"}); err != nil {
		t.Fatal(err)
	}
	server := &trustServer{config: Config{Peers: fakePeers{log: log}}}
	for _, tt := range []struct {
		why     string
		request *adminpb.AuditRequest
		want    []string
	}{
		{"all", &adminpb.AuditRequest{}, []string{"joined west", "restored west"}},
		{"verified", &adminpb.AuditRequest{Verify: true}, []string{"joined west", "gap 2-3", "restored west"}},
		{"from the middle of what is missing", &adminpb.AuditRequest{Verify: true, Since: 3}, []string{"gap 2-3", "restored west"}},
		{"from behind it", &adminpb.AuditRequest{Verify: true, Since: 4}, []string{"restored west"}},
	} {
		response, err := server.Audit(t.Context(), tt.request)
		if err != nil {
			t.Fatalf("%s: %v", tt.why, err)
		}
		var got []string
		for _, i := range response.GetItems() {
			got = append(got, i.GetAction()+" "+i.GetObject())
			if stands := i.GetAction() == "gap"; stands != (i.GetTimeUnixMs() == 0) || stands != (i.GetHash() == "") {
				t.Errorf("%s: %v", tt.why, i)
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", tt.why, diff)
		}
	}
}
