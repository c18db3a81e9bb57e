//go:build long

package rootkey_test

import (
	"crypto/ecdsa"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/vaulttest"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/store"
)

func TestKeyMovesToVaultAndBack(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
	east, west := m.Cluster("east"), m.Cluster("west")
	passphrase := found(t, east, rootkey.Options{})
	west.Join(east.Token("west"))
	local := must(must(store.Open(filepath.Join(east.Dir(), "trust")))(t).ReadKey("root.key"))(t).(*ecdsa.PrivateKey)
	// This also prepares a local key for the next rotation, which that rotation must not use.
	if names := holding(t, local, stored(t, east, west), passphrase); len(names) < 5 {
		t.Fatalf("the search finds a local key only in %q", names)
	}

	configure(east, options)
	awaitCheck(t, east, "warn", "is local", "isthmus trust rotate")
	if got := format(t, east); got != "3" {
		t.Errorf("format %s before a reference is stored, want 3", got)
	}
	rotate(t, east)
	awaitCheck(t, east, "ok", "vault:transit/root:2")
	recovery := func(c *meshtest.Cluster) string {
		return string(must(os.ReadFile(filepath.Join(c.Dir(), "trust", "recovery.age")))(t))
	}
	until(t, "west to hold the new recovery file", func() bool { return recovery(west) == recovery(east) })
	files := stored(t, east, west)
	for _, key := range append(exported(t, v), local) {
		if names := holding(t, key, files, passphrase); len(names) > 0 {
			t.Errorf("a root CA key is in %q", names)
		}
	}
	authority, member, archive := format(t, east), format(t, west), backUpCluster(t, east).Format
	if authority != "4" || member != "3" || archive != 4 {
		t.Errorf("formats: authority %s, member %s, backup %d; want 4, 3, 4", authority, member, archive)
	}
	rotate(t, east)
	awaitCheck(t, east, "ok", "vault:transit/root:3") // the version that the backup names

	options.Location = rootkey.Local
	configure(east, options)
	rotate(t, east)
	awaitCheck(t, east, "")
	if versions := exported(t, v); len(versions) != 3 {
		t.Errorf("Vault has %d key versions, want all 3", len(versions))
	}
	v.Seal()
	configure(east, rootkey.Options{})
	m.Cluster("north").Join(east.Token("north"))
}

func TestFoundingExplainsAWrongSetup(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east := m.Cluster("east")
	v.Write("transit/keys/aes", nil)
	v.Write("sys/policies/acl/wide", map[string]any{"policy": `path "transit/*" { capabilities = ["read", "update"] }`})
	v.Write("sys/policies/acl/keys", map[string]any{"policy": `path "transit/keys/*" { capabilities = ["read", "update"] }`})
	wide := v.TokenFile(time.Hour, "wide")
	for want, change := range map[string]func(*rootkey.VaultOptions){
		"--vault-ca":                      func(o *rootkey.VaultOptions) { o.CA = "" },
		"--vault-token-file":              func(o *rootkey.VaultOptions) { o.TokenFile += "-missing" },
		"vault write transit/keys/typo":   func(o *rootkey.VaultOptions) { o.TokenFile, o.TransitKeys = wide, []string{"transit/typo"} },
		"of type ecdsa-p256":              func(o *rootkey.VaultOptions) { o.TokenFile, o.TransitKeys = wide, []string{"transit/aes"} },
		"policy allows transit/sign/root": func(o *rootkey.VaultOptions) { o.TokenFile = v.TokenFile(time.Hour, "keys") },
	} {
		wrong := options
		change(&wrong.Vault)
		configure(east, wrong)
		for range 3 {
			_, err := initialize(t, east)
			wantError(t, err, rootkey.CodeUnavailable, want)
		}
	}
	for key, want := range map[string]string{"aes": "1", "root": "2"} {
		if got := fmt.Sprint(v.Read("transit/keys/" + key)["latest_version"]); got != want {
			t.Errorf("key %s has version %s after the failed attempts, want %s", key, got, want)
		}
	}
	options.Vault.Address = v.Socket
	found(t, east, options)
	v.Write("transit/keys/root/rotate", nil) // the root CA keeps its version
	east.Restart()
	m.Cluster("west").Join(east.Token("west"))
	awaitCheck(t, east, "ok", "vault:transit/root:3")

	// The manual's commands retire the earlier versions.
	v.Write("transit/keys/root/config", map[string]any{"min_decryption_version": 3, "min_encryption_version": 3})
	v.Write("transit/keys/root/trim", map[string]any{"min_available_version": 3})
	east.Restart()
	awaitCheck(t, east, "ok", "vault:transit/root:3")
}

