// Package observepb holds the messages in which clusters tell each other what was counted about calls (observe.proto).
package observepb
