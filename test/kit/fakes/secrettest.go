package fakes

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"testing"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/incluster"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/secretwatch"
)

// This file is a fake API server for the Secrets and ConfigMaps of one namespace.

// SecretServer serves lists and watches that select one Secret by name.
type SecretServer struct {
	API     secretwatch.API
	changed bell.Bell

	mu      sync.Mutex // guards the fields below
	secrets map[string]map[string][]byte
	listed  map[string]map[string][]byte // what the last list of each name returned
	status  int
}

// NewSecretServer starts a server that runs until the test ends.
func NewSecretServer(t testing.TB, namespace string) *SecretServer {
	s := &SecretServer{secrets: map[string]map[string][]byte{}, listed: map[string]map[string][]byte{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /api/v1/namespaces/"+namespace+"/secrets", s.serve)
	mux.HandleFunc("GET /api/v1/namespaces/"+namespace+"/configmaps", s.serve)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	s.API = secretwatch.API{Namespace: namespace, Client: incluster.Client{HTTP: server.Client(), Server: server.URL, Token: func() (string, error) { return "token", nil }}}
	return s
}

// Put replaces a Secret's data; nil deletes the Secret.
func (s *SecretServer) Put(name string, data map[string][]byte) {
	s.mu.Lock()
	s.secrets[name] = data
	s.mu.Unlock()
	s.changed.Ring()
}

// Fail makes new requests fail with an HTTP status, or succeed again with 0.
func (s *SecretServer) Fail(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

// WasRead reports whether a client has listed a name.
func (s *SecretServer) WasRead(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, read := s.listed[name]
	return read
}

type object = map[string]any

func (s *SecretServer) serve(w http.ResponseWriter, r *http.Request) {
	name, selected := strings.CutPrefix(r.FormValue("fieldSelector"), "metadata.name=")
	if strings.HasSuffix(r.URL.Path, "/configmaps") {
		name = mesh.ConfigMapSecret(s.API.Namespace, name)
	}
	watching := r.FormValue("watch") == "true"
	s.mu.Lock()
	status := s.status
	if !watching {
		s.listed[name] = s.secrets[name]
	}
	sent := s.listed[name]
	s.mu.Unlock()
	switch {
	case !selected || r.Header.Get("Authorization") != "Bearer token":
		w.WriteHeader(http.StatusBadRequest)
	case status != 0:
		w.WriteHeader(status)
	case watching:
		s.watch(w, r, name, sent)
	case sent == nil:
		_ = json.NewEncoder(w).Encode(object{})
	default:
		_ = json.NewEncoder(w).Encode(object{"items": []object{{"data": encoded(name, sent)}}})
	}
}

// encoded returns the data of a ConfigMap as text. That of a Secret stays bytes, which JSON has in base64.
func encoded(name string, data map[string][]byte) any {
	if _, _, ok := mesh.ParseConfigMapSecret(name); !ok {
		return data
	}
	text := map[string]string{}
	for key, value := range data {
		text[key] = string(value)
	}
	return text
}

func (s *SecretServer) watch(w http.ResponseWriter, r *http.Request, name string, sent map[string][]byte) {
	for range s.changed.Watch(r.Context()) {
		s.mu.Lock()
		now := s.secrets[name]
		s.mu.Unlock()
		if !reflect.DeepEqual(now, sent) {
			kind := "MODIFIED"
			if sent = now; now == nil {
				kind = "DELETED"
			}
			_ = json.NewEncoder(w).Encode(object{"type": kind, "object": object{"data": encoded(name, now)}})
		}
		_ = http.NewResponseController(w).Flush()
	}
}

// TLSSecret returns the data of a new Secret with a self-signed certificate.
func TLSSecret(t testing.TB, host string) map[string][]byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{host}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), "tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
	}
}
