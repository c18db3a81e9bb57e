package bugreport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"isthmus.dev/isthmus/proxy/machine"
)

// configDir has the package's configuration. Users also put keys there, so only the files with known names are read.
const configDir = "/etc/isthmus"

// units are the package's units without an instance. Each has a .conf file of this name.
var units = []string{"controlplane", "gateway", "ingress", "dashboard"}

// hasPackage reports whether this machine has the Linux package or an enrollment.
func (r *report) hasPackage() bool {
	return r.config.Root != "" && len(r.glob(configDir))+len(r.glob(machine.DefaultDir)) > 0
}

func (r *report) glob(pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(r.config.Root, pattern)) // the patterns are valid
	return paths
}

// collectMachine collects this machine's units, logs, configuration and rules. None of it needs a control plane.
func (r *report) collectMachine(ctx context.Context) {
	items := []item{
		localFile("machine/os-release.txt", filepath.Join(r.config.Root, "/etc/os-release")),
		program("machine/kernel.txt", "uname", "-srvm"),
		program("machine/addresses.txt", "ip", "-brief", "address"),
		program("machine/units.txt", "systemctl", "show", "--all", "isthmus-*",
			"--property=Id,ActiveState,SubState,Result,NRestarts,ActiveEnterTimestamp,ExecMainStatus,MemoryCurrent"),
		{"machine/nftables.txt", listRules},
		{"machine/files.txt", r.listFiles},
	}
	journal := func(unit string) item {
		return program("machine/logs/"+unit+".log", "journalctl", "--no-pager", "--output=short-iso-precise", "--lines=5000", "--unit="+unit)
	}
	for _, name := range units {
		items = append(items, journal("isthmus-"+name))
		for _, path := range r.glob(configDir + "/" + name + ".conf") {
			items = append(items, localFile("machine/config/"+name+".conf", path))
		}
	}
	for _, path := range r.glob(machine.SidecarsDir + "/*.yaml") {
		name := strings.TrimSuffix(filepath.Base(path), ".yaml")
		items = append(items, localFile("machine/config/sidecars/"+name+".yaml", path),
			journal("isthmus-sidecar@"+name), journal("isthmus-capture@"+name))
	}
	r.run(ctx, items...)

	items = nil
	sockets := append(r.glob("/run/isthmus-*/proxy/*/agent.sock"), r.glob("/run/isthmus-sidecar/*/proxy/*/agent.sock")...)
	for _, socket := range sockets {
		dir := "machine/proxies/" + filepath.Base(filepath.Dir(socket))
		items = append(items,
			agentPage(dir+"/health.txt", socket, "/health"),
			agentPage(dir+"/goroutines.txt", socket, "/debug/pprof/goroutine?debug=1"),
			agentPage(dir+"/config.json", socket, "/config_dump?include_eds"))
	}
	r.run(ctx, items...)
}

// localFile returns an item with a regular file, or with the end of a long text.
func localFile(name, path string) item {
	return item{name, func(_ context.Context, w io.Writer) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", path)
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		start := int64(0)
		if !isDocument(name) {
			start = max(0, info.Size()-2*maxText) // more than is kept, so that the buffer drops the partial line
		}
		_, err = io.Copy(w, io.NewSectionReader(f, start, info.Size()-start))
		return errors.Join(err, f.Close())
	}}
}

// program returns an item with the output of a program.
func program(name string, args ...string) item {
	return item{name, func(ctx context.Context, w io.Writer) error { return execute(ctx, w, args...) }}
}

func execute(ctx context.Context, w io.Writer, args ...string) error {
	c := exec.CommandContext(ctx, args[0], args[1:]...)
	c.Stdout, c.Stderr, c.WaitDelay = w, w, time.Second // journalctl says on stderr that a user sees no logs
	if err := c.Run(); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return nil
}

// listRules writes the names of all nftables tables, and the rules of those that belong to Isthmus.
func listRules(ctx context.Context, w io.Writer) error {
	var tables bytes.Buffer
	err := execute(ctx, io.MultiWriter(w, &tables), "nft", "list", "tables")
	for line := range strings.Lines(tables.String()) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "table" && strings.HasPrefix(f[2], "isthmus") {
			err = errors.Join(err, execute(ctx, w, "nft", "list", "table", f[1], f[2]))
		}
	}
	return err
}

// listFiles writes the modes, sizes and names of the configuration files and the enrollments, without opening them.
func (r *report) listFiles(_ context.Context, w io.Writer) error {
	var failed error
	for _, dir := range append(r.glob(configDir), r.glob(machine.DefaultDir)...) {
		failed = errors.Join(failed, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := entry.Info()
			if err == nil {
				_, err = fmt.Fprintf(w, "%s %8d %s %s\n", info.Mode(), info.Size(), info.ModTime().UTC().Format(time.RFC3339), path)
			}
			return err
		}))
	}
	return failed
}

// agentPage returns an item with a page from the private socket of a proxy's agent.
func agentPage(name, socket, page string) item {
	return item{name, func(ctx context.Context, w io.Writer) error {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent"+page, nil)
		if err != nil {
			return err
		}
		response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, response.Body)
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("the agent responded with %s", response.Status)
		}
		return errors.Join(err, response.Body.Close())
	}}
}
