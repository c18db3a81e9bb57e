package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
)

// ReadMost reads a file, or stdin for "-", but no more than one byte beyond most: it is then refused as too long.
// A signal ends the wait for a pipe or a terminal.
func (g *Globals) ReadMost(path string, most int64) ([]byte, error) {
	var data []byte
	done := make(chan error, 1)
	// A blocked open or read cannot be cancelled, so after a signal the goroutine ends with the process.
	go func() {
		var err error
		data, err = g.readMost(path, most)
		done <- err
	}()
	select {
	case err := <-done:
		return data, err
	case <-g.interrupted:
		return nil, errInterrupted
	}
}

func (g *Globals) readMost(path string, most int64) ([]byte, error) {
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

// Read is ReadMost for a configuration file. It fails if the file has more than most bytes.
func (g *Globals) Read(name string, most int64) ([]byte, error) {
	raw, err := g.ReadMost(name, most)
	switch {
	case errors.Is(err, errInterrupted):
		return nil, err
	case err != nil && name == "-":
		return nil, fmt.Errorf("read standard input: %w", err)
	case err != nil:
		return nil, hint.Code(fmt.Errorf("read configuration: %w", err), "unreadable_file")
	case int64(len(raw)) > most && name == "-":
		return nil, tooLarge("standard input is", most)
	case int64(len(raw)) > most:
		return nil, tooLarge(name+" is", most)
	}
	g.inputs = append(g.inputs, raw)
	return raw, nil
}

func tooLarge(subject string, limit int64) error {
	return hint.Wrap(hint.Code(fmt.Errorf("%s larger than %d MiB", subject, limit>>20), "too_large"),
		"split the input into several files, for example by namespace, and run the command once for each")
}

// maxSecret limits the size of a file with a token or a passphrase.
const maxSecret = 1 << 20

// ReadToken reads a token from a file, or from standard input for "-", as [textfile.Token] does.
func (g *Globals) ReadToken(what, path string) (string, error) {
	raw, err := g.readSecret(what, path)
	if err != nil {
		return "", err
	}
	token, err := textfile.Token(raw)
	if err != nil {
		return "", hint.Wrap(exit.Usagef("read the %s in %s: %v", what, path, err), "save only the token, on one line, as UTF-8 text")
	}
	if token == "" {
		return "", exit.Usagef("the %s in %s is empty", what, path)
	}
	return token, nil
}

func (g *Globals) readSecret(what, path string) ([]byte, error) {
	raw, err := g.ReadMost(path, maxSecret)
	switch {
	case errors.Is(err, errInterrupted):
		return nil, err
	case err != nil:
		return nil, hint.Code(fmt.Errorf("read the %s: %w", what, err), "unreadable_file")
	case len(raw) > maxSecret:
		return nil, exit.Usagef("the %s in %s is larger than %d MiB", what, path, maxSecret>>20)
	}
	return raw, nil
}

// ReadSecret reads a secret from a file, or standard input for "-"; "" is no secret. Secrets are no arguments: those can
// be seen by every user of the machine.
func (g *Globals) ReadSecret(what, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	raw, err := g.readSecret(what, path)
	if err != nil {
		return "", err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil {
		return "", exit.Usagef("read the %s in %s: %v", what, path, err)
	}
	secret := strings.TrimSpace(string(text))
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
