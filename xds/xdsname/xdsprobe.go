package xdsname

// This file names the xDS resource with which a control plane finds out which object Envoy rejects.

// Probe is that of a listener or cluster without traffic. A proxy that rejects it is still ready.
const Probe = "isthmus_probe"
