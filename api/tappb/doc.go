// Package tappb holds the messages in which calls are shown as they happen (tap.proto): from an agent to its control plane, from there to other
// clusters and to people.
package tappb

// DefaultMost is how many requests per second a tap reports unless the user sets a limit.
const DefaultMost = 100
