package growth

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/envoy/locate"
)

const (
	address, reviewsAddress, catalogAddress = "192.0.2.1", "192.0.2.3", "192.0.2.4"

	token = "0123456789012345678901234567890123456789"
	// maxRowMs is the CPU time after which a row is stopped.
	maxRowMs = 20_000
)

// isolate sets up the namespaces in which make has started this process, and serves the backends and DNS.
func isolate(b *testing.B) {
	links, _ := net.Interfaces()
	if os.Getpid() != 1 || len(links) != 1 {
		b.Fatal("the benchmark needs its own namespaces: run make bench-growth")
	}
	if os.Getenv(locate.EnvoyEnv) == "" {
		envoy, err := filepath.Abs(filepath.Join(root, ".tools/envoy"))
		check(b, err)
		b.Setenv(locate.EnvoyEnv, envoy)
	}
	out, err := exec.Command("sh", "-ec", `
		ip link set lo up; ip link add d0 type veth peer name d1; ip link set d0 up; ip link set d1 up
		for a in $0 $1 $2; do ip addr add $a/24 dev d0; done; ip route add default dev d0
		cd $3; echo nameserver $0 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf; mount -t tmpfs run /run; cd /run
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=example.com \
			-addext 'subjectAltName=DNS:*.example.com'`, address, reviewsAddress, catalogAddress, b.TempDir()).CombinedOutput()
	if err != nil {
		b.Fatalf("set up the namespaces: %v\n%s", err, out)
	}
	resolver := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		if q := query.Question[0]; q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass, Ttl: 30}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(address)}}
		}
		_ = w.WriteMsg(reply) // the client asks again
	})
	// Both servers end with the process.
	go func() {
		b.Error(http.ListenAndServe(":8000", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	}()
	go func() { b.Error(dns.ListenAndServe(address+":53", "udp", resolver)) }()
}

// mesh is a control plane with a sidecar, an ingress gateway and a dashboard. Its files are in memory.
type mesh struct {
	b         *testing.B
	dir       string
	running   []*exec.Cmd
	dashboard *exec.Cmd
	// setup has the figures of the rows that newMesh measures.
	setup map[string]figure
	// cliStart is the CPU time of a command that does nothing.
	cliStart float64
}

func newMesh(b *testing.B, s shape, n int) *mesh {
	m := &mesh{b: b, dir: fmt.Sprint("/run/", s.name, n), setup: map[string]figure{}}
	m.writeFiles(s, n)
	m.cliStart = min(m.run(row{name: "--help"}).value, m.run(row{name: "--help"}).value, m.run(row{name: "--help"}).value)
	startPlane := func() *exec.Cmd { return m.start("isthmus-controlplane --dir data --run " + m.dir + "/run") }
	plane := startPlane()
	m.await("cluster init", func() bool {
		return m.command("isthmus cluster init east --federation mesh.example.com --gateway 192.0.2.2:15443").Run() == nil
	})
	m.run(row{name: "secret create tls site -n isthmus-system --cert tls.crt --key tls.key"})
	m.setup["storing all objects"] = m.run(row{name: "apply -f all.yaml"})
	m.end(plane)
	m.measureStart("control plane", func() { startPlane() }, func() bool { _, err := os.Stat(m.dir + "/run/admin.sock"); return err == nil })
	m.measureStart("sidecar", func() {
		m.start("isthmus workload run --name web-1 --service-account web --service web --port http:8080 -- sh app.sh")
	}, func() bool { _, err := os.Stat(m.dir + "/app/called"); return err == nil })
	viaGateway := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address+":443") },
	}}
	m.measureStart("gateway", func() {
		m.start("isthmus-proxy ingress --register --run " + m.dir + "/run --dir ingress --name ingress --concurrency 2 --address " + address)
	}, func() bool { return get(viaGateway, "https://www.example.com/") == nil })
	m.startDashboard()
	return m
}

