package audit

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/internal/hint"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// signature and check stand for the authority's key.
func signature(digest [32]byte) ([]byte, error) { return append([]byte("root "), digest[:]...), nil }

func check(digest [32]byte, signed []byte) error {
	if string(signed) != "root "+string(digest[:]) {
		return errors.New("not by the root")
	}
	return nil
}

// add appends an entry of that object, known as for chain.next.
func add(t testing.TB, c chain, object string, known Head) chain {
	t.Helper()
	action := Joined
	if known != (Head{}) {
		action = Restored
	}
	r, err := seal(c.next(Entry{Actor: "east", Action: action, Object: object, Detail: map[string]string{"region": "eu"}}, known, now))
	if err != nil {
		t.Fatal(err)
	}
	return of(c.records).with(r)
}

// log is a chain of n entries whose objects begin with name.
func log(t testing.TB, name string, n int) (c chain) {
	t.Helper()
	for i := range n {
		c = add(t, c, fmt.Sprint(name, i+1), Head{})
	}
	return c
}

func (c chain) head() Head {
	head, _ := c.end()
	return head
}

// shown is a chain as its numbers and objects.
func shown(c chain) string {
	var out []string
	for i := range c.records {
		e := c.records[i].entry()
		out = append(out, fmt.Sprint(e.Seq, ":", e.Object))
	}
	return strings.Join(out, " ")
}

// TestAnyCrashPoint: however much of the file was written, it reads as the first so many entries, intact.
func TestAnyCrashPoint(t *testing.T) {
	c := log(t, "c", 5)
	file := text(c.records)
	if len(file) != c.size {
		t.Fatalf("%d bytes, counted %d", len(file), c.size)
	}
	for cut := range len(file) + 1 {
		got := parse(file[:cut])
		if got.size > cut || len(got.records) != strings.Count(string(file[:cut]), "\n") || !slices.EqualFunc(got.records, c.records[:len(got.records)], func(a, b record) bool { return a.Head == b.Head }) {
			t.Fatalf("of %d bytes: %s", cut, shown(got))
		}
		if _, err := got.verify(check); err != nil {
			t.Fatalf("of %d bytes: %v", cut, err)
		}
	}
}

// TestAnyFlippedByte: one changed bit or byte anywhere is found, at the entry it is in, and later entries go on after it.
func TestAnyFlippedByte(t *testing.T) {
	c := log(t, "c", 4)
	file := text(c.records)
	for i := range file {
		bad := 1 + strings.Count(string(file[:i]), "\n")
		for _, by := range []byte{1, 0x20, 0x80, file[i] ^ '\n', file[i] ^ '\r', file[i] ^ ' '} {
			if by == 0 {
				continue
			}
			spoilt := slices.Clone(file)
			spoilt[i] ^= by
			got := parse(spoilt)
			_, err := got.verify(check)
			if hint.CodeOf(err) != "audit_broken" || !strings.Contains(err.Error(), fmt.Sprintf("at entry %d:", bad)) {
				t.Fatalf("byte %d ^ %#x: %v, want entry %d", i, by, err, bad)
			}
			if seen := got.records[bad-1].entry(); seen.Action != Damaged || seen.Seq != uint64(bad) {
				t.Fatalf("byte %d ^ %#x: the damaged entry is shown as %+v", i, by, seen)
			}
			more := add(t, got, "more", Head{})
			if again := parse(text(more.records)); again.head() != more.head() || more.head().Seq <= 4 {
				t.Fatalf("byte %d ^ %#x: the next entry has number %d", i, by, more.head().Seq)
			}
		}
	}
}

