package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/internal/hint"
)

// Bounds of an entry; text that is longer is cut off when it is written.
const (
	maxName   = 256 // bytes of actor, action, object and of a detail's name
	maxValue  = 512 // bytes of a detail
	maxDetail = 16  // details, one of which is the log's own
	// maxEntry is above what an entry within these bounds has, in bytes.
	maxEntry = 16 << 10
	// maxBatch bounds the entries of one message, in bytes.
	maxBatch = 1 << 20
	// maxJump is how many entries may be missing in one place: no authority can use up the numbers.
	maxJump = 1 << 32
	// shortestLine is below what any line of the file has, in bytes: a hash, a space, its end.
	shortestLine = 2*sha256.Size + 2
)

// Head names an entry and, by its hash, all before it. The zero value is that of an empty log.
type Head struct {
	Seq  uint64
	Hash [32]byte
}

// record is an entry as it is held.
type record struct {
	Head
	raw []byte // the encoded AuditEntry; of a damaged line, the line
	// damaged: nothing but raw counts, and Seq is a guess.
	damaged bool
	prev    [32]byte // hash of entry Seq-1; zero if its writer did not know it
	held    *Head    // AuditEntry.held
	cut     *Head    // AuditEntry.cut
	signed  []byte   // AuditEntry.cut_signature
}

// chain is a log as a value: records in order, and the size of their lines. One that was published never changes.
type chain struct {
	records []record
	size    int // bytes
}

// follows tells whether r may stand after the entry at head: it is the next one, or says that those between are missing.
func (r *record) follows(head Head) bool {
	return r.Seq == head.Seq+1 && r.prev == head.Hash || r.held != nil && *r.held == head && r.Seq > head.Seq
}

// appendLine adds r's line of the file, without its end: the hash in hexadecimal, a space, the encoded entry in base64.
func (r *record) appendLine(to []byte) []byte {
	if r.damaged {
		return append(to, r.raw...)
	}
	return base64.StdEncoding.AppendEncode(append(hex.AppendEncode(to, r.Hash[:]), ' '), r.raw)
}

// size is that of r's line with its end.
func (r *record) size() int {
	if r.damaged {
		return len(r.raw) + 1
	}
	return shortestLine + base64.StdEncoding.EncodedLen(len(r.raw))
}

// with adds a record at the end.
func (c chain) with(r record) chain {
	return chain{records: append(c.records, r), size: c.size + r.size()}
}

// of makes a chain of records.
func of(records []record) (c chain) {
	for _, r := range records {
		c = c.with(r)
	}
	return c
}

// text is the lines of records.
func text(records []record) []byte {
	var out []byte
	for i := range records {
		out = append(records[i].appendLine(out), '\n')
	}
	return out
}

// end is the last entry that is whole, and the highest number that may have been given: damaged lines had some, too.
func (c chain) end() (last Head, top uint64) {
	lost := 0
	for i := len(c.records) - 1; i >= 0; i-- {
		if r := &c.records[i]; !r.damaged {
			return r.Head, r.Seq + uint64(lost)
		}
		lost += len(c.records[i].raw)/shortestLine + 1
	}
	return Head{}, uint64(lost)
}

// from is the place of the first record of that number or a higher one.
func (c chain) from(seq uint64) int {
	return sort.Search(len(c.records), func(i int) bool { return c.records[i].Seq >= seq })
}

// has tells whether the entry at head is held.
func (c chain) has(head Head) bool {
	for i := c.from(head.Seq); i < len(c.records) && c.records[i].Seq == head.Seq; i++ {
		if !c.records[i].damaged && c.records[i].Head == head {
			return true
		}
	}
	return false
}

// next makes the entry that follows. known is one that exists though it may be missing here; zero: there is none.
func (c chain) next(e Entry, known Head, now time.Time) *auditpb.AuditEntry {
	last, top := c.end()
	w := &auditpb.AuditEntry{
		TimeUnixMs: now.UnixMilli(), Actor: tidy(e.Actor, maxName), Action: tidy(string(e.Action), maxName), Object: tidy(e.Object, maxName),
		Detail: map[string]string{},
	}
	for _, name := range slices.Sorted(maps.Keys(e.Detail))[:min(len(e.Detail), maxDetail-1)] {
		w.Detail[tidy(name, maxName)] = tidy(e.Detail[name], maxValue)
	}
	top = max(top, known.Seq)
	w.Seq = top + 1
	if top == last.Seq {
		w.PrevHash = hashOf(last)
		return w
	}
	if top == known.Seq {
		w.PrevHash = hashOf(known)
	}
	w.Held, w.Detail["missing"] = mark(last), fmt.Sprintf("%d-%d", last.Seq+1, top)
	return w
}