// writeFiles writes the files that rows name. tenth.yaml has every tenth unit of the shape, if it has so many.
func (m *mesh) writeFiles(s shape, n int) {
	files := map[string]*strings.Builder{"all.yaml": {}, "tenth.yaml": {}, "deployments.yaml": {}}
	files["all.yaml"].WriteString(application)
	files["deployments.yaml"].WriteString(deployment("shop", "web"))
	for i := range n {
		for _, document := range strings.Split(s.add(i, n), "---\n")[1:] {
			to := []string{"all.yaml"}
			if strings.Contains(document, "kind: Deployment") {
				to = []string{"deployments.yaml"}
			} else if i%10 == 0 {
				to = append(to, "tenth.yaml")
			}
			for _, name := range to {
				files[name].WriteString("---\n" + document)
			}
		}
	}
	check(m.b, os.MkdirAll(m.dir+"/app", 0o755))
	check(m.b, os.Chmod(m.dir+"/app", 0o777))
	write := func(name, text string, mode os.FileMode) {
		check(m.b, os.WriteFile(filepath.Join(m.dir, name), []byte(text), mode))
	}
	for name, text := range files {
		write(name, text.String(), 0o600)
	}
	for name, text := range changes {
		write(name, text, 0o600)
	}
	write("passphrase", token, 0o600)
	write("app.sh", "until curl -sf reviews:8000 && curl -sf catalog:8000; do sleep 1; done; touch app/called; exec sleep infinity", 0o644)
	for _, name := range []string{"tls.crt", "tls.key"} {
		check(m.b, os.Link("/run/"+name, filepath.Join(m.dir, name)))
	}
}

// command prepares one of the binaries, with an environment that leads to no other mesh.
func (m *mesh) command(line string) *exec.Cmd {
	words := strings.Fields(line)
	args := words[1:]
	if words[0] == "isthmus" {
		args = append([]string{"--admin", m.dir + "/run/admin.sock", "--timeout", "3m"}, args...)
		if !slices.Contains(args, "-A") && !slices.Contains(args, "-n") {
			args = append([]string{"-n", "shop"}, args...)
		}
	}
	cmd := exec.Command(filepath.Join(*binDir, words[0]), args...)
	cmd.Dir = m.dir
	cmd.Env = []string{"HOME=" + m.dir, "PATH=" + *binDir + ":" + os.Getenv("PATH"), locate.EnvoyEnv + "=" + os.Getenv(locate.EnvoyEnv)}
	return cmd
}

