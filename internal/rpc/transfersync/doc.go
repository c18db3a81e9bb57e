// Package transfersync is the generated API by which the authority cluster hands its role to a successor.
package transfersync
