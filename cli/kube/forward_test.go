package kube

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestLastWords: of a control plane that does not run it is known what it said at last.
func TestLastWords(t *testing.T) {
	said := &corev1.ContainerStateTerminated{ExitCode: 1, Message: "time=1 level=INFO msg=\"error: none\"\nisthmus-controlplane: error: the key is missing\nisthmus-controlplane: hint: restore it\n"}
	crashed, running := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}, corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for _, test := range []struct {
		why          string
		status       corev1.ContainerStatus
		problem, way string
	}{
		{"it waits for another start", corev1.ContainerStatus{State: crashed, LastTerminationState: corev1.ContainerState{Terminated: said}}, "the key is missing", "restore it"},
		{"it has just ended", corev1.ContainerStatus{State: corev1.ContainerState{Terminated: said}}, "the key is missing", "restore it"},
		{"it runs again", corev1.ContainerStatus{State: running, LastTerminationState: corev1.ContainerState{Terminated: said}}, "", ""},
		{"it was killed", corev1.ContainerStatus{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137}}}, "", ""},
	} {
		p := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{test.status}}}
		if problem, way := lastWords(p); problem != test.problem || way != test.way {
			t.Errorf("%s: %q, %q; want %q, %q", test.why, problem, way, test.problem, test.way)
		}
	}
}