func (m *mesh) start(line string) *exec.Cmd {
	log, err := os.OpenFile(m.dir+"/log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	check(m.b, err)
	defer log.Close()
	cmd := m.command(line)
	cmd.Stdout, cmd.Stderr = log, log
	check(m.b, cmd.Start())
	m.running = append(m.running, cmd)
	return cmd
}

// end stops a process in order.
func (m *mesh) end(cmd *exec.Cmd) {
	check(m.b, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait() // its exit code does not matter
	m.running = slices.DeleteFunc(m.running, func(c *exec.Cmd) bool { return c == cmd })
}

// stop kills the mesh's processes with their descendants, which would otherwise drain, and removes its files.
func (m *mesh) stop() {
	for _, pid := range processes() {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
	}
	for err := error(nil); err == nil || errors.Is(err, syscall.EINTR); {
		_, err = syscall.Wait4(-1, nil, 0, nil) // as process 1, this one inherits them all
	}
	check(m.b, os.RemoveAll(m.dir))
}

func (m *mesh) startDashboard() {
	if m.dashboard != nil {
		m.end(m.dashboard)
	}
	m.dashboard = m.start("isthmus dashboard --port 18080 --api-token-file passphrase")
	m.await("the dashboard", func() bool { return get(http.DefaultClient, "http://127.0.0.1:18080/healthz") == nil })
	m.settle()
}

// measureStart records the CPU time until something new is ready and idle, and the memory of its processes.
func (m *mesh) measureStart(name string, start func(), ready func() bool) {
	before, old := cpu(), processes()
	start()
	m.await(name, ready)
	m.settle()
	m.setup[name+" start"] = figure{value: cpu() - before}
	var memory figure
	for _, pid := range processes() {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		_, rest, _ := strings.Cut(string(text), "RssAnon:")
		var kB float64
		if _, err := fmt.Sscan(rest, &kB); err == nil && !slices.Contains(old, pid) {
			memory.value += kB / 1024
		}
	}
	m.setup[name+" MiB"] = memory
}

// run measures a page, or commands with all the work that they cause.
func (m *mesh) run(r row) (f figure) {
	before := cpu()
	if page, ok := strings.CutPrefix(r.name, "GET "); ok {
		err := get(http.DefaultClient, "http://127.0.0.1:18080/api/isthmus/v1/"+page)
		f.stopped = err != nil && strings.Contains(err.Error(), "deadline")
		if f.stopped {
			m.settle()
		} else if err != nil {
			m.b.Errorf("%s: %v", r.name, err)
		}
		f.value = cpu() - before
		return f
	}
	for line := range strings.SplitSeq(r.name, "; ") {
		mayFail := strings.HasPrefix(line, "-") && !strings.HasPrefix(line, "--")
		if mayFail {
			line = line[1:]
		}
		cmd, done := m.command("isthmus "+line), make(chan error)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		check(m.b, cmd.Start())
		go func() { done <- cmd.Wait() }()
		for running := true; running; {
			select {
			case err := <-done:
				const differences = 2
				running = false
				if err != nil && !mayFail && !f.stopped && cmd.ProcessState.ExitCode() != differences {
					m.b.Errorf("isthmus %s: %v\n%.1000s", line, err, &stderr)
				}
			case <-time.After(time.Second):
				f.stopped = cpu()-before > maxRowMs
				if f.stopped {
					_ = cmd.Process.Kill() // it may have ended
				}
			}
		}
		if f.stopped || strings.Contains(r.name, "; ") || strings.HasPrefix(line, "apply") {
			m.settle()
		}
		f.fixed += m.cliStart
	}
	f.value = cpu() - before
	return f
}

// settle waits until no thread is working or waiting for a CPU, for longer than the control plane delays a change.
func (m *mesh) settle() {
	const period, periods = 10 * time.Millisecond, 5
	quiet, last := 0, cpu()
	m.await("idle processes", func() bool {
		time.Sleep(period)
		now := cpu()
		quiet++
		if now-last > 2 || runnable() {
			quiet = 0
		}
		last = now
		return quiet >= periods
	})
}

func (m *mesh) await(what string, done func() bool) {
	for deadline := time.Now().Add(3 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			log, _ := os.ReadFile(m.dir + "/log")
			m.b.Fatalf("timeout waiting for %s; the log ends with:\n%s", what, log[max(0, len(log)-3000):])
		}
	}
}

func get(client *http.Client, url string) error {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.500s", response.Status, body)
	}
	return err
}

// processes lists the other processes of this PID namespace, all of which the benchmark has started.
func processes() (out []int) {
	entries, _ := os.ReadDir("/proc") // make has mounted it
	for _, e := range entries {
		var pid int
		if _, err := fmt.Sscan(e.Name(), &pid); err == nil && pid != 1 {
			out = append(out, pid)
		}
	}
	return out
}

// cpu returns the CPU milliseconds of the processes, and of this one's children that have ended.
func cpu() float64 {
	var ended syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &ended) // the arguments are valid
	ns := ended.Utime.Nano() + ended.Stime.Nano()
	for _, pid := range processes() {
		var used unix.Timespec
		if unix.ClockGettime(int32(^pid<<3|2), &used) == nil { // the clock of clock_getcpuclockid(3)
			ns += used.Nano()
		}
	}
	return float64(ns) / 1e6
}

// runnable reports whether a thread of the processes wants a CPU.
func runnable() bool {
	for _, pid := range processes() {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, name := range threads {
			if text, _ := os.ReadFile(name); bytes.Contains(text, []byte(") R ")) {
				return true
			}
		}
	}
	return false
}
