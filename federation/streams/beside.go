package streams

import (
	"bytes"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/mesh"
)

// Beside documents the authority sends what it could be replaced with: the sealed recovery file, and the audit log.

// Kept is what a publisher sends beside documents; both give nothing where this cluster is not the authority.
type Kept struct {
	// Recovery is the file that members are to hold.
	Recovery func() []byte
	// Entries are what of the audit log is missing where it ends at a head, and where it ends with them; nil: nothing is.
	Entries func(audit.Head) (*auditpb.AuditEntries, audit.Head)
}

// Keep takes what a publisher sends beside documents.
type Keep struct {
	Recovery func(from mesh.ClusterName, file []byte)
	// Head is where the audit log ends that is held. Entries gives false if it lacks some before those that came: what follows
	// Head is then asked for.
	Head    func() audit.Head
	Entries func(from mesh.ClusterName, entries *auditpb.AuditEntries) bool
}

func headToWire(h audit.Head) *auditpb.AuditMark {
	return &auditpb.AuditMark{Seq: h.Seq, Hash: h.Hash[:]}
}

// headFromWire is nil where a subscriber takes no audit log.
func headFromWire(w *auditpb.AuditMark) *audit.Head {
	if w == nil {
		return nil
	}
	h := &audit.Head{Seq: w.Seq}
	copy(h.Hash[:], w.Hash)
	return h
}

// sendDocumentsAndKept sends what the subscriber lacks of documents, and beside them. Documents come first, since a member keeps
// only the recovery file that its newest one names; and the file is looked up before them, or it could be that of a document
// which was made while they were sent.
func (s *stream) sendDocumentsAndKept() error {
	kept := s.publisher.config.Kept
	if kept == nil {
		return s.sendDocuments()
	}
	file := kept.Recovery()
	if err := s.sendDocuments(); err != nil {
		return err
	}
	if file != nil && !bytes.Equal(file, s.recovery) {
		s.recovery = file
		if err := s.grpc.Send(&cataloguepb.SubscribeResponse{Kind: &cataloguepb.SubscribeResponse_Recovery{Recovery: &cataloguepb.Recovery{File: file}}}); err != nil {
			return err
		}
	}
	for s.audit != nil {
		entries, end := kept.Entries(*s.audit)
		if entries == nil {
			break
		}
		*s.audit = end
		if err := s.grpc.Send(&cataloguepb.SubscribeResponse{Kind: &cataloguepb.SubscribeResponse_Audit{Audit: entries}}); err != nil {
			return err
		}
	}
	return nil
}

// askedFor notes where the subscriber's audit log ends, which has refused what was sent.
func (s *stream) askedFor(w *auditpb.AuditMark) error {
	if !s.whole.Allow() {
		return status.Error(codes.ResourceExhausted, "too many requests for the audit log")
	}
	s.audit = headFromWire(w)
	return nil
}

// keep takes what came beside documents; false: m is something else.
func (s *session) keep(m *cataloguepb.SubscribeResponse) (taken bool, err error) {
	keep := s.subscriber.config.Keep
	switch recovery, entries := m.GetRecovery(), m.GetAudit(); {
	case recovery == nil && entries == nil:
		return false, nil
	case keep == nil:
	case recovery != nil:
		keep.Recovery(s.name, recovery.File)
	case !keep.Entries(s.name, entries):
		return true, s.stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Audit{Audit: headToWire(keep.Head())}})
	}
	return true, nil
}
