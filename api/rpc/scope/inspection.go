package scope

import "isthmus.dev/isthmus/api/rpc/adminrpc"

type described interface {
	GetObject() *adminrpc.ObjectLink
}

func ownObject[M described](v view, m M) bool { return v.Allows(m.GetObject().GetNamespace()) }
