// Package registration writes the WorkloadEntry, Service and ServiceExport of a workload on a plain machine, for an
// administrator or for the machine itself.
package registration
