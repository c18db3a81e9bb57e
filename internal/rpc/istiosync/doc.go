// Package istiosync is the generated API by which the authority cluster asks the members which Istio they move from.
package istiosync
