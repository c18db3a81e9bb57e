package adminrpc

import "isthmus.dev/isthmus/api/admin"

// ReadOnly reports whether a request changes nothing and returns no secret. It is stricter than the negation of
// [Privileged], and a new RPC is not read-only by default.
func ReadOnly(fullMethod string, request any) bool {
	switch r := request.(type) {
	case *admin.ApplyRequest:
		return r.GetDryRun()
	case *admin.LogLevelsRequest:
		return len(r.GetLevels()) == 0
	case *admin.InspectProxyRequest:
		return len(r.GetLevels()) == 0
	case *admin.DeleteRequest, *admin.ExportServiceRequest:
		return false
	case *admin.ListAdminCredentialsRequest:
		return true
	}
	return !Privileged(fullMethod)
}
