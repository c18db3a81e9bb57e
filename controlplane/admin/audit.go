package admin

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/audit"
)

// trustServer serves adminrpc.Trust.
type trustServer struct {
	adminrpc.UnsafeTrustServer
	*ScheduledTrust
	config Config
}

// Audit shows what was done to the trust of the federation. When it is asked to verify the log it also has an item for
// every run of entries that are missing.
func (s *trustServer) Audit(_ context.Context, request *adminpb.AuditRequest) (*adminpb.AuditResponse, error) {
	if s.config.Peers == nil {
		return nil, status.Error(codes.Unimplemented, "this control plane has no audit log")
	}
	log := s.config.Peers.Audit()
	if request.GetOwn() {
		log = s.config.Peers.OwnAudit()
	}
	entries := log.Since(request.GetSince())
	if request.GetVerify() {
		gaps, err := log.Verify()
		if err != nil {
			return nil, err
		}
		for _, gap := range gaps {
			if gap.Last >= request.GetSince() {
				entries = append(entries, audit.Entry{Seq: gap.First, Action: audit.Missing, Object: fmt.Sprintf("%d-%d", gap.First, gap.Last)})
			}
		}
		slices.SortStableFunc(entries, func(a, b audit.Entry) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	response := &adminpb.AuditResponse{}
	for _, e := range entries {
		item := &adminpb.AuditItem{Seq: e.Seq, Actor: e.Actor, Action: string(e.Action), Object: e.Object, Detail: e.Detail}
		if !e.Time.IsZero() {
			item.TimeUnixMs, item.Hash = e.Time.UnixMilli(), hex.EncodeToString(e.Hash[:])
		}
		response.Items = append(response.Items, item)
	}
	return response, nil
}
