package xdsserver

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/xds"
)

// TestCourse: a letter is what happens in one second: a change that the proxy needs (c), one that it does not (n), a request of its
// own that is answered (r), its acknowledgement of a part (p) and of all (a).
func TestCourse(t *testing.T) {
	for _, c := range []struct {
		why, events string
		want        []int // seconds
	}{
		{"a change and its acknowledgement", "ca", []int{1}},
		{"what a proxy asks for is no change", "rpa", nil},
		{"nor is what it has already", "nnn", nil},
		{"the oldest change counts", "cpccpa", []int{5}},
		{"each for itself", "caacpa", []int{1, 2}},
		{"a change before it has what it asked for", "rca", []int{1}},
	} {
		var course course
		var got []int
		behind := false
		for i, event := range c.events {
			now := time.Unix(int64(i), 0)
			if event == 'c' || event == 'n' {
				course.changed(now)
			}
			behind = event != 'a' && (event != 'n' || behind)
			if took, arrived := course.observed([]xds.TypeStatus{{Synced: true}, {Synced: !behind}}, now); arrived {
				got = append(got, int(took.Seconds()))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %s took %v, want %v", c.why, c.events, got, c.want)
		}
	}
}

// tally notes what a server has counted.
type tally struct {
	mu   sync.Mutex // guards said
	said []string
}

func (m *tally) note(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.said = append(m.said, fmt.Sprintf(format, args...))
}

func (m *tally) Pushed(string)                { m.note("pushed") }
func (m *tally) Refused(string)               { m.note("refused") }
func (m *tally) Converged(took time.Duration) { m.note("converged in %s", took) }

// TestMeter: a proxy connects, refuses a change and takes the next one.
func TestMeter(t *testing.T) {
	meter := &tally{}
	p := newPlane(t, func(c *Config) { c.Meter = meter })
	p.publish(1)
	client, _ := p.open("a")
	synced := func(s []ProxyStatus) bool { return s[0].Type(xds.SecretType).Synced }
	p.say(client, anchor())
	p.say(client, xds.Request{TypeURL: xds.SecretType, Nonce: p.hear(client, 1).Nonce})
	p.eventually("it has what it asked for", synced)
	p.publish(2)
	p.say(client, xds.Request{TypeURL: xds.SecretType, Nonce: p.hear(client, 2).Nonce, Nack: "no good"})
	p.eventually("it refuses", func(s []ProxyStatus) bool { return s[0].Type(xds.SecretType).Nack != "" })
	p.clock.Store(7)
	p.publish(3)
	p.say(client, xds.Request{TypeURL: xds.SecretType, Nonce: p.hear(client, 3).Nonce})
	p.eventually("it has all", synced)
	meter.mu.Lock()
	defer meter.mu.Unlock()
	// The first snapshot may come before the proxy asks, or while it is being answered: then it is a change.
	got := slices.DeleteFunc(meter.said, func(said string) bool { return said == "converged in 0s" })
	if want := []string{"pushed", "pushed", "refused", "pushed", "converged in 7s"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
