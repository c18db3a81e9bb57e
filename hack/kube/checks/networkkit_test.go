package checks

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"isthmus.dev/isthmus/hack/kube/balancer"
	"isthmus.dev/isthmus/hack/kube/node"
	"isthmus.dev/isthmus/hack/kube/plan"
)

// Helpers for gateways, IP families and faults.

// natPage needs three clusters of its own, so TestGuide does not run it.
const natPage = "tasks/behind-nat.md"

const natValues = `
image: {registry: isthmus.local, tag: "1"}
controlPlane: {replicas: 1}
gateway: {replicas: 1, minReadySeconds: 1}
edge: {enabled: false}
`

const natShop = `
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {isthmus.dev/inject: enabled}}
`

const natService = `
apiVersion: v1
kind: Service
metadata: {name: PROGRAM, namespace: shop}
spec: {selector: {app: PROGRAM}, ports: [PORT]}
`

// natNginx responds in the format of the echo image, and with the client's identity at /identity.
const natNginx = `echo 'daemon off; pid /tmp/pid; events {} http { access_log off; client_body_temp_path /tmp/1; proxy_temp_path /tmp/2;
  fastcgi_temp_path /tmp/3; uwsgi_temp_path /tmp/4; scgi_temp_path /tmp/5; server { listen 8080;
  location / { return 200 "{\"cluster\":\"shop-17\"}\n"; }
  location /identity { return 200 "$http_x_forwarded_client_cert"; } } }' >/tmp/conf
exec /usr/sbin/nginx -e stderr -c /tmp/conf`

const (
	natURL      = "http://nginx.shop.svc.clusterset.local:8080/"
	natDatabase = "postgres.shop.svc.clusterset.local"
	natRate     = 25 // requests per second, of each method from each cluster
)

// natLab has the hub east, the member shop-17 that accepts no connections, and west.
type natLab struct {
	east, shop *cluster
	callers    map[string]*cluster // east and west, by name
}

