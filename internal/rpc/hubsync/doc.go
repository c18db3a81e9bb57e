// Package hubsync is the generated API by which members get their ports at hubs.
package hubsync