// seal encodes an entry of ours.
func seal(w *auditpb.AuditEntry) (record, error) {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(w)
	if err != nil {
		return record{}, fmt.Errorf("encode entry %d of the audit log: %w", w.Seq, err)
	}
	return read(raw)
}

// read decodes an entry, whoever made it.
func read(raw []byte) (record, error) {
	if len(raw) > maxEntry {
		return record{}, fmt.Errorf("audit log entry has %d bytes (limit %d)", len(raw), maxEntry)
	}
	var w auditpb.AuditEntry
	if err := proto.Unmarshal(raw, &w); err != nil {
		return record{}, fmt.Errorf("cannot decode an audit log entry: %w", err)
	}
	if n := len(w.PrevHash); n != 0 && n != sha256.Size {
		return record{}, fmt.Errorf("audit log entry %d has a previous-entry hash of invalid length %d", w.Seq, n)
	}
	r := record{Head: Head{Seq: w.Seq, Hash: sha256.Sum256(append([]byte("isthmus audit v1\x00"), raw...))}, raw: raw, signed: w.CutSignature}
	if w.Seq == 0 || !isTidy(&w) {
		return record{}, fmt.Errorf("audit log entry %d exceeds the limits for an entry", w.Seq)
	}
	copy(r.prev[:], w.PrevHash)
	var err error
	if r.held, err = unmark(w.Held); err == nil {
		r.cut, err = unmark(w.Cut)
	}
	if err != nil || r.held != nil && (r.held.Seq >= r.Seq || r.Seq-r.held.Seq > maxJump) || r.cut != nil && r.cut.Seq >= r.Seq {
		return record{}, fmt.Errorf("audit log entry %d has an invalid reference to another entry", w.Seq)
	}
	return r, nil
}

// isTidy tells whether the text of an entry is what tidy leaves.
func isTidy(w *auditpb.AuditEntry) bool {
	ok := w.Action != "" && len(w.Detail) <= maxDetail
	for _, name := range []string{w.Actor, w.Action, w.Object} {
		ok = ok && tidy(name, maxName) == name
	}
	for name, value := range w.Detail {
		ok = ok && tidy(name, maxName) == name && tidy(value, maxValue) == value
	}
	return ok
}

// tidy makes text of others fit to be shown and stored: valid, without control characters, most bytes at most.
func tidy(s string, most int) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "\uFFFD"))
	if len(s) <= most {
		return s
	}
	end := most - len("…")
	for !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "…"
}

func mark(h Head) *auditpb.AuditMark { return &auditpb.AuditMark{Seq: h.Seq, Hash: hashOf(h)} }

// hashOf is nil for the zero Head.
func hashOf(h Head) []byte {
	if h == (Head{}) {
		return nil
	}
	return h.Hash[:]
}

func unmark(m *auditpb.AuditMark) (*Head, error) {
	if m == nil {
		return nil, nil
	}
	h := Head{Seq: m.Seq}
	if copy(h.Hash[:], m.Hash) != len(m.Hash) || len(m.Hash) != len(hashOf(h)) {
		return nil, errors.New("not a hash")
	}
	return &h, nil
}

// entry is r for people. A damaged line is one, too.
func (r *record) entry() Entry {
	var w auditpb.AuditEntry
	if r.damaged || proto.Unmarshal(r.raw, &w) != nil {
		return Entry{Seq: r.Seq, Action: Damaged}
	}
	return Entry{
		Seq: r.Seq, Time: time.UnixMilli(w.TimeUnixMs).UTC(), Actor: w.Actor, Action: Action(w.Action), Object: w.Object, Detail: w.Detail, Hash: r.Hash,
	}
}

