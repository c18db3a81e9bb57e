package kubecost

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"
)

const chartValues = "--set image.registry=registry.example.com/isthmus"

// cluster is an API server with the objects of the chart.
type cluster struct {
	name     string
	number   int
	etcd     *clientv3.Client
	client   *http.Client
	ca       string
	template *corev1.Pod
	services int // that fill has created
}

type object interface {
	metav1.Object
	runtime.Object
}

func startEtcd(b *testing.B) *clientv3.Client {
	p := spawn(b, "etcd", "exec "+*kubeDir+"/etcd --data-dir=/run/etcd --unsafe-no-fsync --log-level=error")
	p.awaitReady(b, direct, "http://127.0.0.1:2379/health")
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"127.0.0.1:2379"}})
	check(b, err)
	return client
}

func (c *cluster) key() string        { return fmt.Sprint(c.name, c.number) }
func (c *cluster) port() int          { return 6440 + c.number }
func (c *cluster) url() string        { return fmt.Sprintf("https://%s:%d", bridge, c.port()) }
func (c *cluster) ip(host int) string { return fmt.Sprintf("10.0.%d.%d", c.number, host) }

func trusting(pem string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(pem))
	return &tls.Config{RootCAs: roots}
}

func newCluster(b *testing.B, etcd *clientv3.Client, name string, number int) *cluster {
	c := &cluster{name: name, number: number, etcd: etcd}
	c.ca = sh(b, `mkdir /run/%[1]s; cd /run/%[1]s; echo bench,bench,1,system:masters >tokens
		openssl ecparam -name prime256v1 -genkey -noout -out key
		openssl req -x509 -new -key key -subj /CN=bench -days 2 -addext subjectAltName=IP:%[2]s -out crt; cat crt`, c.key(), bridge)
	c.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: trusting(c.ca), ForceAttemptHTTP2: true}}
	spawn(b, c.key(), fmt.Sprintf(`cd /run/%[1]s; exec %[2]s/kube-apiserver --etcd-servers=http://127.0.0.1:2379 --etcd-prefix=/%[1]s \
		--bind-address=%[3]s --advertise-address=%[3]s --secure-port=%[4]d --service-cluster-ip-range=172.20.0.0/16 \
		--service-account-issuer=https://kubernetes.default.svc.cluster.local --service-account-key-file=key \
		--service-account-signing-key-file=key --tls-cert-file=crt --tls-private-key-file=key --token-auth-file=tokens \
		--authorization-mode=AlwaysAllow`, c.key(), *kubeDir, bridge, c.port()), "GOGC=400")
	await(b, "start the API server", func() error { return c.request("GET", "/readyz", nil, nil) })
	for document := range strings.SplitSeq(sh(b, "%s/bin/isthmus install -o yaml %s", root, chartValues), "\n---\n") {
		c.install(b, document)
	}
	const gateway = "/api/v1/namespaces/isthmus-system/services/isthmus-gateway/status"
	check(b, c.request("PATCH", gateway, parse("status: {loadBalancer: {ingress: [{ip: %s}]}}", gatewayPod(c).ip), nil))
	for i := range nodes {
		c.store(b, parse(`{apiVersion: v1, kind: Node, metadata: {name: node%d,
			labels: {topology.kubernetes.io/region: r, topology.kubernetes.io/zone: z%d}}}`, i, i%3))
	}
	c.template = c.samplePod(b)
	return c
}

// install creates an object of the chart, if a control plane reads it.
func (c *cluster) install(b *testing.B, document string) {
	u := &unstructured.Unstructured{}
	check(b, yaml.Unmarshal([]byte(document), &u.Object))
	switch u.GetKind() {
	case "Namespace", "ServiceAccount", "Service", "Deployment":
	case "CustomResourceDefinition":
		if strings.HasSuffix(u.GetName(), "istio.io") { // compiling these schemas takes the API server long
			for _, version := range u.Object["spec"].(map[string]any)["versions"].([]any) {
				version.(map[string]any)["schema"] = parse("openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}").Object
			}
		}
	case "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration":
		for _, webhook := range u.Object["webhooks"].([]any) { // no kube-proxy leads to them
			webhook.(map[string]any)["objectSelector"] = parse("matchLabels: {matches: nothing}").Object
		}
	default:
		return
	}
	check(b, c.request("POST", collection(u), u, nil))
}

// parse reads YAML that is part of the benchmark.
func parse(format string, args ...any) *unstructured.Unstructured {
	u, text := &unstructured.Unstructured{}, strings.ReplaceAll(fmt.Sprintf(format, args...), "\t", " ")
	if err := yaml.Unmarshal([]byte(text), &u.Object); err != nil {
		panic(fmt.Sprint(err, ": ", text))
	}
	return u
}

func resourceOf(o object) string {
	resource, _ := meta.UnsafeGuessKindToResource(o.GetObjectKind().GroupVersionKind())
	return strings.NewReplacer("gatewaies", "gateways", "settingses", "settings").Replace(resource.Resource)
}

func collection(o object) string {
	at := "/api/v1"
	if version := o.GetObjectKind().GroupVersionKind().GroupVersion(); version.Group != "" {
		at = "/apis/" + version.String()
	}
	if o.GetNamespace() != "" {
		at += "/namespaces/" + o.GetNamespace()
	}
	return at + "/" + resourceOf(o)
}

func (c *cluster) request(method, path string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, c.url()+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Authorization": {"Bearer bench"}, "Content-Type": {"application/json"}}
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	if body, err = bodyOf(c.client.Do(request)); err != nil || out == nil {
		return err
	}
	return json.Unmarshal(body, out)
}

func uidOf(resource, namespace, name string) types.UID {
	return types.UID(resource + "-" + namespace + "-" + name)
}

