// Package shoppb is the demo application's gRPC service, generated from shop.proto.
package shoppb
