//go:build named

package checks

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
)

// teamWorkload is a Deployment NAME with the service account ACCOUNT, in an injected namespace.
const teamWorkload = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ACCOUNT, namespace: NS}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME, namespace: NS}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      serviceAccountName: ACCOUNT
      terminationGracePeriodSeconds: 1
      containers: [{name: echo, image: "isthmus.local/echo:1"}]
`

// TestTeams follows the pages for teams as a user with permissions in only one namespace. No allowed request may fail meanwhile,
// and no denied one may be served, by either name. The workloads of other namespaces are called "private", which the team must never see.
func TestTeams(t *testing.T) {
	east, west := clusters[0], clusters[1]
	command, _ := pageCommand(t, teamsPage, runPages)
	team := newTeamUser(t, command.Dir, "team-a")
	command.Env = append(command.Env, "TEAM_KUBECONFIG="+team.kubeconfig)
	installForTeams(t, east, west, command)
	const local, global = "http://echo.shop/", "http://echo.shop.svc.clusterset.local/"
	var finish []func()
	call := func(c *cluster, client, url string, allowed bool) {
		want := map[bool]string{true: `"failed":0,`, false: "status 403"}[allowed]
		namespace, name, _ := strings.Cut(client, "/")
		eventually(t, client+" calls "+url, func() error {
			out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", namespace, "exec", "deploy/"+name, "-c", "echo", "--",
				"/echo", "load", "--rps", "1", "--for", "1ms", url)
			return errors.Join(err, unless(strings.Contains(out, want), "got %s, want %s", out, want))
		})
		end := c.load(t, client, "GET", url, 5)
		finish = append(finish, func() { judgeTeamLoad(t, c.Name+" "+client+" to "+url, end(), allowed) })
	}
	at := runWithCheckpoints(t, command)
	at("granted", func() { team.checkPermissions(t) })
	at("exported", func() {
		call(west, "shop/worker", "http://echo/", true)
		call(west, "shop/worker", global, true)
		call(east, "billing/private", global, true)
	})
	at("enforced", func() {
		call(west, "guest/private", local, false)
		call(west, "guest/private", global, false)
		team.checkCommands(t)
		team.checkDashboard(t)
		checkViewer(t, west, newTeamUser(t, command.Dir, "readers"))
	})
	at("moved", func() {
		for _, f := range finish {
			f()
		}
	})
}

func judgeTeamLoad(t *testing.T, name string, l load, allowed bool) {
	t.Logf("figure: %s: %s", name, l.text)
	var details struct{ Why, Clusters map[string]int }
	if err := json.Unmarshal([]byte(l.text), &details); err != nil {
		t.Fatal(err)
	}
	if allowed && (l.Failed > 0 || details.Clusters["east"] == 0 || details.Clusters["west"] == 0) {
		t.Errorf("%s: want no failure, and responses from both clusters: %s", name, l.text)
	}
	if !allowed && l.Failed != l.Sent {
		t.Errorf("%s: %d denied requests were served", name, l.Sent-l.Failed)
	}
}

// installForTeams creates what the page requires, and the clients. west has a follower, through which some commands connect.
func installForTeams(t *testing.T, east, west *cluster, page *exec.Cmd) {
	for _, c := range clusters[:2] {
		t.Cleanup(func() {
			c.kubectl(t, "delete", "namespace", "billing", "guest", "--ignore-not-found", "--wait=false")
			c.removeReplaced(t)
		})
		c.diagnoseOnFailure(t)
	}
	const values = "gateway.replicas=1,gateway.minReadySeconds=2,edge.enabled=false,controlPlane.args={--allow-tap},controlPlane.replicas="
	federate(t, east, west, "shop", values+"1", values+"2")
	sample := exec.CommandContext(t.Context(), "bash", "-ec", `
		for context in east west; do kubectl --context $context apply -f examples/app/namespace.yaml; done
		sed "s|image: .*|image: $REGISTRY/echo:$TAG|" examples/app/echo.yaml | kubectl --context west apply -f -
		sed "s|image: .*|image: $CURL_IMAGE|" examples/app/client.yaml | kubectl --context east apply -f -`)
	sample.Dir, sample.Env = page.Dir, page.Env
	output(t, sample)
	west.apply(t, "shop", teamWorkload, "NAME", "worker", "ACCOUNT", "worker")
	west.apply(t, "guest", teamWorkload, "NAME", "private", "ACCOUNT", "visitor")
	east.apply(t, "billing", teamWorkload, "NAME", "private", "ACCOUNT", "invoices")
	for _, c := range clusters[:2] {
		c.kubectl(t, "wait", "deployment", "--all", "-A", "--for=condition=Available", "--timeout=5m")
	}
	east.kubectl(t, "-n", "shop", "wait", "pod/client", "--for=condition=Ready", "--timeout=5m")
}

// teamUser is a member of one group, in both clusters.
type teamUser struct{ dir, kubeconfig string }

func newTeamUser(t *testing.T, dir, group string) teamUser {
	config, err := clientcmd.LoadFromFile(filepath.Join(dir, "config"))
	if err != nil {
		t.Fatal(err)
	}
	for _, user := range config.AuthInfos {
		user.Impersonate, user.ImpersonateGroups = "ann", []string{group}
	}
	for _, context := range config.Contexts {
		context.Namespace = "shop"
	}
	config.CurrentContext = "west"
	u := teamUser{dir, filepath.Join(dir, group+".kubeconfig")}
	if err := clientcmd.WriteToFile(*config, u.kubeconfig); err != nil {
		t.Fatal(err)
	}
	return u
}

func (u teamUser) command(t *testing.T, line string) *exec.Cmd {
	words := strings.Fields(line)
	command := exec.CommandContext(t.Context(), filepath.Join(u.dir, "bin", words[0]), append(words[1:], "--kubeconfig", u.kubeconfig)...)
	command.Dir, command.Env = u.dir, append(os.Environ(), "KUBECACHEDIR="+filepath.Join(u.dir, "cache"))
	return command
}

// prints runs a command in west, and checks whether it succeeds and what it prints.
func (u teamUser) prints(t *testing.T, succeeds bool, line, want string) {
	t.Helper()
	out, err := u.command(t, line).CombinedOutput()
	t.Logf("%s: %v\n%.3000s", line, err, out)
	if (err == nil) != succeeds || !strings.Contains(string(out), want) || strings.Contains(string(out), "private") {
		t.Errorf("%s: %v; want success %t, %q, and no workload of another namespace", line, err, succeeds, want)
	}
}

// checkPermissions checks that the way to the control plane opens nothing else.
func (u teamUser) checkPermissions(t *testing.T) {
	for _, request := range []string{
		"create pods --subresource portforward -n isthmus-system", "get pods --subresource proxy -n isthmus-system",
		"get services/isthmus-controlplane:15012 --subresource proxy -n isthmus-system",
		"create services/https:isthmus-webhook:443 --subresource proxy -n isthmus-system",
		"create envoyfilters", "create meshsettings", "create observergrants", "create workloadentries", "create serviceentries",
	} {
		u.prints(t, false, "kubectl auth can-i "+request, "no")
	}
}

func (u teamUser) checkCommands(t *testing.T) {
	for line, want := range map[string]string{
		"get authorizationpolicy -A":                 "echo",
		"analyze -n shop":                            "objects read",
		"service list -A":                            "echo",
		"route list -n shop":                         "",
		"stat service -n shop":                       "echo",
		"stat workload -A":                           "echo-v1",
		"edges -A -o wide":                           "/ns/billing/sa/invoices",
		"proxy status -n shop":                       "worker",
		"whatif --if cluster:east=gone":              "CLUSTER",
		"check":                                      "Verdict",
		"explain route --from worker.shop --to echo": "echo-v1",
		"--context east stat service -n shop":        "west",
		"authz check --from billing/invoices@east --to echo.shop": "allowed",
	} {
		u.prints(t, true, "isthmus "+line, want)
	}
	for line, want := range map[string]string{
		"cluster drain --yes":                       "pods/portforward",
		"cluster token create north":                "Role isthmus-admin",
		"trust status":                              "pods/portforward",
		"stat service -n guest":                     "isthmus-view",
		"get virtualservice":                        "no access to this namespace",
		"whatif --if workload:guest/a=gone -n shop": "no access to this namespace",
	} {
		u.prints(t, false, "isthmus "+line, want)
	}
	if line := u.firstLine(t, "isthmus tap echo -n shop -o json"); !strings.Contains(line, "echo") || strings.Contains(line, "private") {
		t.Errorf("tap printed %s", line)
	}
}

// firstLine starts a command that runs until the test ends.
func (u teamUser) firstLine(t *testing.T, line string) string {
	command := u.command(t, line)
	command.Stderr = t.Output()
	printed, err := command.StdoutPipe()
	if err := errors.Join(err, command.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // the test's context has killed it
	first, err := bufio.NewReader(printed).ReadString('\n')
	if err != nil {
		t.Errorf("%s: %v", line, err)
	}
	return strings.TrimSpace(first)
}

func (u teamUser) checkDashboard(t *testing.T) {
	const token = "a-token-for-the-test"
	written := os.WriteFile(filepath.Join(u.dir, "token"), []byte(token), 0o600)
	login, err := url.Parse(u.firstLine(t, "isthmus dashboard --api-token-file token"))
	if err := errors.Join(err, written); err != nil {
		t.Fatal(err)
	}
	d := &browsedDashboard{host: login.Host, token: token}
	for page, want := range map[string]string{
		"status": "west", "services": "echo", "map": "west", "problems": "", "service/shop/echo": "invoices",
		"access/shop/echo": "/ns/billing/sa/invoices", "charts?namespace=shop&name=echo": "west",
	} {
		var data any
		err := d.get(page, &data)
		if text := fmt.Sprint(data); err != nil || !strings.Contains(text, want) || strings.Contains(text, "private") {
			t.Errorf("the dashboard's page %s: %v; want %q, and no workload of another namespace, in %s", page, err, want, text)
		}
	}
}

// checkViewer checks a user who has only isthmus-view, and then loses it.
func checkViewer(t *testing.T, c *cluster, u teamUser) {
	c.kubectl(t, "-n", "shop", "create", "rolebinding", "readers", "--group", "readers", "--clusterrole", "isthmus-view")
	u.prints(t, true, "isthmus stat service -n shop", "echo")
	u.prints(t, true, "isthmus analyze -n shop", "objects read")
	u.prints(t, false, "isthmus service unexport echo -n shop", "RBAC permission to modify ServiceExport")
	c.kubectl(t, "-n", "shop", "delete", "rolebinding", "readers")
	u.prints(t, false, "isthmus stat service -n shop", "isthmus-view")
}
