package hostload

import "time"

// This file has the two time limits of a sidecar's first load of a host. The agent enforces one, and the control
// plane the other.

const (
	// Silence is how long an agent waits for a control plane that sends nothing. Released agents have this value too.
	Silence = 900 * time.Millisecond
	// Hold is how long a control plane may delay a load for newer endpoints. The rest of Silence is for the round trip and
	// the translation.
	Hold = Silence * 4 / 9
)
