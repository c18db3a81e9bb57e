package spiretest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// Either is a SPIRE server or a Server. What it has outlasts Stop.
type Either interface {
	Start(testing.TB)
	Stop()
}

// New is a server of trust domain td below the authority in the folder files, which listens at socket: the program that
// ISTHMUS_SPIRE_SERVER names, as make test-spire has it, or else a Server.
func New(t testing.TB, td mesh.TrustDomain, files, socket string) Either {
	program := os.Getenv("ISTHMUS_SPIRE_SERVER")
	if program == "" {
		return &Server{TrustDomain: string(td), Files: files, Socket: socket}
	}
	return &process{program: program, dir: t.TempDir(), td: td, files: files, socket: socket}
}

// process is a real SPIRE server.
type process struct {
	program, dir  string
	td            mesh.TrustDomain
	files, socket string
	stop          func()
}

// Stop kills it.
func (s *process) Stop() { s.stop() }

// Start returns when it listens. Its log is shown where the test fails.
func (s *process) Start(t testing.TB) {
	t.Helper()
	in := func(dir, name string) string { return filepath.Join(dir, name) }
	config := fmt.Sprintf(`
server { bind_address = "127.0.0.1" bind_port = %d socket_path = %q trust_domain = %q data_dir = %q log_level = "DEBUG" }
plugins {
  DataStore "sql" { plugin_data { database_type = "sqlite3" connection_string = %q } }
  KeyManager "disk" { plugin_data { keys_path = %q } }
  NodeAttestor "join_token" { plugin_data {} }
  UpstreamAuthority "disk" { plugin_data { cert_file_path = %q, key_file_path = %q, bundle_file_path = %q } }
}`, freePort(t), s.socket, s.td, s.dir, in(s.dir, "data.sqlite3"), in(s.dir, "keys.json"), in(s.files, "upstream.pem"), in(s.files, "upstream.key"), in(s.files, "roots.pem"))
	if err := os.WriteFile(in(s.dir, "server.conf"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	log, err := os.OpenFile(in(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(s.program, "run", "-config", in(s.dir, "server.conf"))
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	s.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		<-ended
		_ = log.Close()
	})
	stop := s.stop
	t.Cleanup(func() {
		if stop(); t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("SPIRE's log:\n%s", text)
		}
	})
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.After(60 * time.Second); ; {
		if c, err := net.Dial("unix", s.socket); err == nil {
			_ = c.Close()
			return
		}
		select {
		case <-poll.C:
		case <-ended:
			t.Fatal("the SPIRE server ended at its start")
		case <-deadline:
			t.Fatal("the SPIRE server does not listen after 60 s")
		}
	}
}

// freePort is one for the server's agents. There are none.
func freePort(t testing.TB) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}
