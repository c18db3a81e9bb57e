//go:build integration

package proxy

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
)

// checkInspected asks a real Envoy with a key of its own for every page, through its agent's stream.
func checkInspected(t *testing.T, cp *controlPlane) {
	wants := map[workloadpb.Subject]string{
		workloadpb.Subject_SUBJECT_ALL: `"endpoint_config"`, workloadpb.Subject_SUBJECT_BOOTSTRAP: "BootstrapConfigDump", workloadpb.Subject_SUBJECT_CLUSTERS: `"inbound|8080||"`,
		workloadpb.Subject_SUBJECT_LISTENERS: `"secure"`, workloadpb.Subject_SUBJECT_ROUTES: `"routes"`, workloadpb.Subject_SUBJECT_ENDPOINTS: `"cluster_name": "app"`,
		workloadpb.Subject_SUBJECT_SECRETS: `"tls_certificate"`, workloadpb.Subject_SUBJECT_HOSTS: `"host_statuses"`, workloadpb.Subject_SUBJECT_LOGGERS: "  router: ",
	}
	for subject, want := range wants {
		page, err := cp.inspect(&workloadpb.Question{Subject: subject})
		if err != nil || !strings.Contains(page, want) {
			t.Errorf("%v: %v, no %s in %.300s", subject, err, want, page)
		}
		if strings.Contains(page, "PRIVATE KEY") {
			t.Errorf("%v: a private key", subject)
		}
		dumps := strings.Count(page, `ConfigDump"`)
		if whole := subject == workloadpb.Subject_SUBJECT_ALL; whole && dumps < 6 || !whole && dumps > 1 {
			t.Errorf("%v: %d dumps", subject, dumps)
		}
	}
	listeners, _ := cp.inspect(&workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LISTENERS})
	if strings.Contains(listeners, base64.StdEncoding.EncodeToString(ticketKey)) || !strings.Contains(listeners, `"session_ticket_keys"`) {
		t.Errorf("the key of session tickets is not left out: %s", listeners)
	}
	secrets, _ := cp.inspect(&workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_SECRETS})
	if redacted := base64.StdEncoding.EncodeToString([]byte("[redacted]")); !strings.Contains(secrets, redacted) || !strings.Contains(secrets, `"certificate_chain"`) {
		t.Errorf("the proxy's own secret is not shown without its key: %s", secrets)
	}
	page, err := cp.inspect(&workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LOGGERS, Levels: map[string]string{"": "error", "http": "warning"}})
	if err != nil || !strings.Contains(page, "  http: warning\n") || !strings.Contains(page, "  router: error\n") {
		t.Errorf("levels: %v, %s", err, page)
	}
	if _, err := cp.inspect(&workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LOGGERS, Levels: map[string]string{"nope": "info"}}); err == nil || !strings.Contains(err.Error(), "unknown logger name") {
		t.Errorf("a logger that does not exist: %v", err)
	}
	if _, err := cp.inspect(&workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_LOGGERS, Levels: map[string]string{"": "info"}}); err != nil {
		t.Errorf("levels as they were: %v", err)
	}
}

// inspect asks the agent that is connected.
func (c *controlPlane) inspect(q *workloadpb.Question) (string, error) {
	stream := c.inspection.Load()
	if stream == nil {
		return "", errors.New("no agent")
	}
	q.Id = uint64(c.asked.Add(1))
	if err := (*stream).Send(q); err != nil {
		return "", err
	}
	var zipped bytes.Buffer
	for a := range c.answers {
		if a.GetId() != q.GetId() {
			return "", fmt.Errorf("an answer to question %d", a.GetId())
		}
		zipped.Write(a.GetPart())
		if a.GetError() != "" {
			return "", errors.New(a.GetError())
		}
		if a.GetLast() {
			break
		}
	}
	r, err := gzip.NewReader(&zipped)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(r)
	return string(text), err
}
