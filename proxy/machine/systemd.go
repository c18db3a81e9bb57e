package machine

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// SidecarsDir holds the configuration of the sidecars that `isthmus workload add` has installed, as NAME.yaml.
const SidecarsDir = "/etc/isthmus/sidecars"

// HasUnit reports whether systemd manages this machine and knows a unit.
func HasUnit(ctx context.Context, unit string) bool {
	_, err := os.Stat("/run/systemd/system") // see sd_booted(3)
	return err == nil && Systemctl(ctx, "cat", unit) == nil
}

// Systemctl runs systemctl. Its output becomes part of the error.
func Systemctl(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}
