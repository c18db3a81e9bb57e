// Package documentpb holds the wire form of the federation document (document.proto).
package documentpb
