//go:build named

package checks

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// labKind and labDocker stand in for kind and Docker. A "new" cluster is one of the lab's, and a file in $NODES is its container.
const (
	labKind = `#!/bin/sh -e
name=$4 cluster=c1
[ "$name" = isthmus-east ] || cluster=c2
case "$1 $2 $3" in
'create cluster --name')
	test ! -e "$NODES/$name"
	echo $$ >"$NODES/$name"
	kubectl --kubeconfig "$("$KUBELAB" kubeconfig --name "$LAB" $cluster)" config view --flatten -o json |
		jq --arg name "kind-$name" '(.clusters[], .users[]).name = $name | del(.contexts, ."current-context")' >"$NODES/$name.json"
	merged=$(KUBECONFIG=$KUBECONFIG:$NODES/$name.json kubectl config view --flatten)
	echo "$merged" >"$KUBECONFIG" ;;
'load image-archive --name') "$KUBELAB" load-image --name "$LAB" $cluster "$5" ;;
'delete cluster --name') rm "$NODES/$name" "$NODES/$name.json" ;;
*) exit 64 ;;
esac
`
	labDocker = `#!/bin/sh
[ "$1" != ps ] || cat "$NODES/${6##*=}" 2>/dev/null || true
`
)

// TestKindTrial runs make kind on the lab's clusters, and then the manual's examples against its shop.
func TestKindTrial(t *testing.T) {
	for i, c := range clusters { // kind's nodes share a network
		other := clusters[1-i].Nodes[0]
		if _, err := kubelab("exec", "--name", c.lab, c.Name, "--", "ip", "route", "replace", other.Address, "via", other.Link); err != nil {
			t.Fatal(err)
		}
	}
	nodes := t.TempDir()
	c := pageInClone(t, kindPage, runPages, "NODES="+nodes, "LAB="+labName)
	for name, script := range map[string]string{"kind": labKind, "docker": labDocker, "xdg-open": "#!/bin/sh\n"} {
		writeProgram(t, filepath.Join(c.home, "bin"), name, script)
	}
	t.Cleanup(func() { output(t, exec.Command(filepath.Join(c.dir, "hack/kind/trial.sh"), "stop")) })
	c.addScript(t, "examples.md")
	c.finish(t)
	if left, err := os.ReadDir(nodes); err != nil || len(left) > 0 {
		t.Errorf("make kind-down left %v, %v", left, err)
	}
}
