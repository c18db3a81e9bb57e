package envoy

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/proxy/proxytest"
)

// fakeAdmin serves an Envoy's admin socket by a function, and gives the way to talk to it.
func fakeAdmin(t *testing.T, serve http.HandlerFunc) Inspector {
	t.Helper()
	dir, err := os.MkdirTemp("", "isthmus")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "envoy.sock")
	listener := proxytest.Must(net.Listen("unix", socket))(t)
	server := &http.Server{Handler: serve}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	t.Cleanup(func() { server.Close(); <-ended })
	admin := NewAdmin(socket)
	t.Cleanup(admin.client.CloseIdleConnections)
	return Inspector{Admin: admin}
}

// answerTo puts a question and gives what came back: the page, the reason why there is none, and the number of parts.
func answerTo(t *testing.T, e Inspector, ctx context.Context, q *workloadpb.Question) (page, reason string, parts int) {
	t.Helper()
	q.Id = 7
	var zipped bytes.Buffer
	last := false
	if err := e.answer(ctx, q, func(a *workloadpb.Answer) error {
		if last || a.GetId() != 7 || len(a.GetPart()) > partSize {
			t.Errorf("question %d, after the last part %v, %d bytes", a.GetId(), last, len(a.GetPart()))
		}
		if a.GetSilent() != strings.HasPrefix(a.GetError(), "envoy is not responding") {
			t.Errorf("silent is %v: %s", a.GetSilent(), a.GetError())
		}
		zipped.Write(a.GetPart())
		last, reason, parts = a.GetLast(), a.GetError(), parts+1
		return nil
	}); err != nil || !last {
		t.Fatalf("the last part has come: %v; %v", last, err)
	}
	if reason != "" {
		return "", reason, parts
	}
	text, err := io.ReadAll(proxytest.Must(gzip.NewReader(&zipped))(t))
	if err != nil {
		t.Fatal(err)
	}
	return string(text), "", parts
}

func pemKey() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: make([]byte, 100)})
}

// TestAnswer: what Envoy's admin says becomes an answer or a reason, whatever it is.
func TestAnswer(t *testing.T) {
	noise := make([]byte, 300<<10)
	_, _ = rand.Read(noise)
	large := base64.StdEncoding.EncodeToString(noise)
	text := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	tests := []struct {
		why          string
		subject      workloadpb.Subject
		serve        http.HandlerFunc
		page, reason string // reason: a part of it
		parts        int    // at least
	}{
		{"a page", workloadpb.Subject_SUBJECT_ALL, text(200, `{"configs":[{}]}`), `{"configs":[{}]}`, "", 2},
		{"a page of several parts", workloadpb.Subject_SUBJECT_ALL, text(200, large), large, "", 6},
		{"no thing of that kind", workloadpb.Subject_SUBJECT_ROUTES, text(400, "FieldMask x could not be successfully applied to any configs."), `{"configs":[]}`, "", 2},
		{"Envoy refuses, with its usage", workloadpb.Subject_SUBJECT_LOGGERS, text(400, "error: unknown logger name\n\nusage: /logging"), "", "envoy returned HTTP 400: error: unknown logger name", 1},
		{"Envoy is not well", workloadpb.Subject_SUBJECT_ALL, text(503, ""), "", "envoy returned HTTP 503", 1},
		{"a subject of a later release", 99, text(200, "x"), "", "older release", 1},
		{"a page without end", workloadpb.Subject_SUBJECT_ALL, func(w http.ResponseWriter, _ *http.Request) {
			for chunk := make([]byte, 1<<20); ; {
				if _, err := w.Write(chunk); err != nil {
					return
				}
			}
		}, "", "exceeds 64 MiB", 1},
		{"Envoy goes in the middle", workloadpb.Subject_SUBJECT_ALL, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "{")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}, "", "envoy is not responding", 1},
		{"a private key", workloadpb.Subject_SUBJECT_SECRETS, text(200, string(pemKey())), "", "private key", 1},
		{"a private key in base64", workloadpb.Subject_SUBJECT_SECRETS, text(200, `{"inline_bytes":"`+base64.StdEncoding.EncodeToString(pemKey())+`"}`), "", "private key", 1},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			page, reason, parts := answerTo(t, fakeAdmin(t, test.serve), t.Context(), &workloadpb.Question{Subject: test.subject})
			if page != test.page || test.reason == "" != (reason == "") || !strings.Contains(reason, test.reason) || parts < test.parts || strings.Contains(reason, "\n") {
				t.Errorf("got %.80q, %q in %d parts; want %.80q, %q in %d", page, reason, parts, test.page, test.reason, test.parts)
			}
		})
	}
	t.Run("Envoy stands still", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		e := fakeAdmin(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		if _, reason, _ := answerTo(t, e, ctx, &workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_ALL}); reason != "envoy is not responding: timed out after 8s" {
			t.Errorf("reason %q", reason)
		}
	})
	t.Run("Envoy does not run", func(t *testing.T) {
		e := Inspector{Admin: &Admin{client: &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("connection refused")
		}}}}}
		if _, reason, _ := answerTo(t, e, t.Context(), &workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LOGGERS}); reason != "envoy is not responding: connection refused" {
			t.Errorf("reason %q", reason)
		}
	})
	t.Run("nobody takes the answer", func(t *testing.T) {
		gone := errors.New("gone")
		if err := fakeAdmin(t, text(200, large)).answer(t.Context(), &workloadpb.Question{Subject: 1}, func(*workloadpb.Answer) error { return gone }); !errors.Is(err, gone) {
			t.Errorf("got %v", err)
		}
	})
}

