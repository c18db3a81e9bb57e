//go:build linux && integration

package machine

import "isthmus.dev/isthmus/api/adminpb"

// On returns the enrollment as another host would use it. A nil host is that of 0.3.0.
func (e Enrollment) On(host func() *adminpb.MachineHost) Enrollment {
	e.inspect = host
	return e
}

// On is Enrollment.On.
func (r Request) On(host func() *adminpb.MachineHost) Request {
	r.inspect = host
	return r
}
