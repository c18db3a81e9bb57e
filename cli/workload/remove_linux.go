package workload

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/capture"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

type removedDoc struct {
	Name string `json:"name"`
	// Deregistered is false if the cluster may still have the WorkloadEntry.
	Deregistered bool `json:"deregistered"`
}

func newRemove(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "remove INSTANCE", Short: "Remove a service's sidecar",
		Long: `Undoes 'isthmus workload add'. Run it as root. It drains and stops the sidecar, deregisters the instance,
and deletes the nftables rules, DNS settings, keys and configuration file. The service keeps running,
and accepts connections without mTLS or authorization again. Its Service and ServiceExport stay.

It also works while the control plane is unreachable. If it is interrupted, run it again.`,
		Example: "  sudo isthmus workload remove web-1", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), g.Patience(c, serviceTimeout))
			defer cancel()
			return remove(ctx, g, args[0])
		},
	}
}

func remove(ctx context.Context, g *command.Globals, name string) error {
	if !mesh.IsLabel(name) {
		return exit.Usagef("%q is not the name of an instance", name)
	}
	if err := requireRoot(); err != nil {
		return err
	}
	path := sidecarfile.Path(machine.SidecarsDir, name)
	// After someone has deleted the file, the keys show that there is more to remove.
	if !exists(path) && !exists(stateDir(name)) && !exists(sidecarfile.LastValidPath(path)) {
		return hint.Wrapf(hint.Code(fmt.Errorf("this machine has no sidecar %s", name), "not_found"), "list its sidecars with: ls %s", machine.SidecarsDir)
	}
	unlock, err := lockSidecars()
	if err != nil {
		return err
	}
	defer unlock()
	remains, err := uninstall(ctx, name, func() (machine.Enrollment, error) {
		f, err := sidecarfile.Open(path)
		if err != nil {
			return machine.Enrollment{}, err
		}
		return machine.Find(machine.Dir(g.Env), machine.Filter{Name: f.Enrollment})
	})
	if err != nil {
		return err
	}
	if remains != nil {
		warn(g.Printer, remains)
	}
	return g.Printer.Print(terminal.View{Doc: removedDoc{name, remains == nil}, Names: []string{"workload/" + name}, Text: func(p *terminal.Printer) {
		p.Printf("workload %s removed\n", name)
	}})
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// uninstall removes whatever exists of a sidecar. The file goes last, so that a second call completes an interrupted one.
// remains is set if the workload could not be deregistered.
func uninstall(ctx context.Context, name string, enrollment func() (machine.Enrollment, error)) (remains, err error) {
	if machine.HasUnit(ctx, sidecarUnit(name)) {
		// The rules stay while the sidecar drains, and go right after it. A restarting sidecar would start the capture unit again.
		for _, args := range [][]string{{"disable", sidecarUnit(name), captureUnit(name)}, {"stop", sidecarUnit(name)}, {"stop", captureUnit(name)}} {
			if err := machine.Systemctl(ctx, args...); err != nil {
				return nil, err
			}
		}
		defer machine.Systemctl(ctx, "reset-failed", sidecarUnit(name), captureUnit(name)) // fails unless they have failed
	}
	if conn, err := net.Dial("unix", filepath.Join(runDir(name), "proxy", name, "agent.sock")); err == nil {
		conn.Close()
		return nil, hint.Wrap(hint.Code(fmt.Errorf("sidecar %s runs outside systemd", name), "in_use"), "stop its 'isthmus-proxy sidecar' and 'isthmus-proxy capture' processes first")
	}
	if err := capture.Remove(name); err != nil {
		return nil, err
	}
	e, remains := enrollment()
	namespace := "NAMESPACE"
	if remains == nil {
		namespace, remains = e.Namespace, e.Deregister(ctx, e.Namespace, name)
	}
	if hint.CodeOf(remains) == adminrpc.CodeNotEnrolled { // revoking a machine removes its workloads
		remains = nil
	} else if remains != nil {
		remains = hint.Wrapf(fmt.Errorf("the cluster may still list the instance, which gets no traffic: %w", remains),
			"on the control plane, run: isthmus delete workloadentry %s -n %s", name, namespace)
	}
	file := sidecarfile.Path(machine.SidecarsDir, name)
	for _, path := range []string{runDir(name), stateDir(name), sidecarfile.LastValidPath(file), file} {
		if err := os.RemoveAll(path); err != nil {
			return remains, fmt.Errorf("delete the sidecar's files: %w", err)
		}
	}
	return remains, nil
}
