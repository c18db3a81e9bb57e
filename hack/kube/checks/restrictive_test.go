//go:build named

package checks

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// pauseForTest replaces the command run_pages: it hands control to the test, and returns when the test closes a pipe.
const pauseForTest = "#!/bin/sh\necho >&3\ncat <&4\n"

// TestRestrictive runs both installation pages on clusters with the restrictions of managed platforms. Where a page
// continues with the task pages, it uses real programs across the clusters instead.
func TestRestrictive(t *testing.T) {
	if !*restrictive {
		t.Fatal("this test needs the flag -restrictive; run make test-kube-restrictive")
	}
	east, west := clusters[0], clusters[1]
	t.Run("the lab rejects", func(t *testing.T) { rejectsPods(t, east) })
	west.apply(t, "kube-system", plainBalanced) // early, because its load balancer is slow too
	t.Run("isthmus install", func(t *testing.T) {
		runPageAround(t, "install.md", func(t *testing.T) {
			west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", "shop"), "cluster", "join", "--token", "-")
			realPrograms(t, east, west)
			t.Run("idle session survives", func(t *testing.T) { idleSessionSurvives(t, east) })
			t.Run("the lab drops idle flows", func(t *testing.T) { dropsIdleFlows(t, west) })
		})
	})
	t.Run("helm", func(t *testing.T) {
		runPageAround(t, helmPage, func(t *testing.T) { realPrograms(t, east, west) })
	})
}

// runPageAround runs a page, and calls use where the page continues with other pages.
func runPageAround(t *testing.T, page string, use func(*testing.T)) {
	for _, c := range clusters { // a load balancer with an address that the nodes remember would serve at once
		for _, n := range c.Nodes {
			if _, err := kubelab("exec", "--name", c.lab, c.Name+"/"+n.Name, "--", "ip", "neighbour", "flush", "dev", "link0"); err != nil {
				t.Fatal(err)
			}
		}
	}
	command, _ := pageCommand(t, page, pauseForTest)
	command.Env = append(command.Env, "RESTRICTIVE=1")
	if err := errors.Join(os.Symlink(helmProgram(t), filepath.Join(command.Dir, "bin", "helm")),
		os.Symlink(inRepository(t, "deploy"), filepath.Join(command.Dir, "deploy"))); err != nil {
		t.Fatal(err)
	}
	useDuringPage(t, command, use)
}

// useDuringPage runs a page's command, and calls use while its run_pages pauses.
func useDuringPage(t *testing.T, command *exec.Cmd, use func(*testing.T)) {
	paused, pause, err := os.Pipe()
	resumed, resume, err2 := os.Pipe()
	command.ExtraFiles = []*os.File{pause, resumed}
	if err := errors.Join(err, err2, command.Start(), pause.Close(), resumed.Close()); err != nil {
		t.Fatal(err)
	}
	defer paused.Close()
	if _, err := paused.Read(make([]byte, 1)); err != nil {
		t.Errorf("%s ended before its run_pages line", command.Args[3])
	} else {
		t.Run("use", func(t *testing.T) {
			clusters[0].diagnoseOnFailure(t)
			clusters[1].diagnoseOnFailure(t)
			use(t)
		})
	}
	resume.Close()
	finishPage(t, command, command.Wait())
}

// rejectsPods shows that admission in the lab is as restrictive as its README says.
func rejectsPods(t *testing.T, c *cluster) {
	const secure = `"securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
		"containers": [{"name": "p", "image": "none", LIMITS "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}]`
	limited := strings.Replace(secure, "LIMITS", `"resources": {"limits": {"cpu": "1", "memory": "1Gi"}},`, 1)
	for want, spec := range map[string]string{
		"violates PodSecurity":                     ``,
		"must specify limits.cpu":                  strings.Replace(secure, "LIMITS", "", 1),
		"insufficient quota to match these scopes": `"priorityClassName": "system-cluster-critical", ` + limited,
		"pod/p created":                            limited,
	} {
		eventually(t, want, func() error {
			out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "run", "p", "--image=none", "--dry-run=server", `--overrides={"spec": {`+spec+`}}`)
			if err != nil {
				out = err.Error()
			}
			return wants(out, nil, want)
		})
	}
}

// plainBalanced is a server outside the mesh that sends no keepalives, behind a load balancer.
const plainBalanced = `
apiVersion: v1
kind: Pod
metadata: {name: plain, namespace: NS, labels: {app: plain}}
spec: {containers: [{name: cat, image: "isthmus.local/tools:1", command: [socat, "TCP-LISTEN:7000,fork", "EXEC:cat"]}]}
---
apiVersion: v1
kind: Service
metadata: {name: plain, namespace: NS}
spec: {type: LoadBalancer, selector: {app: plain}, ports: [{port: 7000}]}
`

// dropsIdleFlows is the control for idleSessionSurvives.
func dropsIdleFlows(t *testing.T, c *cluster) {
	t.Parallel()
	address := c.kubectl(t, "-n", "kube-system", "get", "service/plain", "-o", "jsonpath={..ingress[0].ip}")
	out, err := kubelab("exec", "--name", c.lab, "link", "--", "sh", "-c", "(echo before; sleep 70; echo after) | socat -t 5 - TCP:"+address+":7000")
	if err != nil || out != "before\n" {
		t.Errorf("echo before and after 70 idle seconds: %q, %v; want only the first", out, err)
	}
}