var started = metav1.Now()

// store writes objects directly to etcd, which is many times cheaper than the API. The API server's watches deliver them as usual.
func (c *cluster) store(b *testing.B, objects ...object) {
	for batch := range slices.Chunk(objects, 100) {
		var puts []clientv3.Op
		for _, o := range batch {
			resource, group := resourceOf(o), o.GetObjectKind().GroupVersionKind().Group
			o.SetUID(uidOf(resource, o.GetNamespace(), o.GetName()))
			o.SetCreationTimestamp(started)
			o.SetGeneration(max(1, o.GetGeneration()))
			encoder := runtime.Encoder(unstructured.UnstructuredJSONScheme)
			switch {
			case resource == "pods":
				encoder = protobuf.NewSerializer(nil, nil)
			case resource == "services":
				resource = "services/specs"
			case resource == "nodes":
				resource = "minions"
			case resource == "ipaddresses": // the API server deletes an old one if it has not seen its Service yet
				o.SetCreationTimestamp(metav1.Now())
			case !strings.HasSuffix(group, ".k8s.io"):
				resource = path.Join(group, resource)
			}
			value, err := runtime.Encode(encoder, o)
			check(b, err)
			puts = append(puts, clientv3.OpPut(path.Join("/", c.key(), resource, o.GetNamespace(), o.GetName()), string(value)))
		}
		_, err := c.etcd.Txn(b.Context()).Then(puts...).Commit()
		check(b, err)
	}
}

// restoreAfter deletes the objects that are created during a benchmark, so that each contender finds the same cluster.
func (c *cluster) restoreAfter(b *testing.B) {
	ctx, prefix := context.WithoutCancel(b.Context()), "/"+c.key()+"/"
	before, err := c.etcd.Get(ctx, prefix)
	check(b, err)
	b.Cleanup(func() {
		later := clientv3.WithMinCreateRev(before.Header.Revision + 1)
		created, err := c.etcd.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly(), later)
		check(b, err)
		for _, entry := range created.Kvs {
			_, err := c.etcd.Delete(ctx, string(entry.Key))
			check(b, err)
		}
	})
}

// token returns a token that is bound to a pod. Without an audience, it is for the API server.
func (c *cluster) token(b *testing.B, p pod, audience string) string {
	var response struct{ Status struct{ Token string } }
	request := parse(`spec: {expirationSeconds: 86400, audiences: [%s],
		boundObjectRef: {apiVersion: v1, kind: Pod, name: %s}}`, audience, p.name)
	await(b, "request a token", func() error {
		return c.request("POST", "/api/v1/namespaces/"+p.namespace+"/serviceaccounts/"+p.app+"/token", request, &response)
	})
	return response.Status.Token
}

func (c *cluster) configMap(b *testing.B, namespace, name string) map[string]string {
	var found corev1.ConfigMap
	await(b, "read the root CA", func() error {
		return c.request("GET", "/api/v1/namespaces/"+namespace+"/configmaps/"+name, nil, &found)
	})
	return found.Data
}

// runWithAccount starts a pod that uses the API server.
func (c *cluster) runWithAccount(b *testing.B, p pod, command string, env ...string) *process {
	const dir = "secrets/kubernetes.io/serviceaccount/"
	files := map[string]string{dir + "token": c.token(b, p, ""), dir + "ca.crt": c.ca, dir + "namespace": p.namespace}
	env = append(env, "KUBERNETES_SERVICE_HOST="+bridge, fmt.Sprint("KUBERNETES_SERVICE_PORT=", c.port()))
	return p.run(b, files, "mount --bind secrets /run/secrets", command, env...)
}

// samplePod returns an injected, running pod of a Deployment, with the API server's defaults and managed fields.
func (c *cluster) samplePod(b *testing.B) *corev1.Pod {
	const pods = "/api/v1/namespaces/default/pods"
	c.store(b, account("default", "default"))
	text, err := os.ReadFile("testdata/pod.yaml")
	check(b, err)
	var plain, p corev1.Pod
	await(b, "create a pod", func() error { return c.request("POST", pods+"?dryRun=All", parse("%s", text), &plain) })
	check(b, c.request("POST", pods, parse("%s", sh(b, "%s/bin/isthmus inject testdata/pod.yaml %s", root, chartValues)), &p))
	running := func(containers []corev1.Container) (all []corev1.ContainerStatus) {
		for _, one := range containers {
			hash := strings.Repeat("a", 64)
			all = append(all, corev1.ContainerStatus{
				Name: one.Name, Image: one.Image, ImageID: one.Image + "@sha256:" + hash, ContainerID: "containerd://" + hash,
				Ready: true, Started: new(true), State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: started}},
			})
		}
		return all
	}
	p.Status.Phase, p.Status.StartTime, p.Status.HostIP, p.Status.PodIP = corev1.PodRunning, &started, "10.1.0.1", "10.1.0.2"
	p.Status.ContainerStatuses, p.Status.InitContainerStatuses = running(p.Spec.Containers), running(p.Spec.InitContainers)
	for _, name := range []corev1.PodConditionType{"Ready", "PodReadyToStartContainers", "Initialized", "ContainersReady", "PodScheduled"} {
		p.Status.Conditions = append(p.Status.Conditions, corev1.PodCondition{Type: name, Status: "True", LastTransitionTime: started})
	}
	check(b, c.request("PUT", pods+"/sample/status?fieldManager=kubelet", &p, &p))
	check(b, c.request("DELETE", pods+"/sample?gracePeriodSeconds=0", nil, nil))
	p.ResourceVersion, p.ManagedFields[0] = "", plain.ManagedFields[0] // no manager owns what a webhook adds
	return &p
}