// pageCommand prepares the files and the third context that the page expects.
func (l natLab) pageCommand(t *testing.T, page string) *exec.Cmd {
	t.Helper()
	command, _ := pageCommand(t, page, "")
	manifests := natShop
	for _, p := range []struct{ name, command, port string }{
		{"nginx", natNginx, "{name: http, port: 8080}"}, {"postgres", postgresServer, "{name: postgres, port: 5432}"},
	} {
		fill := strings.NewReplacer("PROGRAM", p.name, "COMMAND", quote(t, p.command), "PORT", p.port)
		manifests += fill.Replace("---" + restrictedProgram + "---" + natService)
	}
	for name, text := range map[string]string{"values.yaml": natValues, "shop.yaml": manifests} {
		if err := os.WriteFile(filepath.Join(command.Dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(command.Dir, "config")
	config, err := clientcmd.LoadFromFile(path)
	own, ownErr := clientcmd.LoadFromFile(l.shop.Kubeconfig)
	if err := errors.Join(err, ownErr); err != nil {
		t.Fatal(err)
	}
	config.Contexts["shop-17"] = own.Contexts[own.CurrentContext]
	maps.Copy(config.Clusters, own.Clusters)
	maps.Copy(config.AuthInfos, own.AuthInfos)
	if err := clientcmd.WriteToFile(*config, path); err != nil {
		t.Fatal(err)
	}
	return command
}

// dropInbound makes the nodes drop every packet from other clusters that is no reply, until the test ends. A node port that the
// other cluster has reached before must then time out. The returned function checks that again.
func (c *cluster) dropInbound(t *testing.T, other *cluster) (check func()) {
	t.Helper()
	ns := c.namespace(t)
	c.kubectl(t, "-n", ns, "run", "open", "--image=isthmus.local/echo:1")
	port := c.kubectl(t, "-n", ns, "expose", "pod", "open", "--type=NodePort", "--port=8080", "-o", "jsonpath={.spec.ports[0].nodePort}")
	connect := func(address string) error {
		_, err := kubelab("exec", "--name", other.lab, other.Name+"/"+other.Nodes[0].Name, "--",
			"socat", "-u", "/dev/null", "TCP:"+address+":"+port+",connect-timeout=2")
		return err
	}
	for _, n := range c.Nodes {
		eventually(t, "the node port is open without the firewall", func() error { return connect(n.Link) })
		nft := func(script string) {
			if _, err := kubelab("exec", "--name", c.lab, c.Name+"/"+n.Name, "--", "nft", script); err != nil {
				t.Error(err)
			}
		}
		// The priority is after connection tracking, and before kube-proxy's DNAT.
		nft(fmt.Sprintf(`add table inet inbound; add chain inet inbound block { type filter hook prerouting priority -150; };
			add rule inet inbound block ct direction reply accept; add rule inet inbound block iifname %q drop`, node.LinkIface))
		t.Cleanup(func() { nft("delete table inet inbound") })
	}
	check = func() {
		t.Helper()
		for _, n := range c.Nodes {
			if err := connect(n.Link); err == nil || !strings.Contains(err.Error(), "timed out") {
				t.Fatalf("connect to %s through its firewall: got %v, want a timeout", n.Name, err)
			}
		}
	}
	check()
	return check
}

// family is the cluster's primary one.
func (c *cluster) family() plan.Family { return c.Stack.Families()[0] }

// either returns the text for the cluster's primary family.
func (c *cluster) either(ipv4, ipv6 string) string {
	if c.family() == plan.IPv4 {
		return ipv4
	}
	return ipv6
}

// record is the DNS record type of the cluster's primary family.
func (c *cluster) record() string { return c.either("A", "AAAA") }

// isVIP reports whether an address is one of the virtual IPs that the cluster's sidecars resolve.
func (c *cluster) isVIP(address string) bool {
	return strings.HasPrefix(address, c.either("240.", "2001:2::f0f"))
}

func hostPort[P int | int32](host string, port P) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// dashed spells an address as a DNS label, as Kubernetes does.
func dashed(address string) string { return strings.NewReplacer(".", "-", ":", "-").Replace(address) }

// meetingPoint returns the flags of isthmus install that let gateways of different primary families reach each other.
func meetingPoint(a, b *cluster) []string {
	if a.family() == b.family() {
		return nil
	}
	return []string{"--set", "gateway.annotations." + strings.ReplaceAll(balancer.DualStackAnnotation, ".", `\.`) + "=dualstack"}
}

// fault does one of the lab's to the cluster, or to a node of it.
func (c *cluster) fault(t testing.TB, action string, node ...string) {
	t.Helper()
	if _, err := kubelab("fault", "--name", c.lab, action, strings.Join(append([]string{c.Name}, node...), "/")); err != nil {
		t.Fatal(err)
	}
}

func (n mcsNamespace) put(t *testing.T, kind, name, spec string) {
	t.Helper()
	n.applyGateways(t, n.ns, fmt.Sprintf("apiVersion: gateway.networking.k8s.io/v1\nkind: %s\nmetadata: {name: %s, namespace: NS}\nspec: %s\n", kind, name, spec))
}

// reports waits until a JSONPath of an object contains want.
func (n mcsNamespace) reports(t *testing.T, object, path, want string) {
	t.Helper()
	eventually(t, object+" "+path, func() error {
		out, err := kubelab("kubectl", "--name", n.lab, n.Name, "--", "-n", n.ns, "get", object, "-o", "jsonpath=<"+path+">")
		return wants(out, err, want)
	})
}

func writerLog(t *testing.T, east *cluster) string {
	return east.kubectl(t, "-n", "shop", "logs", "writer", "-c", "program", "--timestamps")
}

func awaitWrites(t *testing.T, east *cluster) {
	t.Helper()
	before := strings.Count(writerLog(t, east), "acknowledged")
	eventually(t, "the writer writes", func() error {
		log := writerLog(t, east)
		return unless(strings.Count(log, "acknowledged") >= before+10, "%s", log[max(0, len(log)-1000):])
	})
}

// edgeTest is the state that the subtests of TestIngress share.
type edgeTest struct {
	east         *cluster
	dir          string
	ca           *x509.Certificate
	caKey        crypto.Signer
	shared, team string // the gateways' addresses
}

// applyGateways is apply for documents that include a Gateway, whose plural apply would guess wrong.
func (c *cluster) applyGateways(t *testing.T, ns, text string, values ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, []byte(strings.NewReplacer(append([]string{"NS", ns}, values...)...).Replace(text)), 0o600); err != nil {
		t.Fatal(err)
	}
	c.kubectl(t, "apply", "-f", file)
}

func (c *cluster) balancerAddress(t *testing.T, ns, service string) (address string) {
	t.Helper()
	eventually(t, "an address for "+service, func() error {
		s, err := c.typed.CoreV1().Services(ns).Get(t.Context(), service, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if len(s.Status.LoadBalancer.Ingress) == 0 {
			return errors.New("none yet")
		}
		address = s.Status.LoadBalancer.Ingress[0].IP
		return nil
	})
	return address
}

func (e *edgeTest) file(name string) string { return filepath.Join(e.dir, name) }

func certificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func (e *edgeTest) newCA(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(100), Subject: pkix.Name{CommonName: "test CA"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err == nil {
		e.caKey = key
		e.ca, err = x509.ParseCertificate(der)
	}
	if err := errors.Join(err, os.WriteFile(e.file("ca.crt"), certificatePEM(der), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// issue writes NAME.crt and NAME.key, and returns the data that cert-manager would put into their Secret.
func (e *edgeTest) issue(t *testing.T, name string, serial int64, withRSA bool, hosts ...string) map[string][]byte {
	t.Helper()
	var key crypto.Signer
	var block pem.Block
	if withRSA {
		private, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		key, block = private, pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)}
	} else {
		private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		key, block.Type = private, "PRIVATE KEY"
		if block.Bytes, err = x509.MarshalPKCS8PrivateKey(private); err != nil {
			t.Fatal(err)
		}
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: hosts[0]}, DNSNames: hosts, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 1, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, e.ca, key.Public(), e.caKey)
	data := map[string][]byte{"tls.crt": certificatePEM(der), "tls.key": pem.EncodeToMemory(&block), "ca.crt": certificatePEM(e.ca.Raw)}
	if err := errors.Join(err, os.WriteFile(e.file(name+".crt"), data["tls.crt"], 0o600), os.WriteFile(e.file(name+".key"), data["tls.key"], 0o600)); err != nil {
		t.Fatal(err)
	}
	return data
}
