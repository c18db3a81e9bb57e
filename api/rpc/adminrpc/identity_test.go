package adminrpc

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
)

// TestPrivilegedMethods fails for a new RPC until it is classified.
func TestPrivilegedMethods(t *testing.T) {
	var got []string
	for _, service := range []grpc.ServiceDesc{
		Config_ServiceDesc, Federation_ServiceDesc, Mesh_ServiceDesc, Trust_ServiceDesc, Secrets_ServiceDesc, Program_ServiceDesc, Observers_ServiceDesc,
		Machines_ServiceDesc, Gateways_ServiceDesc,
	} {
		for _, m := range service.Methods {
			if Privileged("/" + service.ServiceName + "/" + m.MethodName) {
				got = append(got, m.MethodName)
			}
		}
		for _, s := range service.Streams {
			if Privileged("/" + service.ServiceName + "/" + s.StreamName) {
				t.Errorf("stream %s is privileged, but Identifying covers only unary RPCs", s.StreamName)
			}
		}
	}
	const want = "Init CreateToken RevokeToken Join Leave EvictCluster BlockCluster GrantNamespaces RegisterWorkload DeregisterWorkload " +
		"RotateRoot ResumeRotation AbortRotation BackupAuthority RenewRecovery RestoreAuthority MakeLink AcceptLink RemoveLink ServeBundle " +
		"CreateSecret DeleteSecret IssueCredential RevokeCredential CreateMachineToken RevokeMachineToken RevokeMachine SetGateways"
	if strings.Join(got, " ") != want {
		t.Errorf("privileged RPCs:\n got %s\nwant %s", strings.Join(got, " "), want)
	}
}
