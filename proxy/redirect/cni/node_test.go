package cni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/incluster"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/redirect"
)

const (
	isolatedEnv = "ISTHMUS_TEST_IN_NAMESPACE"
	sidecarUser = 1337
	patience    = 30 * time.Second
)

// TestMain runs the tests as the sidecar's user, in a network namespace that stands for the node's. The test binary is
// also the plugin that the agent installs.
func TestMain(m *testing.M) {
	var err error
	switch {
	case IsPlugin(os.Args[0]):
		RunPlugin()
	case os.Getenv(isolatedEnv) == "":
		err = runIsolated()
	default:
		if err = linkUp(""); err == nil {
			os.Exit(m.Run())
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "run the tests in their own namespaces (this needs user namespaces or root):", err)
		os.Exit(1)
	}
}

func runIsolated() error {
	runtime.LockOSThread() // Pdeathsig is per thread
	run := func(attributes syscall.SysProcAttr) error {
		attributes.Pdeathsig, attributes.AmbientCaps = syscall.SIGKILL, []uintptr{unix.CAP_NET_ADMIN, unix.CAP_SYS_ADMIN}
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = append(os.Environ(), isolatedEnv+"=1"), os.Stdout, os.Stderr, &attributes
		return cmd.Run()
	}
	err := run(syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: sidecarUser, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: sidecarUser, HostID: os.Getgid(), Size: 1}},
	})
	if _, ran := errors.AsType[*exec.ExitError](err); err != nil && !ran && os.Geteuid() == 0 {
		err = run(syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Credential: &syscall.Credential{Uid: sidecarUser, Gid: sidecarUser}})
	}
	return err
}

// linkUp brings up the loopback interface, with a further address if one is given.
func linkUp(address string) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if parsed, err := netlink.ParseAddr(address + "/32"); err == nil {
		if err := netlink.AddrAdd(lo, parsed); err != nil {
			return err
		}
	}
	return netlink.LinkSetUp(lo)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		if err := try(); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

const (
	primaryResult = `{"cniVersion":"%s","ips":[{"version":"4","address":"10.244.0.2/24"}]}`
	primaryConfig = `{"name": "pods", "cniVersion": "%s", "plugins": [{"type": "primary"}]}`
	daemonSetPath = "/apis/apps/v1/namespaces/kube-system/daemonsets/" + mesh.CNIDaemonSet
)

// node is an agent with its directories and an API server.
type node struct {
	*agent
	t       *testing.T
	config  string       // path of the primary CNI's file
	objects sync.Map     // by URL path
	status  atomic.Int32 // if not 0, the API server's response to everything
	pods    int
}

func newNode(t *testing.T, cniVersion string) *node {
	dir, err := os.MkdirTemp("", "cni") // short enough for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	n := &node{t: t, config: filepath.Join(dir, "conf", "10-pods.conflist")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		object, found := n.objects.Load(r.URL.Path)
		switch {
		case r.Header.Get("Authorization") != "Bearer token":
			w.WriteHeader(http.StatusUnauthorized)
		case n.status.Load() != 0:
			w.WriteHeader(int(n.status.Load()))
		case !found:
			w.WriteHeader(http.StatusNotFound)
		default:
			json.NewEncoder(w).Encode(object)
		}
	}))
	t.Cleanup(server.Close)
	n.agent = &agent{
		node: "n1", namespace: "kube-system", netnsDir: filepath.Join(dir, "netns"), statusFile: filepath.Join(dir, "status"), interval: 10 * time.Millisecond,
		installer: &Installer{ConfDir: filepath.Join(dir, "conf"), BinDir: filepath.Join(dir, "bin"), Binary: "/proc/self/exe"},
		api:       &apiClient{incluster.Client{Server: server.URL, HTTP: server.Client(), Token: func() (string, error) { return "token", nil }}},
		log:       slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	n.host, err = netns.Get()
	must(t, err)
	t.Cleanup(func() { n.host.Close() })
	primary := "#!/bin/sh\ncat >/dev/null\necho '" + fmt.Sprintf(primaryResult, cniVersion) + "'\n"
	must(t, errors.Join(os.Mkdir(n.netnsDir, 0o755), os.Mkdir(n.installer.ConfDir, 0o755), os.Mkdir(n.installer.BinDir, 0o755),
		os.WriteFile(filepath.Join(dir, "bin", "primary"), []byte(primary), 0o755),
		os.WriteFile(n.config, fmt.Appendf(nil, primaryConfig, cniVersion), 0o644)))
	n.setDaemonSet("", "--conf-dir="+n.installer.ConfDir, "--bin-dir="+n.installer.BinDir)
	return n
}

