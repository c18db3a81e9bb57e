package scope

import (
	"slices"

	"isthmus.dev/isthmus/internal/rpc/inspectadmin"
)

// keepAccess keeps a response that the control plane has limited to the scope. A suggested policy cannot be filtered afterwards.
func keepAccess(v view, _ *inspectadmin.ServiceAccessResponse) bool {
	request, _ := v.request.(*inspectadmin.ServiceAccessRequest)
	return request.GetScoped() && slices.Equal(request.GetVisible(), v.Namespaces())
}

type described interface {
	GetObject() *inspectadmin.ObjectLink
}

func ownObject[M described](v view, m M) bool { return v.Allows(m.GetObject().GetNamespace()) }
