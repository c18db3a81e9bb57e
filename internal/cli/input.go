package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

// ReadMost reads a file, or stdin for "-", but no more than one byte beyond most: it is then refused as too long.
func (g *Globals) ReadMost(path string, most int64) ([]byte, error) {
	in := g.In
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	return io.ReadAll(io.LimitReader(in, most+1))
}

// Read is ReadMost for a configuration file, with errors that say so.
func (g *Globals) Read(name string, most int64) ([]byte, error) {
	raw, err := g.ReadMost(name, most)
	switch {
	case err == nil:
		return raw, nil
	case name == "-":
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	return nil, hint.Code(fmt.Errorf("read configuration: %w", err), "unreadable_file")
}

// ReadSecret reads a secret from a file, or standard input for "-"; "" is no secret. Secrets are no arguments: those can
// be seen by every user of the machine.
func (g *Globals) ReadSecret(what, path string) (string, error) {
	var raw []byte
	var err error
	switch path {
	case "":
		return "", nil
	case "-":
		raw, err = io.ReadAll(g.In)
	default:
		raw, err = os.ReadFile(path)
	}
	if err != nil {
		return "", hint.Code(fmt.Errorf("read the %s: %w", what, err), "unreadable_file")
	}
	secret := strings.TrimSpace(string(raw))
	if secret == "" {
		return "", exit.Usagef("the %s in %s is empty", what, path)
	}
	return secret, nil
}

// Confirm asks on the terminal, and returns an error unless the answer is yes.
func (g *Globals) Confirm(ctx context.Context, question string) error {
	fmt.Fprintf(g.Printer.Err, "%s [y/N] ", question)
	answer := make(chan string, 1)
	// A terminal's read cannot be ended: where ctx ends first, the program ends with it.
	go func() {
		line, _ := bufio.NewReader(g.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case a := <-answer:
		if a == "y" || a == "yes" {
			return nil
		}
		return hint.Wrap(hint.Code(errors.New("not confirmed"), "declined"), "nothing was changed; pass --yes to skip the confirmation")
	}
}
