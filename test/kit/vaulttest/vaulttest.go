// Package vaulttest runs a real Vault server for a test.
//
// Vault has a network namespace of its own, without a route, and listens only on a Unix socket. A bundled database driver
// would otherwise probe cloud metadata addresses. Never run the vault program in another way; use the API methods here.
package vaulttest

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/vault/api"
	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"

	"isthmus.dev/isthmus/internal/netns"
)

// Fault is a way in which Vault fails its clients. The methods of Server are not affected.
type Fault int32

// The faults.
const (
	None Fault = iota
	Hang       // requests get no response
	Down       // connections are closed
)

// Server is an initialized, unsealed Vault that stores its data in memory.
type Server struct {
	// Address is an https URL on the test's loopback interface, and CA is the file that verifies it.
	Address, CA string
	// Socket is a unix URL, which also works from other network namespaces.
	Socket string
	// Dir holds the socket and the token files.
	Dir string

	t         testing.TB
	root      *api.Client
	unsealKey string
	pid       int
	fault     atomic.Int32
	hanging   atomic.Int32
}

// Start runs Vault until the test ends. It fetches the program if necessary.
func Start(t testing.TB) *Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "vault") // short, for sockets
	s := &Server{t: t, Dir: dir}
	s.must(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "server.sock")
	s.run(socket)
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	s.root, err = api.NewClient(&api.Config{Address: "http://localhost", HttpClient: &http.Client{Transport: transport}})
	s.must(err)
	s.await("start", func() error { _, err := s.root.Sys().SealStatus(); return err })
	keys, err := s.root.Sys().Init(&api.InitRequest{SecretShares: 1, SecretThreshold: 1})
	s.must(err)
	s.root.SetToken(keys.RootToken)
	s.unsealKey = keys.Keys[0]
	s.Unseal()
	s.serve(transport)
	return s
}

// Tool runs a script of the repository's directory hack that fetches a tool, and returns the path that it prints.
func Tool(t testing.TB, script string) string {
	t.Helper()
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatalf("find the repository: %v", err)
	}
	fetch := exec.Command(filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), "hack", script))
	fetch.Stderr = os.Stderr
	path, err := fetch.Output()
	if err != nil {
		t.Fatalf("hack/%s: %v", script, err)
	}
	return strings.TrimSpace(string(path))
}

func (s *Server) run(socket string) {
	config, logPath := filepath.Join(s.Dir, "config.hcl"), filepath.Join(s.Dir, "log")
	text := fmt.Sprintf("disable_mlock = true\nstorage \"inmem\" {}\nlistener \"unix\" {\n  address = %q\n}\n", socket)
	s.must(os.WriteFile(config, []byte(text), 0o600))
	output, err := os.Create(logPath)
	s.must(err)
	cmd := exec.Command(Tool(s.t, "vault.sh"), "server", "-config", config)
	cmd.Env = []string{"SNOWFLAKE_DISABLE_PLATFORM_DETECTION=true", "HOME=" + s.Dir, "DBUS_SESSION_BUS_ADDRESS=disabled:"}
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	// Pdeathsig fires when the starting thread ends, so that thread waits for Vault.
	started, ended := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(ended)
		_ = netns.OnThread(func() error {
			err := cmd.Start()
			started <- err
			if err != nil {
				return err
			}
			return cmd.Wait()
		})
	}()
	s.must(<-started)
	s.must(output.Close())
	s.pid = cmd.Process.Pid
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		if text, _ := os.ReadFile(logPath); s.t.Failed() {
			s.t.Logf("end of Vault's log:\n%s", text[max(0, len(text)-800):])
		}
	})
}

// serve forwards Address and Socket to Vault.
func (s *Server) serve(transport http.RoundTripper) {
	quiet := log.New(io.Discard, "", 0)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "localhost"})
	proxy.Transport, proxy.ErrorLog = transport, quiet
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch Fault(s.fault.Load()) {
		case Hang:
			if strings.Contains(r.URL.Path, "/sign/") {
				s.hanging.Add(1)
				defer s.hanging.Add(-1)
			}
			_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body
			<-r.Context().Done()
		case Down:
			panic(http.ErrAbortHandler)
		default:
			proxy.ServeHTTP(w, r)
		}
	})
	secure := httptest.NewUnstartedServer(handler)
	secure.Config.ErrorLog = quiet
	secure.StartTLS()
	s.t.Cleanup(func() { secure.CloseClientConnections(); secure.Close() })
	s.Address, s.CA = secure.URL, filepath.Join(s.Dir, "ca.pem")
	s.must(os.WriteFile(s.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600))
	path := filepath.Join(s.Dir, "vault.sock")
	listener, err := net.Listen("unix", path)
	s.must(err)
	local := &http.Server{Handler: handler, ErrorLog: quiet, ReadHeaderTimeout: time.Minute}
	go func() { _ = local.Serve(listener) }()
	s.t.Cleanup(func() { _ = local.Close() })
	s.Socket = "unix://" + path
}