func TestOutageDelaysOnlyTheAuthority(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]struct {
		begin, end func(*vaulttest.Server)
		reason     string
	}{
		"sealed": {(*vaulttest.Server).Seal, (*vaulttest.Server).Unseal, "unseal Vault"},
		"slow":   {fault(vaulttest.Hang), fault(vaulttest.None), "no response within"},
		"down":   {fault(vaulttest.Down), fault(vaulttest.None), "check that Vault is running"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v, options := transit(t)
			m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
			east, west, north := m.Cluster("east"), m.Cluster("west"), m.Cluster("north")
			found(t, east, options)
			west.Join(east.Token("west"))

			outage.begin(v)
			awaitCheck(t, east, "warn", "joins", outage.reason)
			east.Restart()
			east.Ready()
			token := east.Token("north")
			wantError(t, join(t, north, token), rootkey.CodeUnavailable, outage.reason)
			_, err := east.Federation().EvictCluster(t.Context(), &adminpb.EvictClusterRequest{Cluster: "west"})
			wantError(t, err, rootkey.CodeUnavailable, outage.reason)
			awaitCheck(t, east, "warn", "joins", outage.reason)
			east.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true})
			east.Renew(must(east.Identity(t.Context(), "shop", "client"))(t))
			until(t, "the new pod's export", func() bool { return west.Knows(mesh.ServiceName{Namespace: "shop", Name: "reviews"}, "east") })
			must(east.Federation().BlockCluster(t.Context(), &adminpb.BlockClusterRequest{Cluster: "west"}))(t)

			outage.end(v)
			awaitCheck(t, east, "ok")
			north.Join(token)
		})
	}
}

func fault(f vaulttest.Fault) func(*vaulttest.Server) {
	return func(v *vaulttest.Server) { v.SetFault(f) }
}

func TestRotationContinuesAfterAnOutage(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	found(t, east, options)
	west.Join(east.Token("west"))
	epoch := status(t, east).GetEpoch()
	must(east.Trust().RotateRoot(t.Context(), &adminpb.RotateRootRequest{SoakMs: 15_000}))(t)
	until(t, "the soak phase", func() bool { return status(t, west).GetPhase() == "soak" })
	v.SetFault(vaulttest.Hang)
	until(t, "the next phase to wait for Vault", v.Hanging)
	east.Restart()
	east.Ready()
	if phase := status(t, east).GetPhase(); phase != "soak" {
		t.Errorf("phase %s without Vault, want soak", phase)
	}
	v.SetFault(vaulttest.None)
	until(t, "the end of the rotation", func() bool { s := status(t, west); return s.GetPhase() == "idle" && s.GetEpoch() > epoch })
}

func TestAuthorityIsRestoredOnlyWhereTheKeyIsReachable(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
	east, west := m.Cluster("east"), m.Cluster("west")
	passphrase := found(t, east, options)
	west.Join(east.Token("west"))
	request := &adminpb.RestoreAuthorityRequest{File: backUpAuthority(t, east), Passphrase: passphrase, TimeoutMs: 60_000}
	rotate(t, east) // the backup names this root CA's key, too
	east.Stop()
	restore := func(o rootkey.Options) error {
		configure(west, o)
		_, err := west.Trust().RestoreAuthority(t.Context(), request)
		return err
	}
	wantError(t, restore(rootkey.Options{}), rootkey.CodeNotConfigured, `cluster "west"`, "--vault-address")
	other := options
	other.Vault.TransitKeys = []string{"transit/other"}
	wantError(t, restore(other), rootkey.CodeNotConfigured, "add transit/root to --vault-transit-key")
	// Another Vault has a key of the same name and version.
	second, other := transit(t)
	second.Write("transit/keys/root/rotate", nil)
	second.Write("transit/keys/root/rotate", nil)
	wantError(t, restore(other), rootkey.CodeUnavailable, "does not match")
	v.Seal()
	wantError(t, restore(options), rootkey.CodeUnavailable, "unseal Vault")
	if s := status(t, west); s.GetAuthority() != "east" || format(t, west) != "3" {
		t.Fatalf("failed restores left authority %s and format %s", s.GetAuthority(), format(t, west))
	}
	v.Unseal()
	if err := restore(options); err != nil {
		t.Fatal(err)
	}
	m.Cluster("north").Join(west.Token("north"))
}

func TestClusterRestoreWaitsForTheKey(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east := m.Cluster("east")
	found(t, east, options)
	archive, term := backUpCluster(t, east), status(t, east).GetTerm()
	east.Stop()
	if err := os.RemoveAll(east.Dir()); err != nil {
		t.Fatal(err)
	}
	if err := archive.Restore(east.Dir(), false, time.Now()); err != nil {
		t.Fatal(err)
	}
	configure(east, rootkey.Options{})
	awaitCheck(t, east, "fail", "--vault-address")
	v.Seal()
	configure(east, options)
	awaitCheck(t, east, "warn", "unseal Vault")
	east.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews"})
	v.Unseal()
	until(t, "a new term", func() bool { return status(t, east).GetTerm() > term })
	awaitCheck(t, east, "ok")
	m.Cluster("west").Join(east.Token("west"))
}
