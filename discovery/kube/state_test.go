package kube

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/internal/hint"
)

// secrets is an API server that has Secrets, with versions. Real ones keep the state in the checks of hack/kube.
type secrets struct {
	mu      sync.Mutex
	version int
	all     map[string]*corev1.Secret
	mute    bool // writes count, and are answered as failures
}

func (s *secrets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	answer := func(code int, object runtime.Object) {
		text, err := runtime.Encode(apiservertest.Codecs.LegacyCodec(corev1.SchemeGroupVersion), object)
		if err != nil {
			panic(err)
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		w.Write(text)
	}
	refuse := func(code int32, reason metav1.StatusReason) {
		answer(int(code), &metav1.Status{Status: metav1.StatusFailure, Code: code, Reason: reason, Message: string(reason)})
	}
	name := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/isthmus-system/secrets"), "/")
	body, _ := io.ReadAll(r.Body)
	now := s.all[name]
	switch r.Method {
	case http.MethodGet:
		if name != "" && now == nil {
			refuse(http.StatusNotFound, metav1.StatusReasonNotFound)
			return
		} else if name != "" {
			answer(http.StatusOK, now)
			return
		}
		list := &corev1.SecretList{}
		for _, one := range s.all {
			list.Items = append(list.Items, *one)
		}
		answer(http.StatusOK, list)
	case http.MethodDelete:
		delete(s.all, name)
		answer(http.StatusOK, &metav1.Status{Status: metav1.StatusSuccess})
	default:
		var in corev1.Secret
		if err := runtime.DecodeInto(apiservertest.Codecs.UniversalDeserializer(), body, &in); err != nil {
			panic(err)
		}
		switch {
		case r.Method == http.MethodPost && s.all[in.Name] != nil:
			refuse(http.StatusConflict, metav1.StatusReasonAlreadyExists)
			return
		case r.Method == http.MethodPut && now == nil:
			refuse(http.StatusNotFound, metav1.StatusReasonNotFound)
			return
		case r.Method == http.MethodPut && now.ResourceVersion != in.ResourceVersion:
			refuse(http.StatusConflict, metav1.StatusReasonConflict)
			return
		}
		s.version++
		in.ResourceVersion = strconv.Itoa(s.version)
		s.all[in.Name] = &in
		if s.mute {
			refuse(http.StatusGatewayTimeout, metav1.StatusReasonTimeout)
			return
		}
		answer(http.StatusOK, &in)
	}
}

// withSecrets starts a server; what is opened has read what there is.
func withSecrets(t *testing.T) (*secrets, *Client, func() *State) {
	server := &secrets{all: map[string]*corev1.Secret{}}
	at := httptest.NewServer(server)
	t.Cleanup(at.Close)
	client, err := newClient(&rest.Config{Host: at.URL, QPS: -1})
	if err != nil {
		t.Fatal(err)
	}
	return server, client, func() *State {
		t.Helper()
		s := client.State("/state")
		if _, err := s.Files("/state/none"); err != nil {
			t.Fatal(err)
		}
		return s
	}
}

// TestState: who knows the newest state writes it, and nobody else; what was damaged is said, and never taken for nothing.
func TestState(t *testing.T) {
	server, client, open := withSecrets(t)
	first := open()
	if err := errors.Join(first.Keep("/state/trust", "key.pem", []byte("1")), first.Keep("/state/trust", "key.pem", []byte("2")), first.Keep("/state/trust/tokens", "a", nil)); err != nil {
		t.Fatal(err)
	}
	second := open()
	if err := second.Keep("/state/trust", "key.pem", []byte("3")); err != nil {
		t.Fatal(err)
	}
	for why, err := range map[string]error{
		"a write over what it has not seen": first.Keep("/state/trust", "key.pem", []byte("4")),
		"a new file that is there already":  client.stale("/state").Keep("/state/trust", "key.pem", nil),
		"more than is kept":                 first.Keep("/state/trust", "big", make([]byte, maxKept+1)),
		"a name that no Secret has":         first.Keep("/state/trust", "Key_1", nil),
	} {
		if err == nil {
			t.Errorf("%s succeeds", why)
		}
	}
	if err := first.Keep("/state/trust", "key.pem", nil); !errors.Is(err, ErrOvertaken) || hint.Of(err) == "" {
		t.Errorf("who was overtaken is told %v", err)
	}
	if err := errors.Join(first.Fence("/state/trust/key.pem"), first.Keep("/state/trust", "new", nil)); !errors.Is(err, ErrOvertaken) {
		t.Errorf("behind a fence that another has written, a new file: %v", err)
	}
	if err := first.Watch(t.Context()); !errors.Is(err, ErrOvertaken) {
		t.Errorf("who was overtaken goes on: %v", err)
	}
	files, err := open().Files("/state/trust")
	if err != nil || len(files) != 1 || string(files["key.pem"]) != "3" {
		t.Errorf("the folder has %q, %v", files, err)
	}
	if err := errors.Join(second.Forget("/state/trust", "key.pem"), second.Forget("/state/trust", "key.pem")); err != nil || len(server.all) != 1 {
		t.Errorf("forgotten: %v, %d left", err, len(server.all))
	}

	for _, secret := range server.all {
		secret.Data[stateKey] = secret.Data[stateKey][:5]
	}
	if _, err := client.State("/state").Files(filepath.Join("/state", "trust")); hint.CodeOf(err) != "state_damaged" {
		t.Errorf("a Secret that was cut short: %v", err)
	}
}

// TestParts: a file that no Secret has room for is replaced as a whole, and leaves nothing behind.
func TestParts(t *testing.T) {
	server, _, open := withSecrets(t)
	s := open()
	for _, parts := range []int{3, 3, 2, 1} {
		want := noise((parts-1)*maxPart + 1000)
		if err := s.Keep("/state/documents", "big", []byte(want)); err != nil || len(server.all) != parts {
			t.Fatalf("%d Secrets, %v; want %d", len(server.all), err, parts)
		}
		if files, err := open().Files("/state/documents"); err != nil || string(files["big"]) != want {
			t.Fatalf("of %d parts: %d bytes, %v; want %d", parts, len(files["big"]), err, len(want))
		}
	}
}

func TestOnlyTheLeaderChangesStateByReading(t *testing.T) {
	server, client, open := withSecrets(t)
	want := noise(maxPart + 1000)
	if err := open().Keep("/state/leader", "big", []byte(want)); err != nil {
		t.Fatal(err)
	}
	server.all["orphan"] = &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "orphan", Labels: map[string]string{stateLabel: statePart}}}
	leader := open()
	if got, err := client.StateFile(t.Context(), "leader/big"); err != nil || string(got) != want || len(server.all) != 3 {
		t.Errorf("read %d bytes, %v, and left %d Secrets; want %d bytes and 3 Secrets", len(got), err, len(server.all), len(want))
	}
	if got, err := client.StateFile(t.Context(), "leader/missing"); got != nil || err != nil {
		t.Errorf("a missing file: %q, %v", got, err)
	}
	if err := leader.Fence("/state/leader/big"); err != nil || len(server.all) != 2 || server.all["orphan"] != nil {
		t.Errorf("the leader left %d Secrets, %v; want the orphaned part deleted", len(server.all), err)
	}
	delete(server.all, leader.heads["leader/big"].following()[0])
	if _, err := client.StateFile(t.Context(), "leader/big"); hint.CodeOf(err) != "state_damaged" {
		t.Errorf("a file without its second part: %v", err)
	}
}

