package hostrun

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// `workload run` and `workload add` register with the same enrollments, so one would replace the other's WorkloadEntry.

// checkNotAdded fails if `workload add` has installed a sidecar with the name.
func checkNotAdded(name string) error {
	if _, err := os.Stat(sidecarfile.Path(machine.SidecarsDir, name)); err == nil {
		return hint.Wrap(hint.Code(fmt.Errorf("this machine already has a sidecar %s", name), "already_exists"), "choose another --name")
	}
	return nil
}

// CheckNotRunning fails if root runs a workload with the name. The caller must be root.
func CheckNotRunning(name string) error {
	records, _ := filepath.Glob(filepath.Join(systemStateDir, "*", recordFile)) // the pattern is valid
	for _, path := range records {
		var r record
		if raw, err := os.ReadFile(path); err != nil || json.Unmarshal(raw, &r) != nil || r.Name != name {
			continue
		}
		lock := flock.New(filepath.Join(filepath.Dir(path), "lock"))
		if locked, _ := lock.TryLock(); !locked {
			return hint.Wrap(hint.Code(fmt.Errorf("'isthmus workload run' already runs %s on this machine", name), "already_exists"), "choose another --name")
		}
		lock.Close()
	}
	return nil
}