// TestVerify: what was taken out, put in or put elsewhere is found, though every line is whole.
func TestVerify(t *testing.T) {
	c, other := log(t, "c", 6), log(t, "o", 6)
	short, err := c.shorten(c.size, now, signature)
	if err != nil {
		t.Fatal(err)
	}
	forged, err := c.shorten(c.size, now, func([32]byte) ([]byte, error) { return []byte("mine"), nil })
	if err != nil {
		t.Fatal(err)
	}
	restored := add(t, of(c.records[:2]), "west", c.records[3].Head)
	lost := add(t, chain{}, "west", c.records[3].Head)
	tests := []struct {
		why     string
		records []record
		bad     int // 0: none
		gaps    string
	}{
		{"nothing", nil, 0, "[]"},
		{"untouched", c.records, 0, "[]"},
		{"one is missing", slices.Delete(slices.Clone(c.records), 2, 3), 3, "[]"},
		{"the first is missing", c.records[1:], 1, "[]"},
		{"one of another log", slices.Replace(slices.Clone(c.records), 2, 3, other.records[2]), 3, "[]"},
		{"two have changed places", slices.Replace(slices.Clone(c.records), 2, 4, c.records[3], c.records[2]), 3, "[]"},
		{"one comes twice", slices.Insert(slices.Clone(c.records), 2, c.records[1]), 3, "[]"},
		{"the oldest were replaced by a checkpoint", short.records, 0, "[]"},
		{"one more of the oldest is missing", short.records[1:], int(short.records[0].Seq), "[]"},
		{"the checkpoint is somebody else's", forged.records, 7, "[]"},
		{"restored without the newest entries", restored.records, 0, "[{3 4}]"},
		{"restored without any entry", lost.records, 0, "[{1 4}]"},
		{"restored, and one more is missing", slices.Delete(slices.Clone(restored.records), 1, 2), 2, "[]"},
	}
	for _, tt := range tests {
		t.Run(tt.why, func(t *testing.T) {
			gaps, err := parse(text(tt.records)).verify(check)
			if tt.bad == 0 && err != nil || tt.bad != 0 && (err == nil || !strings.Contains(err.Error(), fmt.Sprintf("at entry %d:", tt.bad))) {
				t.Errorf("%v, want entry %d", err, tt.bad)
			}
			if got := fmt.Sprint(gaps); got != tt.gaps {
				t.Errorf("gaps %s, want %s", got, tt.gaps)
			}
		})
	}
}

// copied sends all that to lacks of from, as the authority does.
func copied(t testing.TB, from, to chain) (_ chain, replaced []record) {
	t.Helper()
	at := to.head()
	for {
		w, next := from.after(at)
		if w == nil {
			return to, replaced
		}
		batch, err := readBatch(w)
		if err != nil {
			t.Fatal(err)
		}
		if batch = to.lacks(batch); len(batch) > 0 {
			var old []record
			if to, old, err = to.take(batch, w.Begins, MaxBytes); err != nil {
				t.Fatal(err)
			}
			replaced = append(replaced, old...)
		}
		at = next
	}
}

// TestTake: a member ends with the log of the authority, whatever it held, and loses nothing that only it had.
func TestTake(t *testing.T) {
	c := log(t, "c", 6)
	short, err := c.shorten(c.size, now, signature)
	if err != nil {
		t.Fatal(err)
	}
	first := func(n int) chain { return of(c.records[:n]) }
	restored := add(t, first(2), "west", c.records[3].Head) // 3 and 4 are missing
	spoilt := text(c.records)
	spoilt[len(text(c.records[:3]))-5] ^= 1
	torn := parse(spoilt) // 3 is damaged
	tests := []struct {
		why            string
		from, to       chain
		want, replaced string
	}{
		{"a new member", c, chain{}, "1:c1 2:c2 3:c3 4:c4 5:c5 6:c6", ""},
		{"one that is behind", c, first(4), "1:c1 2:c2 3:c3 4:c4 5:c5 6:c6", ""},
		{"one that has all", c, c, "1:c1 2:c2 3:c3 4:c4 5:c5 6:c6", ""},
		{"after a restore a member keeps what the authority misses", restored, first(4), "1:c1 2:c2 3:c3 4:c4 5:west", ""},
		{"one that has a part of what the authority misses", restored, first(3), "1:c1 2:c2 5:west", "3:c3"},
		{"a new one gets the gap", restored, chain{}, "1:c1 2:c2 5:west", ""},
		{"the old authority wrote on meanwhile", restored, c, "1:c1 2:c2 3:c3 4:c4 5:west", "5:c5 6:c6"},
		{"the gap is filled by one that had no gap", add(t, first(4), "west", Head{}), restored, "1:c1 2:c2 3:c3 4:c4 5:west", "5:west"},
		{"another federation's log", c, log(t, "o", 2), "1:c1 2:c2 3:c3 4:c4 5:c5 6:c6", "1:o1 2:o2"},
		{"a new member of one with a checkpoint", short, chain{}, "5:c5 6:c6 7:", ""},
		{"one that slept beyond the checkpoint", short, first(1), "5:c5 6:c6 7:", "1:c1"},
		{"the authority's own log is damaged: what is whole after it", torn, chain{}, "4:c4 5:c5 6:c6", "1:c1 2:c2"},
		{"a damaged end is replaced", c, of(torn.records[:3]), "1:c1 2:c2 3:c3 4:c4 5:c5 6:c6", "3:"},
	}
	for _, tt := range tests {
		t.Run(tt.why, func(t *testing.T) {
			got, replaced := copied(t, tt.from, tt.to)
			if shown(got) != tt.want || shown(of(replaced)) != tt.replaced {
				t.Errorf("has %q, replaced %q\nwant %q, %q", shown(got), shown(of(replaced)), tt.want, tt.replaced)
			}
			if got.size != len(text(got.records)) {
				t.Errorf("%d bytes, counted %d", len(text(got.records)), got.size)
			}
		})
	}
}

