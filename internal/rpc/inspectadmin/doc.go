// Package inspectadmin is the generated admin API that describes workloads, gateways and access to services.
// It is internal, so that its Go names can change.
package inspectadmin
