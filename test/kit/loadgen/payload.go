package loadgen

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"
)

// Marker occurs every 32 bytes in a call's payload, so a packet capture can tell whether calls travel in plaintext.
const Marker = "isthmus-payload:"

// NoClose is in the error of a call whose payload arrived whole, but was not followed by the end of the stream.
const NoClose = "every byte arrived, but no close"

const (
	chunkSize = 32 << 10
	// SlowTime is how long a slow reader or writer pauses in all, over its first slowChunks chunks.
	SlowTime   = 400 * time.Millisecond
	slowChunks = 4
)

var errCorrupt = errors.New("the bytes differ from those that were sent")

// payload is the body of a call or of its response. Every block depends on the call and on its position.
type payload struct {
	id, size int
	slow     bool
}

// chunks passes the payload to f, in order.
func (p payload) chunks(f func([]byte) error) error {
	buf := make([]byte, 0, min(p.size, chunkSize)+32)
	for offset := 0; offset < p.size; offset += chunkSize {
		n := min(chunkSize, p.size-offset)
		for buf = buf[:0]; len(buf) < n; {
			buf = append(buf, Marker...)
			buf = binary.BigEndian.AppendUint64(buf, uint64(p.id))
			buf = binary.BigEndian.AppendUint64(buf, uint64(offset+len(buf)))
		}
		if err := f(buf[:n]); err != nil {
			return err
		}
		if p.slow && offset < slowChunks*chunkSize {
			time.Sleep(SlowTime / slowChunks)
		}
	}
	return nil
}

func (p payload) write(w io.Writer) error {
	return p.chunks(func(b []byte) error {
		_, err := w.Write(b)
		return err
	})
}

// verify reads the payload. It returns errCorrupt for wrong bytes, and another error for missing ones.
func (p payload) verify(r io.Reader) error {
	got := make([]byte, min(p.size, chunkSize))
	return p.chunks(func(want []byte) error {
		n, err := io.ReadFull(r, got[:len(want)])
		if !bytes.Equal(got[:n], want[:n]) {
			return errCorrupt
		}
		if err != nil {
			return fmt.Errorf("read the payload: %w", err)
		}
		return nil
	})
}

// verifyAll is verify for a stream that must end after the payload.
func (p payload) verifyAll(r io.Reader) error {
	if err := p.verify(r); err != nil {
		return err
	}
	return verifyEnd(r)
}

func verifyEnd(r io.Reader) error {
	switch n, err := io.Copy(io.Discard, r); {
	case n > 0:
		return errCorrupt
	case err != nil:
		return fmt.Errorf("%s: %w", NoClose, err)
	}
	return nil
}