// parse reads a file. What it holds may have fewer bytes than the file, whose last line then has no end: the process died
// while it wrote. A line that cannot be read, or has no number above the one before, is kept as damaged.
func parse(file []byte) (c chain) {
	last := uint64(0)
	for len(file) > 0 {
		line, rest, ended := bytes.Cut(file, []byte("\n"))
		if !ended {
			if _, whole := parseLine(line[:len(line)-1]); !whole {
				break // else something stands where its end was
			}
		}
		file = rest
		r, ok := parseLine(line)
		if !ok || r.Seq <= last {
			r = record{raw: bytes.Clone(line), damaged: true, Head: Head{Seq: last + 1}}
		} else {
			last = r.Seq
		}
		c = c.with(r)
	}
	return c
}

// parseLine reads a line without its end. It accepts what appendLine writes and nothing that only means the same.
func parseLine(line []byte) (record, bool) {
	_, body, _ := bytes.Cut(line, []byte(" "))
	raw, err := base64.StdEncoding.DecodeString(string(body))
	if err != nil {
		return record{}, false
	}
	r, err := read(raw)
	return r, err == nil && bytes.Equal(r.appendLine(nil), line)
}

// Gap is a run of entries that are missing since an authority was restored without them.
type Gap struct{ First, Last uint64 }

// verify looks at every link. check verifies the signature of a checkpoint.
func (c chain) verify(check func(digest [32]byte, signature []byte) error) ([]Gap, error) {
	at := Head{}
	if by := c.beginning(); by != nil {
		if err := check(digest(*by.cut), by.signed); err != nil {
			return nil, broken(by.Seq, fmt.Sprintf("the checkpoint is not signed by the authority: %v", err))
		}
		at = *by.cut
	}
	var gaps []Gap
	for i := range c.records {
		r := &c.records[i]
		switch {
		case r.damaged:
			return gaps, broken(at.Seq+1, "the line is damaged")
		case !r.follows(at):
			return gaps, broken(at.Seq+1, fmt.Sprintf("found entry %d in its place", r.Seq))
		case r.Seq > at.Seq+1:
			gaps = append(gaps, Gap{at.Seq + 1, r.Seq - 1})
		}
		at = r.Head
	}
	return gaps, nil
}

// beginning is the checkpoint that says why the log does not begin with its first entry; nil: it does, or nothing says so.
func (c chain) beginning() (by *record) {
	first := slices.IndexFunc(c.records, func(r record) bool { return !r.damaged })
	if first < 0 || c.records[first].follows(Head{}) {
		return nil
	}
	for i := range c.records[first:] {
		if r := &c.records[first+i]; r.cut != nil && r.cut.Seq < c.records[first].Seq {
			by = r
		}
	}
	return by
}

// broken is the error of a log whose first bad entry is seq.
func broken(seq uint64, why string) error {
	err := hint.Code(fmt.Errorf("the audit log is broken at entry %d: %s", seq, why), "audit_broken")
	return hint.Wrap(err, "compare this log with the output of `isthmus trust audit` on another member, and find out who could write to this cluster's storage")
}

// digest is what is signed of a checkpoint.
func digest(cut Head) [32]byte {
	b := binary.BigEndian.AppendUint64([]byte("isthmus audit checkpoint v1\x00"), cut.Seq)
	return sha256.Sum256(append(b, cut.Hash[:]...))
}

// shorten replaces the oldest records by a checkpoint at the end, so that little more than most/2 bytes are left.
func (c chain) shorten(most int, now time.Time, sign func(digest [32]byte) ([]byte, error)) (chain, error) {
	n, size := len(c.records), 0
	for n > 0 && size <= most/2 {
		n--
		size += c.records[n].size()
	}
	for c.records[n].damaged { // it has no hash to go on from
		if n == 0 {
			return c, nil
		}
		n--
	}
	cut := c.records[n].Head
	signature, err := sign(digest(cut))
	if err != nil {
		return c, fmt.Errorf("the audit log needs a checkpoint before more entries can be added, but signing it failed: %w", err)
	}
	e := Entry{Action: Checkpoint, Detail: map[string]string{"through": fmt.Sprint(cut.Seq)}}
	if damaged := countDamaged(c.records[:n]); damaged > 0 {
		e.Detail["damaged"] = fmt.Sprint(damaged)
	}
	w := c.next(e, Head{}, now)
	w.Cut, w.CutSignature = mark(cut), signature
	r, err := seal(w)
	if err != nil {
		return c, err
	}
	return of(c.records[n+1:]).with(r), nil
}

