package event

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/mesh"
)

func service(name string, reason Reason) Event {
	return Event{Type: Warning, Reason: reason, Object: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: name}, Cluster: "east", Message: "m"}
}

func exported(by mesh.ClusterName, name string) Event {
	e := service(name, Exported)
	e.Cluster, e.Other = by, true
	return e
}

func TestEachOccurrenceIsKept(t *testing.T) {
	r := NewRing(noon)
	for i := range 3 {
		r.Add(noon.Add(time.Duration(i)*time.Minute), service("web", NoEndpoints), service("web", HasEndpoints))
	}
	got := r.After(0)
	if len(got) != 6 {
		t.Fatalf("got %+v, want 6 events", got)
	}
	for i, e := range got {
		if e.Count != uint64(i/2+1) || !e.First.Equal(noon) || !e.Last.Equal(noon.Add(time.Duration(i/2)*time.Minute)) {
			t.Errorf("event %d: got %+v, want occurrence %d with its own time", i, e, i/2+1)
		}
	}
	if newer := r.After(got[4].ID); len(newer) != 1 || newer[0] != got[5] {
		t.Errorf("after the fifth: %+v", newer)
	}
	if later := NewRing(noon.Add(time.Hour)); later.last <= got[5].ID {
		t.Errorf("after a restart IDs begin at %d, and there was %d", later.last, got[5].ID)
	}
}

func TestFlappingObjectDisplacesNoOther(t *testing.T) {
	r := NewRing(noon)
	r.Add(noon, service("quiet", NoEndpoints))
	for range 2 * maxEvents {
		r.Add(noon, service("flapping", NoEndpoints))
	}
	got := r.After(0)
	if first, last := got[0], got[len(got)-1]; len(got) != maxEvents || first.Object.Name != "quiet" || last.Count != 2*maxEvents {
		t.Errorf("got %d events from %+v to %+v", len(got), first, last)
	}
}

// TestFlood: one other cluster that exports and unexports as fast as it can does not push out what anybody else has.
func TestFlood(t *testing.T) {
	r := NewRing(noon)
	for i := range 100 {
		r.Add(noon, service(fmt.Sprint("own", i), NoEndpoints), exported("north", fmt.Sprint("n", i)))
	}
	for i := range 20 * maxEvents {
		r.Add(noon, exported("west", fmt.Sprint("w", i)))
	}
	of := map[mesh.ClusterName]int{}
	for _, e := range r.After(0) {
		of[e.Cluster]++
	}
	if of["east"] != 100 || of["north"] != 100 || of["west"] != maxEvents-200 {
		t.Errorf("the ring has %v, want 100 of east and north, and of west what there is room for", of)
	}
}

// TestBounds: whatever comes, the ring is within its bounds and its books are right.
func TestBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := NewRing(noon)
		for i := range rapid.IntRange(1, 8).Draw(t, "steps") {
			var all []Event
			long := strings.Repeat("x", rapid.IntRange(0, 2*maxMessage).Draw(t, "long"))
			by := mesh.ClusterName(rapid.SampledFrom([]string{"west", "north"}).Draw(t, "cluster"))
			for k := range rapid.IntRange(0, 800).Draw(t, "events") {
				e := exported(by, fmt.Sprint(i/2, k%500, long))
				e.Message = long
				all = append(all, e)
			}
			r.Add(noon, all...)
		}
		var whole size
		of, last, keys := map[source]size{}, uint64(0), map[key]bool{}
		for _, e := range r.events {
			whole, of[e.source()] = whole.add(e, 1), of[e.source()].add(e, 1)
			if e.ID <= last || (r.by[e.key()] == e) == e.repeated {
				t.Fatalf("event %d after %d, filed as %+v", e.ID, last, r.by[e.key()])
			}
			last, keys[e.key()] = e.ID, true
		}
		if whole != r.whole || whole.events > maxEvents || whole.bytes > maxBytes || len(r.by) != len(keys) || len(of) != len(r.of) {
			t.Fatalf("%+v in the ring, %+v in its books, %d filed", whole, r.whole, len(r.by))
		}
		for s, size := range of {
			if r.of[s] != size {
				t.Fatalf("%+v: %+v in the ring, %+v in its books", s, size, r.of[s])
			}
		}
	})
}

func FuzzClean(f *testing.F) {
	f.Add("plain", 10)
	f.Add("two\nlines\x1b[2J\x00 and \u202eback", 20)
	f.Add(strings.Repeat("größe ", 1000), 400)
	f.Add("\xff\xfe\xfd", 3)
	f.Fuzz(func(t *testing.T, text string, most int) {
		most = 3 + (most&0x7fffffff)%maxMessage
		got := clean(text, most)
		if len(got) > most || !utf8.ValidString(got) || strings.ContainsAny(got, "\n\r\t\x1b\x00\u202e") {
			t.Errorf("%q in %d bytes is %q", text, most, got)
		}
	})
}
