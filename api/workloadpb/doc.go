// Package workloadpb holds what a proxy agent and its control plane say to each other besides xDS (workload.proto).
package workloadpb
