package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// callgrind runs processes under Valgrind's instruction counter. See https://valgrind.org/docs/manual/cl-manual.html.
type callgrind struct {
	dir string
	// dumps counts the profiles that each process has written. It has an entry once the process is instrumented.
	dumps map[int]int
}

func newCallgrind(b *testing.B) *callgrind {
	for _, tool := range []string{"valgrind", "vgdb"} {
		if _, err := exec.LookPath(tool); err != nil {
			b.Fatalf("counting instructions needs Valgrind; install the package valgrind: %v", err)
		}
	}
	c := &callgrind{dir: *profileDir, dumps: map[int]int{}}
	if c.dir == "" {
		c.dir = b.TempDir()
	}
	return c
}

// command wraps a command. The process starts without instrumentation, which is several times faster.
func (c *callgrind) command(argv []string) []string {
	return append([]string{
		"valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", "--separate-threads=yes",
		"--vgdb-prefix=" + filepath.Join(c.dir, "vgdb"), "--callgrind-out-file=" + filepath.Join(c.dir, "callgrind.%p"),
	}, argv...)
}

func (c *callgrind) control(b *testing.B, pid int, command ...string) {
	args := append([]string{"--vgdb-prefix=" + filepath.Join(c.dir, "vgdb"), fmt.Sprint("--pid=", pid)}, command...)
	if out, err := exec.CommandContext(b.Context(), "vgdb", args...).CombinedOutput(); err != nil {
		b.Fatalf("vgdb %v: %v\n%s", args, err, out)
	}
}

// instrument turns on counting in a process that has started.
func (c *callgrind) instrument(b *testing.B, pid int) {
	if _, instrumented := c.dumps[pid]; !instrumented {
		c.dumps[pid] = 0
		c.control(b, pid, "instrumentation", "on")
	}
}

// start resets a process's count.
func (c *callgrind) start(b *testing.B, pid int) { c.control(b, pid, "zero") }

var profileTotal = regexp.MustCompile(`(?m)^totals: (\d+)$`)

// stop returns the user-space instructions of a process's busiest thread since start. In Envoy that is the worker. The main
// thread only runs timers, so its count depends on the machine's speed and not on the requests.
func (c *callgrind) stop(b *testing.B, pid int) (most float64) {
	c.control(b, pid, "dump")
	c.dumps[pid]++
	threads, _ := filepath.Glob(filepath.Join(c.dir, fmt.Sprintf("callgrind.%d.%d-*", pid, c.dumps[pid])))
	for _, path := range threads {
		text, err := os.ReadFile(path)
		if err != nil {
			b.Fatal(err)
		}
		if m := profileTotal.FindSubmatch(text); m != nil {
			n, _ := strconv.ParseFloat(string(m[1]), 64) // only digits
			most = max(most, n)
		}
	}
	if most == 0 {
		b.Fatalf("callgrind counted no instructions of process %d in %v", pid, threads)
	}
	return most
}
