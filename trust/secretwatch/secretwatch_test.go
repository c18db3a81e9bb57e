package secretwatch_test

import (
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/trust/secretwatch"
)

func TestWatcherFollowsASecret(t *testing.T) {
	server := fakes.NewSecretServer(t, "shop")
	w := secretwatch.New(server.API)
	defer w.Close()
	await := func(what string, matches func(secretwatch.Event) bool) {
		t.Helper()
		for deadline := time.After(time.Minute); ; {
			select {
			case e := <-w.Events():
				if e.Name == "tls" && matches(e) {
					return
				}
			case <-deadline:
				t.Fatalf("no event for: %s", what)
			}
		}
	}
	missing := func(e secretwatch.Event) bool { return errors.Is(e.Err, fs.ErrNotExist) }

	server.Fail(http.StatusServiceUnavailable)
	w.Follow(t.Context(), []string{"tls"})
	await("an outage", func(e secretwatch.Event) bool { return e.Err != nil && strings.Contains(e.Err.Error(), "503") })
	w.Follow(t.Context(), nil)
	server.Fail(http.StatusForbidden)
	w.Follow(t.Context(), []string{"tls"})
	await("a missing Role", func(e secretwatch.Event) bool { return errors.Is(e.Err, fs.ErrPermission) })
	server.Fail(0)
	await("a missing Secret", missing)
	for _, value := range []string{"created", "renewed"} {
		server.Put("tls", map[string][]byte{"tls.crt": []byte(value)})
		await(value, func(e secretwatch.Event) bool { return string(e.Data["tls.crt"]) == value })
	}
	server.Put("tls", nil)
	await("the deletion", missing)
}
