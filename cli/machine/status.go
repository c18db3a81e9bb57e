package machine

import (
	"errors"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// This file reports the state of an enrolled machine from the machine itself: its enrollments as the control
// plane sees them, and its sidecars. It needs no access to the admin API.

// Status is the state of this machine.
type Status struct {
	Enrollments []Enrollment
	Workloads   []Workload
}

// Enrollment is one identity of this machine.
type Enrollment struct {
	Name, Cluster string
	// Machine is the control plane's view. It is nil if Err is set.
	Machine *adminpb.Machine
	Err     error
}

// Workload is a sidecar of 'workload add', or another proxy that this machine has registered.
type Workload struct {
	Name       string   `json:"name"`
	Namespace  string   `json:"namespace"`
	Enrollment string   `json:"enrollment"`
	Service    string   `json:"service,omitempty"`
	Ports      []uint16 `json:"ports,omitempty"`
	// File is empty unless the workload is a sidecar of 'workload add'.
	File string `json:"file,omitempty"`
	// State is ready, running, not ready, stopped, invalid, rejected, unregistered or disconnected.
	State   string `json:"state"`
	Message string `json:"message,omitempty"`
	Hint    string `json:"hint,omitempty"`
}

// The states of a workload without a problem. Only a sidecar's readiness is known.
const (
	stateReady   = "ready"
	stateRunning = "running"
	// stateDisconnected leaves the proxy serving with its last configuration.
	stateDisconnected = "disconnected"
)

func (w Workload) with(state string, err error) Workload {
	w.State, w.Message, w.Hint = state, err.Error(), hint.Of(err)
	return w
}

// judged returns the workload with the state that follows from the control plane's view.
// A rejection comes first, because it is the likely cause of anything else.
func (w Workload) judged(view *adminpb.Machine) Workload {
	i := slices.IndexFunc(view.GetWorkloads(), func(have *adminpb.MachineWorkload) bool { return have.GetName() == w.Name })
	logs := "see the proxy's log"
	if w.File != "" {
		logs = "see journalctl -u isthmus-sidecar@" + w.Name
	}
	switch {
	case view == nil:
	case i >= 0 && view.Workloads[i].GetRejection() != "":
		return w.with("rejected", hint.Wrap(errors.New(view.Workloads[i].GetRejection()), view.Workloads[i].GetHint()))
	case w.State != stateReady && w.State != stateRunning:
	case i < 0:
		return w.with("unregistered", hint.Wrap(errors.New("the cluster has no WorkloadEntry for it"), "restart the sidecar, then "+logs))
	case !view.Workloads[i].GetConnected():
		return w.with(stateDisconnected, hint.Wrap(errors.New("its proxy is not connected to the control plane"), logs))
	}
	return w
}

// Checks returns one check for each enrollment and workload.
func (s Status) Checks() (checks []health.Check) {
	for _, e := range s.Enrollments {
		check := health.Unless(e.Err, "enrollment/"+e.Name, health.Fail, fmt.Sprintf("cluster %s accepts this machine", e.Cluster))
		if copies := e.Machine.GetCopies(); len(copies) > 0 {
			check.Status, check.Hint = health.Warn, "run 'isthmus check' there for the steps that give it an enrollment of its own"
			check.Message += fmt.Sprintf(", and rejects a copy of it at %s", terminal.Clean(copies[0]))
		}
		checks = append(checks, check)
	}
	for _, w := range s.Workloads {
		check := health.Check{ID: "workload/" + w.Name, Status: health.Fail, Message: w.State + ": " + w.Message, Hint: w.Hint}
		switch {
		case w.Message == "":
			check.Status, check.Message = health.OK, w.State
		case w.State == stateReady, w.State == stateDisconnected:
			check.Status = health.Warn
		}
		checks = append(checks, check)
	}
	return checks
}