// TestLostAnswer: a write that counted though it failed is not taken for that of another control plane.
func TestLostAnswer(t *testing.T) {
	server, _, open := withSecrets(t)
	s := open()
	for _, name := range []string{"written", "written", "forgotten"} {
		server.mute = true
		if err := s.Keep("/state/trust", name, []byte("lost")); err == nil {
			t.Fatal("the write is answered")
		}
		server.mute = false
		if err := errors.Join(s.Keep("/state/trust", "written", []byte("next")), s.Forget("/state/trust", "forgotten")); err != nil {
			t.Fatal(err)
		}
	}
	if files, err := open().Files("/state/trust"); err != nil || len(files) != 1 || string(files["written"]) != "next" {
		t.Errorf("the folder has %q, %v", files, err)
	}
}

func TestDamagedFile(t *testing.T) {
	for want, damage := range map[string]func(*corev1.Secret){
		"was modified":  func(s *corev1.Secret) { s.Data[stateKey] = pack([]byte("other")) },
		"has more than": func(s *corev1.Secret) { s.Data[stateKey] = pack(make([]byte, maxKept+1)) },
		"is missing":    func(s *corev1.Secret) { s.Annotations[stateParts] = "1" },
		"it belongs to": func(s *corev1.Secret) { s.Annotations[statePath] = "../other" },
	} {
		all, err := secretsOf("trust/key", []byte("key"))
		if err != nil {
			t.Fatal(err)
		}
		damage(all[0])
		if _, err := fileOf(all[0], nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// stale is a state that has read nothing.
func (c *Client) stale(root string) *State {
	s := c.State(root)
	s.heads, s.files = map[string]head{}, map[string][]byte{}
	return s
}

// noise does not become smaller when it is packed.
func noise(n int) string {
	out, x := make([]byte, n), uint32(1)
	for i := range out {
		x = x*1664525 + 1013904223
		out[i] = byte(x >> 24)
	}
	return string(out)
}
