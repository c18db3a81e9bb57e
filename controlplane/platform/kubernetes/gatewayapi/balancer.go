package gatewayapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// awsType selects the controller of a load balancer on AWS. Changing it on an existing Service orphans the load balancer.
const awsType = "service.beta.kubernetes.io/aws-load-balancer-type"

// Balancer has the settings that the platform's load balancers need.
type Balancer struct {
	// Annotations are defaults for LoadBalancer Services. A Gateway's own take precedence.
	Annotations map[string]string
	// MinReady is how long a load balancer needs to start using a pod, and Deregistration how long it needs to stop.
	MinReady, Deregistration time.Duration
	// IPFamilyPolicy is that of the Services. If it is empty, the API server retains an existing Service's.
	IPFamilyPolicy string
	// ExternalTrafficPolicy is that of LoadBalancer Services. Empty means Local.
	ExternalTrafficPolicy string
}

// DefaultBalancer returns the settings for a platform without a profile.
func DefaultBalancer() Balancer {
	return Balancer{MinReady: 10 * time.Second, Deregistration: 10 * time.Second}
}

// ParseBalancer reads the JSON that the chart writes. It ignores unknown fields, which a newer chart may add.
func ParseBalancer(text string) (Balancer, error) {
	b := DefaultBalancer()
	written := struct {
		Annotations                            map[string]string
		MinReadySeconds, DeregistrationSeconds int32
		IPFamilyPolicy, ExternalTrafficPolicy  string
	}{nil, int32(b.MinReady.Seconds()), int32(b.Deregistration.Seconds()), "", ""}
	if err := json.Unmarshal([]byte(text), &written); err != nil {
		return b, fmt.Errorf("read the Helm values under gatewayAPI: %w", err)
	}
	if written.MinReadySeconds < 0 || written.DeregistrationSeconds < 0 {
		return b, errors.New("minReadySeconds and deregistrationSeconds must not be negative")
	}
	b.Annotations, b.IPFamilyPolicy, b.ExternalTrafficPolicy = written.Annotations, written.IPFamilyPolicy, written.ExternalTrafficPolicy
	b.MinReady = time.Duration(written.MinReadySeconds) * time.Second
	b.Deregistration = time.Duration(written.DeregistrationSeconds) * time.Second
	return b, nil
}

// forService returns the settings for a Gateway's Service, which is nil if it does not exist yet. An existing load balancer
// gets no further annotation: one that selects its type would replace it, and change the Gateway's address.
func (b Balancer) forService(service *unstructured.Unstructured) Balancer {
	if service == nil {
		return b
	}
	if kind, _, _ := unstructured.NestedString(service.Object, "spec", "type"); kind != "LoadBalancer" {
		return b
	}
	present := service.GetAnnotations()
	b.Annotations = maps.Clone(b.Annotations)
	maps.DeleteFunc(b.Annotations, func(key, _ string) bool {
		_, found := present[key]
		return !found
	})
	if _, set := b.Annotations[awsType]; set {
		b.Annotations[awsType] = present[awsType]
	}
	return b
}
