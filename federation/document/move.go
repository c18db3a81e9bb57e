package document

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// Move says where a member's gateways are from now on.
func Move(prev *Sealed, key Key, name mesh.ClusterName, gateways []mesh.Gateway, now time.Time) (*Sealed, error) {
	return move(prev, key, name, gateways, nil, now)
}

// MoveBehind replaces a member's gateways by ports at hubs.
func MoveBehind(prev *Sealed, key Key, name mesh.ClusterName, via []mesh.Tunnel, now time.Time) (*Sealed, error) {
	return move(prev, key, name, nil, via, now)
}

func move(prev *Sealed, key Key, name mesh.ClusterName, gateways []mesh.Gateway, via []mesh.Tunnel, now time.Time) (*Sealed, error) {
	d := next(prev, now)
	member, ok := d.Member(name)
	if !ok {
		return nil, fmt.Errorf("move the gateways of cluster %q: %w", name, ErrUnknown)
	}
	member.Gateways, member.Via = gateways, via
	return sign(d, []Key{key})
}
