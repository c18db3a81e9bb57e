// Package peerrpc has the gRPC services between control planes: joining, catalogue streams, hubs, drains and authority
// transfer.
package peerrpc
