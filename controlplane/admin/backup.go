package admin

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/version"
)

// backupPart is the size of one message of a backup, in bytes.
const backupPart = 1 << 20

// backupServer serves adminrpc.Backups.
type backupServer struct {
	adminrpc.UnimplementedBackupsServer
	config Config
}

// BackupCluster records the request first, so that the backup contains its own entry in the audit log.
func (s *backupServer) BackupCluster(_ *adminpb.BackupClusterRequest, stream grpc.ServerStreamingServer[adminpb.BackupClusterPart]) error {
	if s.config.Backup == nil {
		return backup.OnKubernetes()
	}
	ctx := stream.Context()
	if err := s.config.record(ctx, audit.Entry{Action: audit.BackedUp, Object: "cluster"}); err != nil {
		// A full disk is a good reason for a backup.
		s.config.Logger.Warn("cannot record a backup in the audit log", "user", audit.UserFrom(ctx).Name, "err", err)
	}
	archive, err := s.config.Backup(ctx)
	if err != nil {
		return fmt.Errorf("back up the cluster: %w", err)
	}
	archive.Created, archive.Version = time.Now().UTC().Truncate(time.Second), version.String()
	if t := s.config.State.Snapshot().Trust; t != nil {
		self, _ := t.Member(t.Self)
		archive.Cluster, archive.Federation, archive.Members = string(t.Self), string(t.Federation), len(t.Members)
		archive.Authority = self != nil && self.Authority
	}
	var data bytes.Buffer
	if err := archive.Encode(&data); err != nil {
		return fmt.Errorf("back up the cluster: %w", err)
	}
	for part := range slices.Chunk(data.Bytes(), backupPart) {
		if err := stream.Send(&adminpb.BackupClusterPart{Data: part}); err != nil {
			return err
		}
	}
	return nil
}
