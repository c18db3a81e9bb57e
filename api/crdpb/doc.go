// Package crdpb has the specs of Isthmus's own Kubernetes kinds.
package crdpb
