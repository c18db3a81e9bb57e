package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
)

// This file decides who gets into the dashboard.
//
// A person gets in by a URL with a token that works once. The page sends it and gets two secrets for it: a cookie, which scripts
// cannot read, and another one that the page keeps and sends in a header field. Either alone is worth nothing. Browsers send cookies
// to every port of a host, so a server on another port gets this one's; the page's secret it never sees. A page of somebody else's,
// which can have a browser send requests here, has neither.
//
// Programs get in by a bearer token that their user has written into a file.

const (
	// tokenLasts is how long a URL works that nobody has opened.
	tokenLasts = 10 * time.Minute
	// sessionLasts is how long a page stays open that asks for nothing. One that is looked at asks all the time.
	sessionLasts = 12 * time.Hour
	// mostTokens and mostSessions bound what is remembered; the oldest gives way.
	mostTokens, mostSessions = 64, 256
	// triesPerSecond is how many invalid tokens pass before their senders are told to slow down. A token has 128 bits.
	triesPerSecond, triesAtOnce = 5, 20
)

// secret is a random value, kept as its hash alone.
type secret [sha256.Size]byte

func hash(text string) secret { return sha256.Sum256([]byte(text)) }

// session is one browser that has got in.
type session struct {
	cookie, page secret
	used         time.Time
}

// Door lets people in. Use New. Its methods may be called from any goroutine.
type Door struct {
	now    func() time.Time
	cookie string // its name has this door's own id: two dashboards work in one browser
	bearer *secret
	tries  *rate.Limiter
	// AllowWrites lets those who are in change something. It is set before anybody asks.
	AllowWrites bool
	// Outside is the proxy in front. Logins through an https proxy get a Secure cookie. Set it before serving.
	Outside Outside

	mu       sync.Mutex // guards what follows
	tokens   map[secret]time.Time
	sessions []session
}

// NewDoor makes a door. Bearer is what programs show; empty: none get in.
func NewDoor(bearer string, now func() time.Time) *Door {
	d := &Door{now: now, cookie: "isthmus-" + rand.Text()[:8], tries: rate.NewLimiter(triesPerSecond, triesAtOnce), tokens: map[secret]time.Time{}}
	if bearer != "" {
		d.bearer = new(hash(bearer))
	}
	return d
}

// Token makes one that lets one browser in, within ten minutes.
func (d *Door) Token() string {
	token, now := rand.Text(), d.now()
	d.mu.Lock()
	defer d.mu.Unlock()
	var oldest secret
	for t, until := range d.tokens {
		if until.Before(now) {
			delete(d.tokens, t)
		} else if oldest == (secret{}) || until.Before(d.tokens[oldest]) {
			oldest = t
		}
	}
	if len(d.tokens) >= mostTokens {
		delete(d.tokens, oldest)
	}
	d.tokens[hash(token)] = now.Add(tokenLasts)
	return token
}

// redeem uses a token up and gives the two secrets of a new session. Had is the cookie that the browser has, if it is in: it keeps that one,
// for its other pages go by it.
func (d *Door) redeem(token, had string) (cookie, page string, ok bool) {
	now := d.now()
	d.mu.Lock()
	defer d.mu.Unlock()
	until, ok := d.tokens[hash(token)]
	if delete(d.tokens, hash(token)); !ok || until.Before(now) {
		return "", "", false
	}
	if len(d.sessions) >= mostSessions {
		oldest := 0
		for i := range d.sessions {
			if d.sessions[i].used.Before(d.sessions[oldest].used) {
				oldest = i
			}
		}
		d.sessions = append(d.sessions[:oldest], d.sessions[oldest+1:]...)
	}
	cookie, page = rand.Text(), rand.Text()
	if old := hash(had); slices.ContainsFunc(d.sessions, func(s session) bool { return s.cookie == old && now.Sub(s.used) < sessionLasts }) {
		cookie = had
	}
	d.sessions = append(d.sessions, session{hash(cookie), hash(page), now})
	return cookie, page, true
}

// Admits tells whether a request is by somebody who has got in.
func (d *Door) Admits(r *http.Request) bool {
	if bearer, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok && d.bearer != nil {
		got := hash(bearer)
		return subtle.ConstantTimeCompare(got[:], d.bearer[:]) == 1
	}
	return d.isPage(r)
}

