package adminrpc

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestReadOnlyRequests(t *testing.T) {
	levels := map[string]string{"": "debug"}
	for _, c := range []struct {
		method  string
		request any
		want    bool
	}{
		{Config_Get_FullMethodName, &adminpb.GetRequest{}, true},
		{Config_Apply_FullMethodName, &adminpb.ApplyRequest{DryRun: true}, true},
		{Config_Apply_FullMethodName, &adminpb.ApplyRequest{}, false},
		{Config_Delete_FullMethodName, &adminpb.DeleteRequest{}, false},
		{Mesh_ExportService_FullMethodName, &adminpb.ExportServiceRequest{}, false},
		{Drain_SetServiceDrained_FullMethodName, &SetServiceDrainedRequest{}, false},
		{Mesh_InspectProxy_FullMethodName, &adminpb.InspectProxyRequest{}, true},
		{Mesh_InspectProxy_FullMethodName, &adminpb.InspectProxyRequest{Levels: levels}, false},
		{Program_LogLevels_FullMethodName, &adminpb.LogLevelsRequest{}, true},
		{Program_LogLevels_FullMethodName, &adminpb.LogLevelsRequest{Levels: levels}, false},
		{Trust_BackupAuthority_FullMethodName, &adminpb.BackupAuthorityRequest{}, false},
		{Backups_BackupCluster_FullMethodName, &adminpb.BackupClusterRequest{}, false},
		{AdminCredentials_CreateAdminCredential_FullMethodName, &adminpb.CreateAdminCredentialRequest{}, false},
		{AdminCredentials_ListAdminCredentials_FullMethodName, &adminpb.ListAdminCredentialsRequest{}, true},
		{"/isthmus.admin.v1.Future/Call", nil, false},
	} {
		if got := ReadOnly(c.method, c.request); got != c.want {
			t.Errorf("ReadOnly(%s, %v) = %v, want %v", c.method, c.request, got, c.want)
		}
	}
}
