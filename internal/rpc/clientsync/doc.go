// Package clientsync is the generated API by which a member asks the others for the clients of a service that it exports.
package clientsync
