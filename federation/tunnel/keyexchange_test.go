package tunnel

import (
	"crypto/tls"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestControlPlanesAgreeOnPostQuantumKeyExchange(t *testing.T) {
	f := newFixture(t, nil)
	conn, err := f.dialer.Dial(t.Context(), east, mesh.ALPNGossip)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	secured, ok := conn.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		t.Fatalf("%T has no TLS state", conn)
	}
	if got := secured.ConnectionState().CurveID; got != tls.X25519MLKEM768 {
		t.Errorf("the key exchange is %v, want X25519MLKEM768", got)
	}
}
