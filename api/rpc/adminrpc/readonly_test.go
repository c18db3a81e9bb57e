package adminrpc

import (
	"testing"

	"isthmus.dev/isthmus/api/admin"
)

func TestReadOnlyRequests(t *testing.T) {
	levels := map[string]string{"": "debug"}
	for _, c := range []struct {
		method  string
		request any
		want    bool
	}{
		{Config_Get_FullMethodName, &admin.GetRequest{}, true},
		{Config_Apply_FullMethodName, &admin.ApplyRequest{DryRun: true}, true},
		{Config_Apply_FullMethodName, &admin.ApplyRequest{}, false},
		{Config_Delete_FullMethodName, &admin.DeleteRequest{}, false},
		{Mesh_ExportService_FullMethodName, &admin.ExportServiceRequest{}, false},
		{Mesh_InspectProxy_FullMethodName, &admin.InspectProxyRequest{}, true},
		{Mesh_InspectProxy_FullMethodName, &admin.InspectProxyRequest{Levels: levels}, false},
		{Program_LogLevels_FullMethodName, &admin.LogLevelsRequest{}, true},
		{Program_LogLevels_FullMethodName, &admin.LogLevelsRequest{Levels: levels}, false},
		{Trust_BackupAuthority_FullMethodName, &admin.BackupAuthorityRequest{}, false},
		{Backups_BackupCluster_FullMethodName, &admin.BackupClusterRequest{}, false},
		{AdminCredentials_CreateAdminCredential_FullMethodName, &admin.CreateAdminCredentialRequest{}, false},
		{AdminCredentials_ListAdminCredentials_FullMethodName, &admin.ListAdminCredentialsRequest{}, true},
		{"/isthmus.admin.v1.Future/Call", nil, false},
	} {
		if got := ReadOnly(c.method, c.request); got != c.want {
			t.Errorf("ReadOnly(%s, %v) = %v, want %v", c.method, c.request, got, c.want)
		}
	}
}
