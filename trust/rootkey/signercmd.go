package rootkey

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// This file reaches root CA keys in an HSM or a cloud KMS through a program of the operator's.
//
// The program runs without a shell, in one of three ways, and reports a failure by its exit status and standard error:
//
//	PROGRAM create          prints the ID of a new ECDSA P-256 key
//	PROGRAM public-key ID   prints that key's SubjectPublicKeyInfo, as PEM or DER
//	PROGRAM sign ID         reads a SHA-256 digest of 32 bytes, and prints the signature

// maxOutput limits what is kept of each output stream, in bytes.
const maxOutput = 4 << 10

// Program is the absolute path of a signer command. It implements rootkey.Store.
type Program string

// Create implements rootkey.Store.
func (p Program) Create(ctx context.Context) (string, crypto.PublicKey, error) {
	out, err := p.run(ctx, nil, "create")
	if err != nil {
		return "", nil, err
	}
	id := strings.TrimSpace(string(out))
	if err := CheckID(id); err != nil {
		return "", nil, hint.Wrapf(err, "%s create must print only the key's ID on standard output", p)
	}
	der, err := p.run(ctx, nil, "public-key", id)
	if err != nil {
		return "", nil, err
	}
	if block, _ := pem.Decode(der); block != nil {
		der = block.Bytes
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return "", nil, hint.Wrap(fmt.Errorf("%s public-key %s printed no public key", p, id), "print a SubjectPublicKeyInfo, as PEM or DER")
	}
	return id, public, nil
}

// Sign implements rootkey.Store. Package rootkey has checked id.
func (p Program) Sign(ctx context.Context, id string, digest []byte) ([]byte, error) {
	return p.run(ctx, digest, "sign", id)
}

func (p Program) run(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	var stdout, stderr capped
	cmd := exec.CommandContext(ctx, string(p), args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(input), &stdout, &stderr
	// A script's children end with it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) { // it succeeded, and left a daemon that holds its output open
		err = nil
	}
	if err == nil && stdout.exceeded {
		err = fmt.Errorf("it printed more than %d bytes", maxOutput)
	}
	if err == nil {
		return stdout.data, nil
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if reason := strings.Join(strings.Fields(string(stderr.data)), " "); reason != "" {
		err = fmt.Errorf("%w: %.300q", err, reason)
	}
	return nil, hint.Wrap(fmt.Errorf("%s %s failed: %w", p, args[0], err),
		"run the signer command as the control plane's user to find the cause")
}

// capped keeps the first maxOutput bytes.
type capped struct {
	data     []byte
	exceeded bool
}

func (c *capped) Write(p []byte) (int, error) {
	n := min(len(p), maxOutput-len(c.data))
	c.data, c.exceeded = append(c.data, p[:n]...), c.exceeded || n < len(p)
	return len(p), nil
}
