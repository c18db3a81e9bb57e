// Package xdsprobe names the xDS resource with which a control plane finds out which object Envoy rejects.
package xdsprobe

// Name is that of a listener or cluster without traffic. A proxy that rejects it is still ready.
const Name = "isthmus_probe"
