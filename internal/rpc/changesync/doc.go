// Package changesync is the generated API by which a member asks the others what changed about a service.
package changesync
