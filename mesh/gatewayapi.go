package mesh

import "strings"

// Names by which the Gateway API refers to this implementation and its gateways.
const (
	// GatewayController is the controllerName of the GatewayClasses that Isthmus implements.
	GatewayController = "isthmus.dev/gateway-controller"
	// DefaultGatewayClass needs no GatewayClass object, so that it also works on plain machines.
	DefaultGatewayClass = "isthmus"
	// LabelGatewayName is on the pods of a Gateway API Gateway, and has its name.
	LabelGatewayName = "gateway.networking.k8s.io/gateway-name"
)

// SetGatewayClass sets the controller of a GatewayClass. An empty Controller deletes the class.
type SetGatewayClass struct{ Name, Controller string }

func (SetGatewayClass) update() {}

// SetNamespace sets the labels of a Kubernetes namespace. Nil labels delete it.
type SetNamespace struct {
	Name   string
	Labels map[string]string
}

func (SetNamespace) update() {}

// IsListenerSecret reports whether a credential is that of a Gateway API listener. Those are named NAMESPACE/NAME, and on
// Kubernetes the control plane reads them.
func IsListenerSecret(name string) bool { return strings.Contains(name, "/") }

// ListenerCredential returns the key pair that a Gateway API listener may present, or nil. Deleting the Secret withdraws it,
// whereas an invalid update leaves the last valid one. s may be nil.
func (s *SecretState) ListenerCredential() *Credential {
	if s == nil || s.Problem == SecretMissing || s.Credential == nil || s.Credential.OnlyCAs {
		return nil
	}
	return s.Credential
}