func countDamaged(records []record) (n int) {
	for i := range records {
		if records[i].damaged {
			n++
		}
	}
	return n
}

// after gives what who holds the log up to at lacks, as far as it fits into a message, and where that ends. Damaged lines
// are left out; what they have torn off begins a message of its own.
func (c chain) after(at Head) (*auditpb.AuditEntries, Head) {
	if last, _ := c.end(); last == at {
		return nil, at
	}
	out, size := &auditpb.AuditEntries{}, 0
	i := c.whole(c.from(at.Seq + 1))
	if i == len(c.records) || !c.records[i].follows(at) {
		i, out.Begins = c.unbroken(), true
	}
	for ; i < len(c.records); i = c.whole(i + 1) {
		r := &c.records[i]
		size += len(r.raw)
		if len(out.Entries) > 0 && (size > maxBatch || !r.follows(at)) {
			break
		}
		out.Entries, at = append(out.Entries, r.raw), r.Head
	}
	if len(out.Entries) == 0 {
		return nil, at
	}
	return out, at
}

// whole is the place of the first record from i on that is not damaged.
func (c chain) whole(i int) int {
	for i < len(c.records) && c.records[i].damaged {
		i++
	}
	return i
}

// unbroken is the place of the oldest record from which every one leads to the next.
func (c chain) unbroken() int {
	start := c.whole(0)
	for i, last := start, start; i < len(c.records); i = c.whole(i + 1) {
		if i != last && !c.records[i].follows(c.records[last].Head) {
			start = i
		}
		last = i
	}
	return start
}

// readBatch decodes the entries of a message. They have to lead to each other.
func readBatch(w *auditpb.AuditEntries) ([]record, error) {
	size := 0
	for _, raw := range w.GetEntries() {
		size += max(len(raw), 1)
	}
	if size > maxBatch {
		return nil, fmt.Errorf("audit log entries have %d bytes (limit %d per message)", size, maxBatch)
	}
	var batch []record
	for _, raw := range w.GetEntries() {
		r, err := read(bytes.Clone(raw)) // a message may be one piece of memory
		if err != nil {
			return nil, err
		}
		if n := len(batch); n > 0 && !r.follows(batch[n-1].Head) {
			return nil, fmt.Errorf("entry %d of the audit log does not follow entry %d", r.Seq, batch[n-1].Seq)
		}
		batch = append(batch, r)
	}
	return batch, nil
}

// lacks leaves out the entries at the beginning of a batch that are held.
func (c chain) lacks(batch []record) []record {
	for len(batch) > 0 && c.has(batch[0].Head) {
		batch = batch[1:]
	}
	return batch
}

// take adds what the authority sent, at least one entry, of which the first is not held. replaced is what was held instead of it. Above most bytes a checkpoint of the authority
// is followed; there has to be one before twice as many.
func (c chain) take(batch []record, begins bool, most int) (next chain, replaced []record, err error) {
	first := &batch[0]
	at := c.from(first.Seq)
	switch before, _ := (chain{records: c.records[:at]}).end(); {
	case first.follows(before):
	case first.held != nil && c.has(*first.held): // and of those that its writer missed only some are here
		at = c.from(first.held.Seq + 1)
	case begins && (len(c.records) == 0 || first.Seq < c.records[len(c.records)-1].Seq+maxJump):
		at = 0
	default:
		return c, nil, hint.Code(fmt.Errorf("audit log entry %d does not follow any stored entry", first.Seq), "audit_behind")
	}
	next, replaced = c, c.records[at:]
	if len(replaced) > 0 {
		next = of(c.records[:at])
	}
	for _, r := range batch {
		next = next.with(r)
	}
	if next.size > most {
		next = next.follow()
	}
	if next.size > 2*most {
		return c, nil, fmt.Errorf("the authority's audit log has %d bytes without a checkpoint (limit %d)", next.size, most)
	}
	replaced = slices.DeleteFunc(slices.Clone(replaced), func(r record) bool { return next.has(r.Head) })
	return next, replaced, nil
}

// follow leaves out what the newest checkpoint allows.
func (c chain) follow() chain {
	for i := len(c.records) - 1; i >= 0; i-- {
		if cut := c.records[i].cut; cut != nil {
			return of(c.records[c.from(cut.Seq+1):])
		}
	}
	return c
}
