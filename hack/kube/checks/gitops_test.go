//go:build named

package checks

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const exportOwnService = `
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: CLUSTERNAME, namespace: shop}
`

// provideHelm gives a page Helm and the chart.
func provideHelm(t *testing.T, page *exec.Cmd) {
	t.Helper()
	if err := errors.Join(
		os.Symlink(helmProgram(t), filepath.Join(page.Dir, "bin", "helm")),
		os.Symlink(inRepository(t, "deploy"), filepath.Join(page.Dir, "deploy")),
	); err != nil {
		t.Fatal(err)
	}
}

// TestFleetFromGit runs the manual's page with a cluster that drops every inbound connection. That cluster's invitation first
// outlives a leader and a root CA. Afterwards the list gets invalid rows, and the federation an eviction and another authority.
func TestFleetFromGit(t *testing.T) {
	east, west, shop := clusters[0], clusters[1], clusters[2]
	command := natLab{shop: shop}.pageCommand(t, gitOpsPage)
	provideHelm(t, command)
	output(t, goCommand(inRepository(t, "hack/kube/flux"), "build", "-o", filepath.Join(command.Dir, "bin", "flux"), "."))
	for _, c := range clusters[:3] {
		t.Cleanup(func() { c.removeReplaced(t) })
		c.diagnoseOnFailure(t)
	}
	stillDrops := shop.dropInbound(t, east)
	at := runWithCheckpoints(t, command)
	at("one-invited", func() {
		first := east.awaitInvited(t, "shop-17 west")
		east.courierReadsNoKeys(t)
		east.kubectl(t, "-n", system, "delete", "pod", east.leader(t).Name)
		east.checkReports(t, "a token is ready for shop-17")
		if east.awaitInvited(t, "shop-17 west") != first {
			t.Error("a new leader replaced the token")
		}
		east.isthmus(t, "", "trust", "authority", "backup", "--out", filepath.Join(command.Dir, "recovery.age"))
		east.isthmus(t, "", "trust", "rotate", "--yes", "--timeout", "5m")
	})
	at("federated", func() {
		for _, c := range []*cluster{west, shop} {
			c.apply(t, "shop", upgraded+"---"+exportOwnService)
		}
		west.reaches(t, importURL(shop.Name))
		shop.reaches(t, importURL(west.Name))
		east.awaitInvited(t, "shop-17 west")
		stillDrops()
	})
	at("applied-again", func() {})
	terminal{command.Dir, command.Env}.run(t, pageScript(t, "flux.md"))

	const rows = `[{"name":"shop-17"},{"name":"north"},{"name":"twin"},{"name":"twin"},{"name":"*"},{"name":"far","hubs":["nowhere"]}]`
	east.invite(t, rows)
	west.invite(t, rows)
	east.checkReports(t, "already a member", "duplicate name", "wildcard", `hub "nowhere"`, "a token is ready for north")
	west.checkReports(t, "this cluster is not the authority")
	east.isthmus(t, "", "cluster", "evict", "shop-17", "--yes")
	east.isthmus(t, "", "trust", "rotate", "--yes", "--timeout", "5m") // releases the name
	east.checkReports(t, "never invited again")
	east.isthmus(t, "", "trust", "authority", "transfer", "west", "--yes") // its row is gone, but it is still a member
	west.checkReports(t, "never invited again", "a token is ready for north")
	west.awaitInvited(t, "north")
	east.awaitInvited(t, "shop-17")
	east.invite(t, "[]")
	east.awaitInvited(t, "")

	west.invite(t, "[]")
	west.awaitInvited(t, "")
	west.kubectl(t, "-n", system, "create", "rolebinding", "courier", "--role", "isthmus-invitations", "--user", "courier")
	west.courierReadsNoKeys(t)
	if tokens := west.isthmus(t, "", "cluster", "token", "list"); strings.Contains(tokens, " open") {
		t.Errorf("a token is open without a row:\n%s", tokens)
	}
	log := west.isthmus(t, "", "trust", "audit")
	if t.Log(log); !strings.Contains(log, "configmap:isthmus-system/isthmus-invitations") {
		t.Error("the audit log does not name the source of the tokens")
	}
}

// invite applies the objects of federation.invite.
func (c *cluster) invite(t *testing.T, rows string) {
	t.Helper()
	manifests := c.helm(t, "template", "isthmus", inRepository(t, "deploy/chart"), "-s", "templates/invitations.yaml",
		"--set-json", "federation.invite="+rows)
	file := filepath.Join(t.TempDir(), "invitations.yaml")
	if err := os.WriteFile(file, []byte(manifests), 0o644); err != nil {
		t.Fatal(err)
	}
	c.kubectl(t, "apply", "-f", file)
}

// awaitInvited waits until only the named clusters have Secrets, and returns their tokens.
func (c *cluster) awaitInvited(t *testing.T, name string) (token string) {
	t.Helper()
	eventually(t, "the Secrets of invitations in "+c.Name, func() error {
		options := metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=invitations"}
		all, err := c.typed.CoreV1().Secrets(system).List(t.Context(), options)
		if err != nil {
			return err
		}
		var names []string
		token = ""
		for _, s := range all.Items {
			names, token = append(names, strings.TrimPrefix(s.Name, "isthmus-join-")), token+string(s.Data["token"])
		}
		if strings.Join(names, " ") != name {
			return fmt.Errorf("got %q, want %q", names, name)
		}
		return nil
	})
	return token
}

func (c *cluster) courierReadsNoKeys(t *testing.T) {
	t.Helper()
	state := strings.Fields(c.kubectl(t, "-n", system, "get", "secrets", "-l", "isthmus.dev/state", "-o", "name"))
	for verb, object := range map[string]string{"list": "secrets", "get": state[0]} {
		out, _ := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", system, "--as", "courier", "auth", "can-i", verb, object)
		if strings.TrimSpace(out) != "no" {
			t.Errorf("can the Role %s %s: got %q, want no", verb, object, out)
		}
	}
}

// checkReports waits until the output of isthmus check has every text.
func (c *cluster) checkReports(t *testing.T, texts ...string) {
	t.Helper()
	eventually(t, "isthmus check in "+c.Name, func() (err error) {
		out, _ := c.tryIsthmus(t, "", "check", "--no-canary") // another check may fail
		for _, text := range texts {
			err = wants(out, err, text)
		}
		return err
	})
}
