package platform

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/trust/store"
)

// copied are folders whose loss would cost time and no truth: an older copy will do. Where the disk does not last they are copied now and then.
var copied = []string{
	"proxies",             // which certificates are in use: a rotation waits for them
	"keys",                // of those who sign tokens
	"federation/gateways", // the addresses of other clusters' gateways that have names
	"federation/peers",    // what other clusters export: this one starts with all of them dead
}

const (
	// copyEvery is how often it is looked for what has changed.
	copyEvery = time.Minute
	// agedAfter is how long a file's time may differ from its copy's: that of a peer's catalogue says when the peer was last heard.
	agedAfter = 10 * time.Minute
	// maxCopies bounds the files of one folder together, in bytes: other clusters decide how large theirs are.
	maxCopies = 64 << 20
)

// Copies has what was copied last.
type Copies struct {
	behind
	root   string
	keeper store.Keeper
	last   map[string]copiedFile // by path below root
	used   map[string]int64      // bytes of last, by folder
}

type copiedFile struct {
	at   time.Time
	size int64
	sum  [sha256.Size]byte
}

// note has a file's copy be another; the zero value is none.
func (c *Copies) note(path string, f copiedFile) {
	c.used[filepath.Dir(path)] += f.size - c.last[path].size
	if c.last[path] = f; f == (copiedFile{}) {
		delete(c.last, path)
	}
}

// RestoreCopies puts copied files in their places below root, with their times.
func RestoreCopies(root string, keeper store.Keeper) (*Copies, error) {
	c := &Copies{root: root, keeper: keeper, last: map[string]copiedFile{}, used: map[string]int64{}}
	for _, folder := range copied {
		path := filepath.Join(root, folder)
		kept, err := keeper.Files(path)
		if err != nil {
			return nil, err
		}
		if err := os.MkdirAll(path, 0o700); err != nil {
			return nil, err
		}
		for name, data := range kept {
			if len(data) < 8 {
				continue
			}
			one := copiedFile{time.Unix(int64(binary.BigEndian.Uint64(data)), 0), int64(len(data) - 8), sha256.Sum256(data[8:])}
			file := filepath.Join(path, name)
			if err := os.WriteFile(file, data[8:], 0o600); err != nil {
				return nil, fmt.Errorf("restore %s: %w", file, err)
			}
			if err := os.Chtimes(file, one.at, one.at); err != nil {
				return nil, fmt.Errorf("restore %s: %w", file, err)
			}
			c.note(filepath.Join(folder, name), one)
		}
	}
	return c, nil
}

// Run copies what changes until ctx ends, and then what has changed since.
func (c *Copies) Run(ctx context.Context, log *slog.Logger) { c.run(ctx, copyEvery, log, c.copy) }

// Flush copies what has changed. It must not be called while Run runs.
func (c *Copies) Flush(ctx context.Context) error { return c.copy(ctx) }

// Copied reports whether Copies has a directory, given by its path below the root.
func Copied(folder string) bool { return slices.Contains(copied, folder) }

func (c *Copies) copy(ctx context.Context) error {
	var failures []error
	there := map[string]bool{}
	for _, folder := range copied {
		entries, err := os.ReadDir(filepath.Join(c.root, folder))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failures = append(failures, err)
		}
		for _, e := range entries {
			if e.IsDir() || strings.HasPrefix(e.Name(), ".") || ctx.Err() != nil {
				continue
			}
			there[filepath.Join(folder, e.Name())] = true
			if err := c.copyFile(folder, e.Name()); err != nil {
				failures = append(failures, err)
			}
		}
	}
	for path := range c.last {
		if !there[path] && ctx.Err() == nil {
			if err := c.keeper.Forget(filepath.Join(c.root, filepath.Dir(path)), filepath.Base(path)); err != nil {
				failures = append(failures, err)
				continue
			}
			c.note(path, copiedFile{})
		}
	}
	if len(failures) > 1 {
		return fmt.Errorf("%w; and %d more", failures[0], len(failures)-1)
	}
	return errors.Join(failures...)
}

// copyFile copies a file that is another than its copy.
func (c *Copies) copyFile(folder, name string) error {
	path := filepath.Join(c.root, folder, name)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a moment ago it was there
	} else if err != nil {
		return err
	}
	last, known := c.last[filepath.Join(folder, name)]
	if known && info.ModTime().Equal(last.at) {
		return nil
	}
	if c.used[folder]-last.size+info.Size() > maxCopies {
		return fmt.Errorf("%s has %d bytes, so the stored copies of %s would exceed %d MiB", name, info.Size(), folder, maxCopies>>20)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	now := copiedFile{info.ModTime(), int64(len(data)), sha256.Sum256(data)}
	if known && now.sum == last.sum && info.ModTime().Sub(last.at) < agedAfter {
		return nil
	}
	if err := c.keeper.Keep(filepath.Join(c.root, folder), name, append(binary.BigEndian.AppendUint64(nil, uint64(info.ModTime().Unix())), data...)); err != nil {
		return err
	}
	c.note(filepath.Join(folder, name), now)
	return nil
}
