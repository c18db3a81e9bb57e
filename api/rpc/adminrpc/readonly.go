package adminrpc

import "isthmus.dev/isthmus/api/adminpb"

// ReadOnly reports whether a request changes nothing and returns no secret. It is stricter than the negation of
// [Privileged], and a new RPC is not read-only by default.
func ReadOnly(fullMethod string, request any) bool {
	switch r := request.(type) {
	case *adminpb.ApplyRequest:
		return r.GetDryRun()
	case *adminpb.LogLevelsRequest:
		return len(r.GetLevels()) == 0
	case *adminpb.InspectProxyRequest:
		return len(r.GetLevels()) == 0
	case *adminpb.DeleteRequest, *adminpb.ExportServiceRequest, *SetServiceDrainedRequest:
		return false
	case *adminpb.ListAdminCredentialsRequest:
		return true
	}
	return !Privileged(fullMethod)
}
