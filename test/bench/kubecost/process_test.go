package kubecost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const (
	root = "../../.."
	logs = root + "/.cache/kubecost"
	// bridge is the address of the benchmark itself, and of the API servers.
	bridge      = "10.0.0.1"
	envoyPath   = "/run/envoy"
	asProxyUser = "setpriv --reuid 1337 --regid 1337 --clear-groups "
	patience    = 3 * time.Minute
)

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// await calls f until it succeeds.
func await(b *testing.B, what string, f func() error) {
	b.Helper()
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if err := f(); err == nil {
			return
		} else if time.Since(begun) > patience {
			b.Fatalf("%s: %v; the logs are in .cache/kubecost", what, err)
		}
	}
}

// shell prepares a script. Without CLOUD_PLATFORM, Istio's programs query the clouds' metadata servers.
func shell(script string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=/run", "CLOUD_PLATFORM=none"}
	return cmd
}

func sh(b *testing.B, format string, args ...any) string {
	b.Helper()
	cmd, stderr := shell(fmt.Sprintf(format, args...)), &bytes.Buffer{}
	cmd.Stderr = stderr
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("%s: %v\n%s%s", cmd, err, out, stderr)
	}
	return string(out)
}

func write(b *testing.B, path, text string) {
	check(b, os.MkdirAll(filepath.Dir(path), 0o755))
	check(b, os.WriteFile(path, []byte(text), 0o644))
}

// isolate prepares the namespaces that the make target has created. Nothing in them can reach another host.
func isolate(b *testing.B) {
	if os.Getpid() != 1 || sh(b, "ip -o link show up") != "" {
		b.Fatal("this benchmark needs its own network, mount and PID namespaces; run make bench-cost")
	}
	sh(b, `echo nameserver %[1]s >%[3]s; mount --bind %[3]s /etc/resolv.conf; mount -t tmpfs none /run
		echo '127.0.0.1 localhost' >/run/hosts; echo '%[4]s %[5]s' >>/run/hosts; mount --bind /run/hosts /etc/hosts
		ip link set lo up; ip link add br0 address 02:00:00:00:00:01 up type bridge; ip address add %[1]s/16 dev br0
		ip route add local 10.80.0.0/16 dev lo; rm -rf %[2]s; mkdir -p %[2]s /run/secrets`,
		bridge, logs, b.TempDir()+"/resolv.conf", istiodPod.ip, istiodHost)
	sh(b, "touch %[2]s; mount --bind %[1]s/.tools/envoy %[2]s", root, envoyPath)
}

// expose mounts a directory where the proxies' user can reach it.
func expose(b *testing.B, dir, name string) string {
	sh(b, "mkdir -p /run/programs/%[2]s; mount --bind -o ro '%[1]s' /run/programs/%[2]s", dir, name)
	return "/run/programs/" + name
}

type process struct {
	*exec.Cmd
	exited chan struct{}
}

func spawn(b *testing.B, name, script string, env ...string) *process {
	path := filepath.Join(logs, strings.ReplaceAll(b.Name(), "/", "-")+"-"+name+".log")
	log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	check(b, err)
	defer log.Close()
	p := &process{shell(script), make(chan struct{})}
	p.Env, p.Stdout, p.Stderr, p.SysProcAttr = append(p.Env, env...), log, log, &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	check(b, p.Start())
	go func() { _ = p.Wait(); close(p.exited) }()
	b.Cleanup(func() { p.stop(syscall.SIGKILL) })
	return p
}

func (p *process) stop(signal syscall.Signal) {
	for _, pid := range p.family() {
		_ = syscall.Kill(pid, signal) // it may have exited
	}
	<-p.exited
}

// family returns the process and its children, or nothing after it has exited.
func (p *process) family() processes {
	select {
	case <-p.exited:
		return nil
	default:
	}
	all := processes{p.Process.Pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.Process.Pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		for child := range strings.FieldsSeq(string(text)) {
			all = append(all, int(number(child)))
		}
	}
	return all
}

func (p *process) awaitReady(b *testing.B, client *http.Client, url string) {
	b.Helper()
	await(b, url, func() error {
		if p.family() == nil {
			b.Fatalf("%s has exited; the logs are in .cache/kubecost", p)
		}
		_, err := get(client, url)
		return err
	})
}

var direct = clientOf(net.Dial)

func clientOf(dial func(network, address string) (net.Conn, error)) *http.Client {
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(_ context.Context, network, address string) (net.Conn, error) { return dial(network, address) },
	}}
}

