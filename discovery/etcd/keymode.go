package etcd

import (
	"fmt"
	"os"

	"isthmus.dev/isthmus/internal/hint"
)

// CheckKeyMode returns an error if any user can access the client key, or if its group can write it.
//
// Callers should warn and continue: Kubernetes mounts Secrets with mode 0644 by default. The group may read the key, as
// fsGroup requires. Symbolic links are followed, because a mounted Secret consists of them.
func (c ExternalConfig) CheckKeyMode() error {
	info, err := os.Stat(c.Key)
	if err != nil {
		return hint.Wrap(fmt.Errorf("check the etcd client key: %w", err), "the control plane needs the --etcd-key file the next time it starts")
	}
	if mode := info.Mode().Perm(); mode&0o027 != 0 {
		return hint.Wrapf(fmt.Errorf("the etcd client key %s has mode %04o, so other users can access it", c.Key, mode),
			"run chmod 600 %s; for a Kubernetes Secret volume, set defaultMode: 0440 and the pod's fsGroup", c.Key)
	}
	return nil
}
