package app

import (
	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/hint"
)

// adminAccess returns how privileged requests on the forwarded admin port are authorized. Only Kubernetes has that port.
func (cp *controlPlane) adminAccess() admin.Access {
	if cp.config.Kubernetes == nil || cp.registry.kube == nil {
		return admin.Access{}
	}
	return admin.Access{Review: cp.registry.kube.ReviewAdmin, Required: cp.config.Kubernetes.RequireAdminPermission}
}

// checkEtcdKey warns while other users can access the client key of an external etcd.
func checkEtcdKey(c etcd.ExternalConfig) []*adminpb.Check {
	if len(c.Endpoints) == 0 {
		return nil
	}
	if err := c.CheckKeyMode(); err != nil {
		return []*adminpb.Check{{Id: "etcd-key", Status: "warn", Message: err.Error(), Hint: hint.Of(err)}}
	}
	return nil
}
