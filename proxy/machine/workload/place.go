// Package workload defines what `isthmus workload run` requests, and the interfaces of the place that runs it: the demo, or a plain machine.
package workload

import (
	"context"
	"os"
	"syscall"
	"time"
)

// Request is what somebody wants to run as a workload. Its JSON is how it travels to where the workload runs.
type Request struct {
	Cluster   string `json:"cluster"`
	Namespace string `json:"namespace"`
	// Name is the instance's, unique within the cluster.
	Name string `json:"name"`
	// Account is its service account; empty: default.
	Account string `json:"account,omitempty"`
	// Zone may be any; empty: the cluster's first.
	Zone   string            `json:"zone,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
	// Service is what it is an instance of; empty: it only calls others.
	Service string `json:"service,omitempty"`
	Ports   []Port `json:"ports,omitempty"`
	Export  bool   `json:"export,omitempty"`
	// Probe is how its sidecar asks whether it answers, as mesh.ParseProbe reads it; empty: by tcp.
	Probe string `json:"probe,omitempty"`
	// MetricsPort has the program's own page for Prometheus, which its sidecar adds to its own; 0: it has none.
	MetricsPort uint16 `json:"metricsPort,omitempty"`
	MetricsPath string `json:"metricsPath,omitempty"` // empty: /metrics
	// WorkloadAPI: the program is given an identity of its own, by the SPIFFE workload API.
	WorkloadAPI bool `json:"workloadApi,omitempty"`
}

// PortHealth is what the sidecar finds of one port.
type PortHealth struct {
	Number uint16 `json:"number"`
	Up     bool   `json:"up,omitempty"`
	// LoopbackOnly: something listens there, but for the pod itself only.
	LoopbackOnly bool `json:"loopbackOnly,omitempty"`
}

// Port is one that a workload serves.
type Port struct {
	Name   string `json:"name"`
	Number uint16 `json:"number"`
	// Protocol is http, grpc or tcp.
	Protocol string `json:"protocol"`
}

// Place is where workloads run. Its errors, and those of what it makes, say with exit.CodeUnreachable that it does not
// run itself.
type Place interface {
	// New makes a workload and returns when its sidecar is ready. ctx bounds the making only.
	New(ctx context.Context, r Request) (Workload, error)
}

// EndpointEnv names the variable in which clients of the SPIFFE workload API look for it: unix:///path/of/the.sock
// (SPIFFE_Workload_Endpoint.md, section 4).
const EndpointEnv = "SPIFFE_ENDPOINT_SOCKET"

// Workload is a network namespace with a sidecar, registered with the cluster's control plane. It ends with Release or
// with the process that holds it, and what runs in it is killed.
type Workload interface {
	// Address is where others of its cluster reach it.
	Address() string
	// Start runs a program in it, with the working directory, environment and umask of this process; files become the
	// program's descriptors 0, 1, 2 and so on. With Request.WorkloadAPI the environment says where that is, in EndpointEnv. The
	// end of ctx kills the program.
	Start(ctx context.Context, argv []string, files ...*os.File) (Program, error)
	// Health gives what its sidecar finds of the program's ports.
	Health(ctx context.Context) ([]PortHealth, error)
	// Drain withdraws it and returns when its requests have finished, or the limit is reached. It stays registered, so
	// the program can still send requests. Release interrupts it.
	Drain(limit time.Duration) error
	// Leave withdraws it after its program has exited, waits up to the limit for the data that the program has written, and
	// deregisters it. It goes on running. crashed is set if the program failed by itself.
	Leave(limit time.Duration, crashed bool) error
	// Release ends it and returns when it is gone.
	Release() error
}

// Program is one that was started in a Workload.
type Program interface {
	// Executed tells whether it could be: it was found, but a file that is no program has no process.
	Executed() bool
	// Signal sends a signal to the program and what it has started.
	Signal(syscall.Signal) error
	// Wait returns the program's exit code: 128 and the number of the signal that ended it. The error tells that the
	// code is not known.
	Wait() (int, error)
}
