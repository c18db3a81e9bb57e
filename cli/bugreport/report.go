package bugreport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// Limits in bytes, before compression.
	maxReport, maxDocument, maxText = 64 << 20, 16 << 20, 1 << 20
	// itemTimeout keeps one source that hangs from using all of the time.
	itemTimeout = 20 * time.Second
	// parallel is the number of items that are collected at once.
	parallel = 4
)

var (
	errReportFull = fmt.Errorf("omitted, because the report is limited to %d MiB", maxReport>>20)
	errTooLarge   = fmt.Errorf("omitted, because it exceeds %d MiB", maxDocument>>20)
)

// An item is one file of the report. The name's extension says how it is redacted: .json and .yaml as a document, .conf as
// an environment file, and any other as text.
type item struct {
	name string
	read func(ctx context.Context, w io.Writer) error
}

func isDocument(name string) bool {
	return strings.HasSuffix(name, ".json") || strings.HasSuffix(name, ".yaml")
}

// report holds what was collected. It is not redacted before write.
type report struct {
	config    Config
	namespace string // of the proxies; empty means all
	proxies   int
	redactor  Redactor

	mu       sync.Mutex // guards the fields below
	files    map[string][]byte
	size     int
	failures []string
}

// run collects items, and records those that fail.
func (r *report) run(ctx context.Context, items ...item) {
	var group errgroup.Group
	group.SetLimit(parallel)
	for _, it := range items {
		group.Go(func() error {
			data, err := fetch(ctx, it)
			if err != nil {
				r.fail(it.name, err)
			}
			if len(data) > 0 || err == nil {
				r.add(it.name, data)
			}
			return nil
		})
	}
	_ = group.Wait() // no function fails
}

// fetch reads an item without adding it. Text may be returned with an error. A source that ignores its context is abandoned.
func fetch(ctx context.Context, it item) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, errors.New("omitted, because --timeout had passed")
	}
	ctx, cancel := context.WithTimeout(ctx, itemTimeout)
	defer cancel()
	buffer := &limitedBuffer{document: isDocument(it.name)}
	done := make(chan error, 1)
	go func() { done <- it.read(ctx, buffer) }()
	select {
	case err := <-done:
		switch {
		case buffer.document && buffer.cut:
			return nil, errTooLarge
		case buffer.document && err != nil:
			return nil, err
		}
		return buffer.bytes(), err
	case <-ctx.Done():
		return nil, errors.New("timed out")
	}
}

func (r *report) add(name string, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size+len(data) > maxReport {
		r.failures = append(r.failures, fmt.Sprintf("%s: %v", name, errReportFull))
		return
	}
	if r.files == nil {
		r.files = map[string][]byte{}
	}
	r.files[name] = data
	r.size += len(data)
}

func (r *report) file(name string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files[name]
}

func (r *report) fail(name string, err error) {
	const maxMessage = 2 << 10
	r.mu.Lock()
	defer r.mu.Unlock()
	message := strings.TrimSpace(err.Error())
	if len(message) > maxMessage { // at a space, because a part of a secret may not be recognized
		message = message[:max(0, strings.LastIndexAny(message[:maxMessage], " \n"))] + " ..."
	}
	r.failures = append(r.failures, name+": "+message)
}

// limitedBuffer keeps the end of a text, or a whole document. A part of a document could not be redacted.
type limitedBuffer struct {
	document bool
	data     []byte
	cut      bool
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.document && len(b.data)+len(p) > maxDocument {
		b.cut = true
		return 0, errTooLarge
	}
	b.data = append(b.data, p...)
	if !b.document && len(b.data) > 2*maxText {
		b.data, b.cut = bytes.Clone(b.data[len(b.data)-maxText:]), true
	}
	return len(p), nil
}

// bytes returns the content. A text that was cut starts with a whole line, so that it has no part of a secret.
func (b *limitedBuffer) bytes() []byte {
	if b.document || !b.cut && len(b.data) <= maxText {
		return b.data
	}
	_, lines, _ := bytes.Cut(b.data[len(b.data)-maxText:], []byte("\n"))
	return append([]byte("[earlier lines omitted]\n"), lines...)
}
