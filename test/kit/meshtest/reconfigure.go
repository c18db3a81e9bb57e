package meshtest

import "isthmus.dev/isthmus/controlplane"

// Reconfigure restarts the control plane with a changed configuration.
func (c *Cluster) Reconfigure(change func(*controlplane.Config)) {
	c.t.Helper()
	c.Stop()
	change(c.config)
	c.Start()
}
