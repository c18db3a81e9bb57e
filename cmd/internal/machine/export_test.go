//go:build linux

package machine

import "isthmus.dev/isthmus/api/admin"

// On returns the enrollment as another host would use it. A nil host is that of 0.3.0.
func (e Enrollment) On(host func() *admin.MachineHost) Enrollment {
	e.inspect = host
	return e
}

// On is Enrollment.On.
func (r Request) On(host func() *admin.MachineHost) Request {
	r.inspect = host
	return r
}
