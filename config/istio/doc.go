// Package istio recognizes the parts of an Istio installation: its control plane, its pods and the fields of its meshConfig.
package istio