// MayWrite says why a request may not change anything; nil: it may. It comes from a page that was let in, and says so by its origin, which
// scripts of others cannot. Programs have the command line for it.
func (d *Door) MayWrite(r *http.Request) error {
	switch {
	case !d.AllowWrites:
		return refusal("read_only", "the dashboard is read-only: it was started without --allow-writes", "isthmus dashboard --allow-writes")
	case !d.isPage(r):
		return refusal("not_admitted", "changes require a logged-in browser session", "in scripts, use isthmus apply")
	case r.Header.Get("Origin") == "": // one of others does not get past [Guard]
		return refusal("not_admitted", "the request has no Origin header", "open the login URL printed by isthmus dashboard")
	}
	return nil
}

func refusal(code, what, fix string) error {
	return hint.Wrap(hint.Code(errors.New(what), code), fix)
}

// isPage tells whether a request has both secrets of a session.
func (d *Door) isPage(r *http.Request) bool {
	c, err := r.Cookie(d.cookie)
	if err != nil {
		return false
	}
	cookie, page, now := hash(c.Value), hash(PageSecret(r)), d.now()
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.sessions {
		s := &d.sessions[i]
		if s.cookie == cookie && s.page == page && now.Sub(s.used) < sessionLasts { // hashes: how long it takes tells nothing
			s.used = now
			return true
		}
	}
	return false
}

// Login takes a token: {"token"} by POST of a page of this server, and answers {"secret"}. Looking at the URL, as programs do that
// show what a link leads to, uses nothing up.
func (d *Door) Login(w http.ResponseWriter, r *http.Request) {
	var said struct {
		Token string `json:"token"`
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&said); err != nil {
		http.Error(w, "invalid login request: expected a JSON body with a token", http.StatusBadRequest)
		return
	}
	had := ""
	if c, err := r.Cookie(d.cookie); err == nil {
		had = c.Value
	}
	cookie, page, ok := d.redeem(said.Token, had)
	if !ok && !d.tries.Allow() { // a valid token works whatever others send
		http.Error(w, "too many login attempts: retry in a second", http.StatusTooManyRequests)
		return
	} else if !ok {
		http.Error(w, "the login URL was already used or is older than 10 minutes", http.StatusForbidden)
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name: d.cookie, Value: cookie, Path: "/", MaxAge: int(sessionLasts.Seconds()), HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: strings.HasPrefix(d.Outside.origin(r.Host), "https://"),
	})
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"secret": page}) // else the browser went
}

// Outside is where a proxy in front of this server is reached, as "https://mesh.example.com". The zero value: there is none.
type Outside struct{ scheme, host string }

// ParseOutside reads the address that people open.
func ParseOutside(text string) (Outside, error) {
	u, err := url.Parse(text)
	if err != nil {
		return Outside{}, err
	}
	if u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return Outside{}, fmt.Errorf("%q must be https://HOST or http://HOST, without a path", text)
	}
	host := strings.ToLower(u.Host)
	if usual := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]; u.Port() != "" {
		host = strings.TrimSuffix(host, usual) // browsers leave it out, too
	}
	return Outside{u.Scheme, host}, nil
}

func (o Outside) String() string { return o.scheme + "://" + o.host }

// origin is what a request has to come from that names host; empty: this server is not to be asked by that name. A stranger's page can
// give its own name this machine's address, so a name counts only if the user has said it.
func (o Outside) origin(host string) string {
	switch {
	case o.host != "" && strings.EqualFold(host, o.host):
		return o.String()
	case httpserver.IsLoopback(host):
		return "http://" + host
	}
	return ""
}

// Guard refuses requests that no page of this server makes, whatever they bring. They have to name this machine by an address, as
// localhost, or as outside says. And a page of another origin may not send anything.
func Guard(outside Outside, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		own := outside.origin(r.Host)
		if own == "" {
			http.Error(w, "unexpected Host header: use a loopback address, or set --external-url and configure the reverse proxy to forward the Host header", http.StatusForbidden)
			return
		}
		if origin := r.Header.Get("Origin"); origin != "" && !strings.EqualFold(origin, own) {
			http.Error(w, "cross-origin request denied: the Origin must be "+own+"; a reverse proxy must forward the browser's Host header", http.StatusForbidden)
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		next.ServeHTTP(w, r)
	})
}
