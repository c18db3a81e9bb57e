//go:build !linux

package reach

import (
	"net"
	"time"
)

func kernelRoundTrip(net.Conn) time.Duration { return 0 }