func get(client *http.Client, url string) ([]byte, error) { return bodyOf(client.Get(url)) }

func bodyOf(response *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		err = fmt.Errorf("%s: %s: %.500s", response.Request.URL, response.Status, body)
	}
	return body, err
}

func (p pod) dir() string { return "/run/pods/" + p.ip }

// run starts a command in the pod's network namespace, in a new directory with files. prepare runs before it, as an init container does.
func (p pod) run(b *testing.B, files map[string]string, prepare, command string, env ...string) *process {
	if _, err := os.Stat("/run/netns/" + p.ip); err != nil {
		ip := net.ParseIP(p.ip).To4()
		sh(b, `ip netns add %[1]s; ip link add v%[1]s master br0 up type veth peer eth0 address %[3]s netns %[1]s
			for step in 'link set lo up' 'link set eth0 up' 'address add %[1]s/16 dev eth0' 'route add default via %[2]s'; do
			ip -n %[1]s $step; done`, p.ip, bridge, append(net.HardwareAddr{2, 0}, ip...))
		b.Cleanup(func() { sh(b, "ip link delete v%[1]s; ip netns delete %[1]s", p.ip) })
	}
	check(b, os.RemoveAll(p.dir()))
	for name, text := range files {
		write(b, filepath.Join(p.dir(), name), text)
	}
	write(b, p.dir()+"/start", prepare+"\nexec "+command)
	return spawn(b, p.name+"-"+p.ip, fmt.Sprintf("cd %s; exec nsenter --net=/run/netns/%s sh -e start", p.dir(), p.ip), env...)
}

// inside opens a socket in a pod's network namespace.
func inside[T any](p pod, open func() (T, error)) (socket T, err error) {
	own, err := netns.GetFromName(p.ip)
	if err != nil {
		return socket, err
	}
	defer own.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		if err = netns.Set(own); err == nil {
			socket, err = open()
		}
	}()
	<-done
	return socket, err
}

func (p pod) dial(network, address string) (net.Conn, error) {
	return inside(p, func() (net.Conn, error) { return net.DialTimeout(network, address, time.Minute) })
}

// proxy is a real agent with its Envoy.
type proxy struct {
	*process
	admin *http.Client
}

// processes are measured together.
type processes []int

// cpu returns the CPU time so far, in ms.
func (all processes) cpu(b *testing.B) (ms float64) {
	for _, pid := range all {
		var used unix.Timespec
		check(b, unix.ClockGettime(int32(^pid<<3|2), &used)) // the clock of clock_getcpuclockid(3)
		ms += float64(used.Nano()) / 1e6
	}
	return ms
}

// monopolize runs the processes on one CPU with real-time priority, until the result is called. No other work then interrupts them.
func (all processes) monopolize(b *testing.B) (release func()) {
	var allowed, one unix.CPUSet
	check(b, unix.SchedGetaffinity(0, &allowed))
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	all.schedule(b, one, unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1})
	return func() { all.schedule(b, allowed, unix.SchedAttr{Policy: unix.SCHED_NORMAL}) }
}

func (all processes) schedule(b *testing.B, cpus unix.CPUSet, policy unix.SchedAttr) {
	for _, pid := range all {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		check(b, err)
		for _, thread := range threads {
			id := int(number(thread.Name()))
			err := errors.Join(unix.SchedSetaffinity(id, &cpus), unix.SchedSetAttr(id, &policy, 0))
			if !errors.Is(err, unix.ESRCH) { // the thread has ended
				check(b, err)
			}
		}
	}
}

// read sums the number that follows a key in a file of each process.
func (all processes) read(b *testing.B, file, key string) (sum float64) {
	for _, pid := range all {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		check(b, err)
		_, rest, found := strings.Cut(string(text), key+":")
		if !found {
			b.Fatalf("/proc/%d/%s has no %s", pid, file, key)
		}
		sum += number(rest)
	}
	return sum
}

func (all processes) mib(b *testing.B, key string) float64 { return all.read(b, "status", key) / 1024 }

func number(text string) (n float64) {
	_, _ = fmt.Sscan(text, &n) // the kernel wrote it
	return n
}

// settle waits for a period in which the processes use less than a tenth of a CPU.
func (all processes) settle(b *testing.B, period time.Duration) {
	b.Helper()
	await(b, "wait until the processes are idle", func() error {
		before := all.cpu(b)
		time.Sleep(period)
		if used := all.cpu(b) - before; used > 100*period.Seconds() {
			return fmt.Errorf("they used %.0f ms of CPU in %s", used, period)
		}
		return nil
	})
}