// TestLevels: the named ones in one request, before and after every logger, and nothing that is no word in any.
func TestLevels(t *testing.T) {
	tests := []struct {
		why    string
		levels map[string]string
		want   string // the requests
		reason string
	}{
		{"none is set", nil, "POST /logging", ""},
		{"every logger", map[string]string{"": "debug"}, "POST /logging?level=debug POST /logging", ""},
		{"some", map[string]string{"router": "info", "http": "debug"}, "POST /logging?paths=http:debug,router:info POST /logging", ""},
		{"some otherwise than all", map[string]string{"http": "debug", "": "warning"}, "POST /logging?paths=http:debug POST /logging?level=warning POST /logging?paths=http:debug POST /logging", ""},
		{"a level that is a query", map[string]string{"http": "debug&x=1"}, "", "invalid logger or log level"},
		{"a logger that is a query", map[string]string{"http:x,y": "debug"}, "", "invalid logger or log level"},
		{"no level", map[string]string{"": ""}, "", "invalid logger or log level"},
	}
	for _, test := range tests {
		var requests []string
		e := fakeAdmin(t, func(_ http.ResponseWriter, r *http.Request) {
			requests = append(requests, r.Method+" "+r.URL.RequestURI())
		})
		_, reason, _ := answerTo(t, e, t.Context(), &workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LOGGERS, Levels: test.levels})
		if got := strings.Join(requests, " "); got != test.want || !strings.Contains(reason, test.reason) || (reason == "") != (test.reason == "") {
			t.Errorf("%s: %s, reason %q; want %s, %q", test.why, got, reason, test.want, test.reason)
		}
	}
}

// TestOwnLevels: the agent's loggers stand among Envoy's, and are set by the same list; Envoy hears nothing of them.
func TestOwnLevels(t *testing.T) {
	for _, test := range []struct {
		why       string
		levels    map[string]string
		asked     string
		own, more string
	}{
		{"nothing", nil, "POST /logging", "info", ""},
		{"the agent's", map[string]string{"agent": "debug"}, "POST /logging", "debug", ""},
		{"all", map[string]string{"": "warning"}, "POST /logging?level=warning POST /logging", "warning", ""},
		{"Envoy's", map[string]string{"http": "debug"}, "POST /logging?paths=http:debug POST /logging", "info", ""},
		{"one that there is not", map[string]string{"agent_x": "debug"}, "", "info", `unknown subsystem "agent_x"; use one of agent`},
	} {
		var requests []string
		e := fakeAdmin(t, func(w http.ResponseWriter, r *http.Request) {
			requests = append(requests, r.Method+" "+r.URL.RequestURI())
			_, _ = io.WriteString(w, "active loggers:\n  http: info\n")
		})
		e.Levels = loglevel.New(io.Discard, slog.LevelInfo)
		e.Levels.Logger("agent")
		page, reason, _ := answerTo(t, e, t.Context(), &workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LOGGERS, Levels: test.levels})
		want := "active loggers:\n  http: info\n  agent: " + test.own + "\n"
		if test.more != "" {
			want = ""
		}
		if got := strings.Join(requests, " "); got != test.asked || page != want || reason != test.more || e.Levels.All()["agent"] != test.own {
			t.Errorf("%s: %s, %q, %q; want %s, %q, %q", test.why, got, page, reason, test.asked, want, test.more)
		}
	}
}

// TestKeyless: a key is found wherever it stands, however it comes in pieces; certificates pass.
func TestKeyless(t *testing.T) {
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: make([]byte, 1000)})
	var texts []string
	for _, block := range [][]byte{pemKey(), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: make([]byte, 9)})} {
		texts = append(texts, string(block))
		for before := range 4 {
			texts = append(texts, base64.StdEncoding.EncodeToString(append(make([]byte, before), block...)))
		}
	}
	write := func(text string, size int) (passed string, err error) {
		var out strings.Builder
		k := &keyless{to: &out}
		for rest := text; rest != "" && err == nil; rest = rest[min(size, len(rest)):] {
			_, err = k.Write([]byte(rest[:min(size, len(rest))]))
		}
		return out.String(), err
	}
	for size := 1; size <= 40; size++ {
		for _, text := range texts {
			if passed, err := write("before "+text, size); !errors.Is(err, errKey) || len(passed) > len("before ")+44 {
				t.Errorf("in pieces of %d: %v, and %q has passed", size, err, passed)
			}
		}
		for _, text := range []string{string(certificate), base64.StdEncoding.EncodeToString(certificate)} {
			if passed, err := write(text, size); err != nil || passed != text {
				t.Errorf("a certificate in pieces of %d: %v", size, err)
			}
		}
	}
}