// SetFault applies to the requests that arrive from now on.
func (s *Server) SetFault(f Fault) { s.fault.Store(int32(f)) }

// Hanging reports whether a request for a signature is waiting because of Hang.
func (s *Server) Hanging() bool { return s.hanging.Load() > 0 }

// Seal seals Vault.
func (s *Server) Seal() {
	s.t.Helper()
	s.must(s.root.Sys().Seal())
}

// Unseal returns when Vault serves requests.
func (s *Server) Unseal() {
	s.t.Helper()
	_, err := s.root.Sys().Unseal(s.unsealKey)
	s.must(err)
	s.await("become active", func() error { _, err := s.root.Sys().ListMounts(); return err })
}

// Read is `vault read` with the root token.
func (s *Server) Read(path string) map[string]any {
	s.t.Helper()
	return s.data(s.root.Logical().Read(path))
}

// List is `vault list` with the root token.
func (s *Server) List(path string) (keys []string) {
	s.t.Helper()
	listed, _ := s.data(s.root.Logical().List(path))["keys"].([]any)
	for _, key := range listed {
		keys = append(keys, key.(string))
	}
	return keys
}

// Write is `vault write` with the root token.
func (s *Server) Write(path string, body map[string]any) map[string]any {
	s.t.Helper()
	return s.data(s.root.Logical().Write(path, body))
}

func (s *Server) data(secret *api.Secret, err error) map[string]any {
	s.t.Helper()
	s.must(err)
	if secret == nil {
		return nil
	}
	return secret.Data
}

// Transit mounts a Transit engine with one key. It returns the value for --vault-transit-key, and adds a policy with the
// mount's name that allows only what the manual lists.
func (s *Server) Transit(mount, name string) string {
	s.t.Helper()
	s.Write("sys/mounts/"+mount, map[string]any{"type": "transit"})
	s.Write(mount+"/keys/"+name, map[string]any{"type": "ecdsa-p256"})
	s.policy(mount, map[string]string{
		mount + "/keys/" + name: "read", mount + "/keys/" + name + "/rotate": "update", mount + "/sign/" + name: "update",
	})
	return mount + "/" + name
}

// PKI mounts a PKI engine with a new root CA, whose key type is "rsa" or "ec". It returns that certificate as PEM, and adds
// a policy with the mount's name. The value for --vault-pki is the mount.
func (s *Server) PKI(mount, keyType string) []byte {
	s.t.Helper()
	s.Write("sys/mounts/"+mount, map[string]any{"type": "pki", "config": map[string]any{"max_lease_ttl": "87600h"}})
	root := s.Write(mount+"/root/generate/internal", map[string]any{"common_name": "Example " + mount, "key_type": keyType, "ttl": "87600h"})
	s.policy(mount, map[string]string{mount + "/root/sign-intermediate": "update", mount + "/issuer/+/sign-intermediate": "update"})
	return []byte(root["certificate"].(string) + "\n")
}

func (s *Server) policy(name string, capabilities map[string]string) {
	s.t.Helper()
	var rules []byte
	for path, capability := range capabilities {
		rules = fmt.Appendf(rules, "path %q { capabilities = [%q] }\n", path, capability)
	}
	s.Write("sys/policies/acl/"+name, map[string]any{"policy": string(rules)})
}

// TokenFile creates a periodic token with the given policies, and returns the value for --vault-token-file.
func (s *Server) TokenFile(period time.Duration, policies ...string) string {
	s.t.Helper()
	created, err := s.root.Auth().Token().CreateOrphan(&api.TokenCreateRequest{Policies: policies, Period: period.String()})
	s.must(err)
	path := filepath.Join(s.Dir, "token-"+created.Auth.Accessor)
	s.must(os.WriteFile(path, []byte(created.Auth.ClientToken+"\n"), 0o600))
	return path
}

// Listen returns a listener on the loopback interface of Vault's network namespace, for a server that Vault calls. It needs root.
func (s *Server) Listen() (listener net.Listener) {
	s.t.Helper()
	s.must(netns.OnThread(func() error {
		namespace, err := vnetns.GetFromPid(s.pid)
		if err != nil {
			return err
		}
		defer func() { _ = namespace.Close() }()
		if err := vnetns.Set(namespace); err != nil {
			return fmt.Errorf("enter Vault's network namespace, which needs root: %w", err)
		}
		loopback, err := netlink.LinkByName("lo")
		if err == nil {
			err = netlink.LinkSetUp(loopback)
		}
		if err == nil {
			listener, err = net.Listen("tcp", "127.0.0.1:0")
		}
		return err
	}))
	return listener
}

func (s *Server) await(what string, try func() error) {
	s.t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			s.t.Fatalf("Vault did not %s: %v", what, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("Vault: %v", err)
	}
}
