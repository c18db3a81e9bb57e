//go:build long

package rootkey_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/vaulttest"
	"isthmus.dev/isthmus/trust/rootkey"
)

// hsm is a SoftHSM token behind the signer command that the project ships.
type hsm struct {
	t                *testing.T
	dir, environment string
}

func newHSM(t *testing.T) *hsm {
	t.Helper()
	h, tools := &hsm{t: t, dir: t.TempDir()}, vaulttest.Tool(t, "softhsm.sh")
	h.environment = fmt.Sprintf("export PATH='%[1]s':$PATH LD_LIBRARY_PATH='%[1]s' PKCS11_MODULE='%[1]s/libsofthsm2.so' "+
		"SOFTHSM2_CONF='%[2]s/softhsm.conf' PKCS11_TOKEN=isthmus PKCS11_PIN_FILE='%[2]s/pin'\n", tools, h.dir)
	h.write("softhsm.conf", "directories.tokendir = "+t.TempDir()+"\n")
	h.write("pin", "123456\n")
	h.write("signer", "#!/bin/sh\n"+h.environment+"exec '"+must(filepath.Abs("../../deploy/signer/pkcs11.sh"))(t)+"' \"$@\"\n")
	h.run(`softhsm2-util --module "$PKCS11_MODULE" --init-token --free --label isthmus --so-pin 654321 --pin 123456`)
	return h
}

func (h *hsm) write(name, text string) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o700); err != nil {
		h.t.Fatal(err)
	}
}

func (h *hsm) run(script string) string {
	h.t.Helper()
	out, err := exec.Command("sh", "-c", h.environment+script).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func TestKeyMovesFromAnHSMToVault(t *testing.T) {
	t.Parallel()
	h := newHSM(t)
	command := rootkey.Options{Command: filepath.Join(h.dir, "signer")}
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
	east, west := m.Cluster("east"), m.Cluster("west")
	passphrase := found(t, east, command)
	west.Join(east.Token("west"))
	awaitCheck(t, east, "ok", "command:")
	file := backUpAuthority(t, east)

	h.write("pin", "000000\n")
	awaitCheck(t, east, "warn", "CKR_PIN_INCORRECT")
	h.write("pin", "123456\n")

	east.Stop()
	request := &adminpb.RestoreAuthorityRequest{File: file, Passphrase: passphrase, TimeoutMs: 60_000}
	_, err := west.Trust().RestoreAuthority(t.Context(), request)
	wantError(t, err, rootkey.CodeNotConfigured, "--root-key-command")
	_, both := transit(t)
	both.Command, both.Location = command.Command, rootkey.Vault
	configure(west, both)
	must(west.Trust().RestoreAuthority(t.Context(), request))(t)
	east.Start()
	until(t, "east to follow", func() bool { return status(t, east).GetAuthority() == "west" })
	rotate(t, west)
	awaitCheck(t, west, "ok", "vault:transit/root:2")
	m.Cluster("north").Join(west.Token("north"))

	// The retired key and the one that the backup prepared remain.
	keys := h.run(`pkcs11-tool --module "$PKCS11_MODULE" --token-label isthmus --login --pin 123456 --list-objects --type privkey`)
	if strings.Count(keys, "never extractable") != 2 {
		t.Errorf("want 2 keys that were never extractable, got:\n%s", keys)
	}
}
