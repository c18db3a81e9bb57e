package platform

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"isthmus.dev/isthmus/trust/store"
)

// This file is what a control plane leaves to the next one where no disk outlives it, beside keys and documents, which
// trust/store writes through. All of it goes to a [store.Keeper], each thing as seldom as its loss allows:
//
//	succession.go  the number of the leader: once, before it signs
//	allocated.go   virtual addresses before they are used, slots behind
//	copies.go      what only saves time: each minute

// RevisionFile has the number of the latest leader.
const RevisionFile = "revision"

// Succeed counts one more leader in a folder, and gives its number. Of two that believe to be the next, one cannot write it.
func Succeed(dir *store.Dir) (uint64, error) {
	var last uint64
	text, err := dir.Read(RevisionFile)
	if err == nil {
		last, err = strconv.ParseUint(string(text), 10, 64)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("update the leader counter: %w", err)
	}
	return last + 1, Advance(dir, last+1)
}

// Advance writes a number down: those of later leaders are higher.
func Advance(dir *store.Dir, to uint64) error {
	return dir.Write(RevisionFile, strconv.AppendUint(nil, to, 10))
}