func (n *node) setDaemonSet(deleted string, args ...string) {
	set := daemonSet{Metadata: metadata{DeletionTimestamp: deleted}}
	set.Spec.Template.Spec.Containers = []container{{Args: args}}
	n.objects.Store(daemonSetPath, set)
}

// start runs the agent until stop is called, and waits until it is ready.
func (n *node) start() (stop func()) {
	n.t.Helper()
	os.Remove(n.statusFile)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			n.t.Error(err)
		}
	})
	n.t.Cleanup(stop)
	eventually(n.t, func() error { return ready(n.statusFile) })
	return stop
}

// sandbox is a pod's network namespace.
type sandbox struct {
	request
	namespace netns.NsHandle
	path      string
}

// waiting returns the arguments of an init container that waits for the plugin.
func waiting(flags ...string) []string {
	return append([]string{mesh.AwaitRedirectCommand, "--timeout=1m", "--", "--user=1337"}, flags...)
}

// pod creates a pod whose init container has args, and its network namespace.
func (n *node) pod(args []string) sandbox {
	n.pods++
	name := fmt.Sprintf("pod-%d", n.pods)
	s := sandbox{request: request{Namespace: "shop", Name: name, UID: "uid-" + name, Nameservers: []string{"10.96.0.10"}}, path: filepath.Join(n.netnsDir, name)}
	p := pod{Metadata: metadata{UID: s.UID}, Spec: podSpec{NodeName: n.node, InitContainers: []container{{Name: mesh.InitContainer, Args: args}}}}
	p.Status.PodIP = fmt.Sprintf("10.244.0.%d", n.pods)
	n.objects.Store("/api/v1/namespaces/shop/pods/"+name, p)
	created := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		var err error
		if s.namespace, err = netns.New(); err == nil {
			err = linkUp(p.Status.PodIP)
		}
		created <- err
	}()
	must(n.t, <-created)
	n.t.Cleanup(func() { s.namespace.Close() })
	must(n.t, os.Symlink(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), s.namespace), s.path))
	return s
}

// runtime returns what a container runtime needs to call the node's plugins for a pod.
func (n *node) runtime(s sandbox) (*libcni.CNIConfig, *libcni.NetworkConfigList, *libcni.RuntimeConf) {
	list, err := libcni.NetworkConfFromFile(n.config)
	must(n.t, err)
	return libcni.NewCNIConfigWithCacheDir([]string{n.installer.BinDir}, filepath.Dir(n.statusFile), nil), list, &libcni.RuntimeConf{
		ContainerID: s.Name, NetNS: s.path, IfName: "eth0",
		Args:           [][2]string{{"K8S_POD_NAMESPACE", s.Namespace}, {"K8S_POD_NAME", s.Name}, {"K8S_POD_UID", s.UID}, {"OTHER", "a=b"}},
		CapabilityArgs: map[string]any{"dns": map[string]any{"Servers": s.Nameservers}},
	}
}

func (n *node) add(s sandbox) error {
	cni, list, conf := n.runtime(s)
	_, err := cni.AddNetworkList(n.t.Context(), list, conf)
	return err
}

func (n *node) hasRules(s sandbox) (present bool) {
	must(n.t, n.enter(s.namespace, func() (err error) {
		present, err = redirect.Installed()
		return err
	}))
	return present
}

// initContainer runs the pod's init container, which is stopped after timeout.
func (n *node) initContainer(s sandbox, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	defer cancel()
	return n.enter(s.namespace, func() error { return await(ctx, s.request, n.log) })
}