// TestCopies: whatever authorities and members did before, all that hear the last authority end alike at its head.
func TestCopies(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		logs := make([]chain, 4)
		authority, known := 0, Head{}
		for step := range 40 {
			switch random.IntN(6) {
			case 0: // a restore elsewhere, by what the newest document says
				authority = random.IntN(len(logs))
				logs[authority] = add(t, logs[authority], fmt.Sprint("restore", step), known)
			case 1, 2:
				to := random.IntN(len(logs))
				logs[to], _ = copied(t, logs[authority], logs[to])
			case 3:
				known = logs[authority].head()
			default:
				logs[authority] = add(t, logs[authority], fmt.Sprint(authority, "-", step), Head{})
			}
		}
		for i := range logs {
			got, _ := copied(t, logs[authority], logs[i])
			if _, err := got.verify(check); err != nil || got.head() != logs[authority].head() {
				t.Fatalf("seed %d: log %d: %v\n%s\nmade of\n%s\nauthority %d:\n%s", seed, i, err, shown(got), shown(logs[i]), authority, shown(logs[authority]))
			}
		}
	}
}

// TestTextFromOutside: what others say fits and does no harm where it is shown, and an entry always can be read again.
func TestTextFromOutside(t *testing.T) {
	long := strings.Repeat("é\x1b[2J", 1000)
	e := Entry{Actor: long, Action: Alarm, Object: "a\xffb\nc", Detail: map[string]string{}}
	for i := range 100 {
		e.Detail[fmt.Sprint(long, i)] = ""
		e.Detail[fmt.Sprintf("%03d", i)] = long
	}
	r, err := seal(chain{}.next(e, Head{Seq: 7, Hash: [32]byte{1}}, now))
	if err != nil {
		t.Fatal(err)
	}
	got := r.entry()
	if got.Object != "a\uFFFDb c" || len(got.Actor) > maxName || !strings.HasSuffix(got.Actor, "…") || strings.Contains(got.Actor, "\x1b") {
		t.Errorf("actor %q, object %q", got.Actor, got.Object)
	}
	if len(got.Detail) != maxDetail || got.Detail["missing"] != "1-7" || len(got.Detail["003"]) > maxValue {
		t.Errorf("%d details: %q", len(got.Detail), got.Detail)
	}
}

// FuzzTake: whatever a message has, it is refused or leaves a log that can be stored, read and sent on.
func FuzzTake(f *testing.F) {
	c := log(f, "c", 3)
	short, err := c.shorten(c.size, now, signature)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(c.records[2].raw, short.records[len(short.records)-1].raw, false)
	f.Add(add(f, chain{}, "west", c.records[1].Head).records[0].raw, []byte{}, true)
	f.Add(make([]byte, maxEntry), []byte(strings.Repeat("\x3a\x04\x0a\x00\x12\x00", maxEntry/6)), true)
	f.Fuzz(func(t *testing.T, a, b []byte, begins bool) {
		batch, err := readBatch(&auditpb.AuditEntries{Entries: [][]byte{a, b}, Begins: begins})
		if err != nil {
			if batch, err = readBatch(&auditpb.AuditEntries{Entries: [][]byte{a}, Begins: begins}); err != nil {
				return
			}
		}
		held := of(c.records[:2])
		if batch = held.lacks(batch); len(batch) == 0 {
			return
		}
		got, _, err := held.take(batch, begins, 2<<10)
		if err != nil {
			return
		}
		again := parse(text(got.records))
		if again.head() != got.head() || again.size != got.size || countDamaged(again.records) > 0 {
			t.Fatalf("stored %s, read %s", shown(got), shown(again))
		}
		if to, _ := copied(t, got, chain{}); to.head() != got.head() {
			t.Fatalf("sent %s, taken %s", shown(got), shown(to))
		}
	})
}
