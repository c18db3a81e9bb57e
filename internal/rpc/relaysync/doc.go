// Package relaysync holds the generated code of the service that relays connections between control planes.
package relaysync
