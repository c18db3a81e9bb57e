package scope

import (
	"slices"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// keepAccess keeps a response that the control plane has limited to the scope. A suggested policy cannot be filtered afterwards.
func keepAccess(v view, _ *adminrpc.ServiceAccessResponse) bool {
	request, _ := v.request.(*adminrpc.ServiceAccessRequest)
	return request.GetScoped() && slices.Equal(request.GetVisible(), v.Namespaces())
}

type described interface {
	GetObject() *adminrpc.ObjectLink
}

func ownObject[M described](v view, m M) bool { return v.Allows(m.GetObject().GetNamespace()) }
