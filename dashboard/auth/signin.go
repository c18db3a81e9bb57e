package auth

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/hint"
)

// This file authenticates the users of a shared dashboard, and finds their permissions.
//
// A browser signs in by OIDC or with a Kubernetes token. As with a Door, its session consists of an HttpOnly cookie
// and a secret that the page sends in a header, and neither works alone. API clients send their token as a bearer token.
// Tokens are verified and then discarded, so the dashboard holds no user's credential.

const (
	// DefaultSession is how long a session lasts.
	DefaultSession = 8 * time.Hour
	// recheck is how long a verified bearer token and a user's permissions are cached.
	recheck = time.Minute
	// longestToken limits a token before it is parsed, in bytes.
	longestToken = 12 << 10
	// tokenReviews is how many tokens the API server reviews at a time.
	tokenReviews = 4
	// requestTimeout limits a request to the OIDC provider or the API server.
	requestTimeout = 10 * time.Second
)

// Config of a Service. It needs OIDC, Kubernetes or both.
type Config struct {
	// ExternalURL is the origin that users open, without a path. OIDC requires it.
	ExternalURL string
	OIDC        *OIDC
	// Kubernetes verifies tokens and decides permissions by RBAC.
	Kubernetes *Kubernetes
	// Grants add permissions for OIDC groups and users.
	Grants []Grant
	// Session is how long a sign-in lasts; 0: [DefaultSession].
	Session time.Duration
	Now     func() time.Time // nil: time.Now
	Log     *slog.Logger     // nil: none
}

// Service signs users in. Use [New]. Its methods are safe for concurrent use.
type Service struct {
	config   Config
	sessions *table[identity] // by cookie and secret
	bearers  *table[identity] // by token
	viewers  *table[scope.Viewer]
	// reviews queues the tokens that only the API server can verify. A rate limit would reject valid tokens among invalid ones.
	reviews    *semaphore.Weighted
	rejections *rate.Limiter // of log lines about invalid tokens
}

// identity is an authenticated user, named as RBAC sees them.
type identity struct {
	Name, UID string
	Groups    []string
	Extra     map[string][]string
	// Claimed are the groups as the OIDC provider names them.
	Claimed []string
	// User is the name as the OIDC provider gives it. It is empty for an email address that is not known to be verified.
	User    string
	expires time.Time // of the token; zero if it is not known
}

// New returns a Service.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Session == 0 {
		c.Session = DefaultSession
	}
	return &Service{
		config: c, sessions: newTable[identity](c.Now), bearers: newTable[identity](c.Now), viewers: newTable[scope.Viewer](c.Now),
		reviews: semaphore.NewWeighted(tokenReviews), rejections: rate.NewLimiter(1, 20),
	}
}

// Register adds the sign-in routes, none of which returns mesh data.
func (s *Service) Register(mux *http.ServeMux) {
	mux.HandleFunc("GET /auth/session", s.describe)
	mux.HandleFunc("POST /auth/token", s.signInWithToken)
	mux.HandleFunc("POST /auth/logout", s.signOut)
	if s.config.OIDC != nil {
		mux.HandleFunc("GET /auth/oidc", s.beginOIDC)
		mux.HandleFunc("GET "+CallbackPath, s.finishOIDC)
	}
}

// ErrUnauthenticated means that a request has no valid session or token.
var ErrUnauthenticated = hint.Wrap(
	hint.Code(errors.New("not signed in: the session or token is missing, invalid or expired"), "not_signed_in"),
	"sign in again, or send a valid token in the header Authorization: Bearer")

// Authenticate returns the user of a request. A bearer token never permits writes.
func (s *Service) Authenticate(r *http.Request) (scope.Viewer, error) {
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		id, err := s.bearer(r.Context(), token)
		if err != nil {
			return scope.Viewer{}, err
		}
		viewer, err := s.permissions(r.Context(), id)
		viewer.Write = scope.Scope{}
		return viewer, err
	}
	id, ok := s.sessions.get(s.sessionKey(r))
	if !ok {
		return scope.Viewer{}, ErrUnauthenticated
	}
	return s.permissions(r.Context(), id)
}

func (s *Service) bearer(ctx context.Context, token string) (identity, error) {
	if id, ok := s.bearers.get(token); ok {
		return id, nil
	}
	id, err := s.verify(ctx, token)
	if err == nil {
		s.bearers.put(token, id.Name, id, id.until(s.config.Now().Add(recheck)))
	}
	return id, err
}

// verify accepts an ID token of the OIDC provider or a Kubernetes token.
func (s *Service) verify(ctx context.Context, token string) (identity, error) {
	if token == "" || len(token) > longestToken {
		return identity{}, ErrUnauthenticated
	}
	// The API server may trust the same provider, with kubectl's client as the audience.
	o, c := s.config.OIDC, unverifiedClaims(token)
	if o != nil && c.Issuer == o.Issuer && (s.config.Kubernetes == nil || c.isFor(o.ClientID)) {
		return s.verifyIDToken(ctx, token, "", nil)
	}
	if s.config.Kubernetes == nil {
		return identity{}, ErrUnauthenticated
	}
	if err := s.reviews.Acquire(ctx, 1); err != nil {
		return identity{}, unavailable(err)
	}
	defer s.reviews.Release(1)
	return s.config.Kubernetes.reviewToken(context.WithoutCancel(ctx), token) // hanging up does not free the turn
}

// until returns the earlier of a limit and the token's expiry.
func (id identity) until(limit time.Time) time.Time {
	if !id.expires.IsZero() && id.expires.Before(limit) {
		return id.expires
	}
	return limit
}

// unavailable marks an error after which the same credential may still work.
func unavailable(err error) error {
	return hint.Wrap(hint.Code(err, "sign_in_unavailable"), "retry in a moment; if it persists, check the dashboard's log")
}

// cookie returns a cookie for the request's origin. Over HTTPS its prefix keeps other subdomains from setting it.
func (s *Service) cookie(r *http.Request, name, value string, life time.Duration) *http.Cookie {
	c := &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(life.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if strings.EqualFold(s.config.ExternalURL, "https://"+r.Host) {
		c.Name, c.Secure = "__Host-"+name, true
	}
	return c
}

func (s *Service) readCookie(r *http.Request, name string) string {
	c, err := r.Cookie(s.cookie(r, name, "", 0).Name)
	if err != nil {
		return ""
	}
	return c.Value
}

// sessionCookie has the port in its name, so that the dashboards of two clusters work on forwarded ports of one host.
func sessionCookie(r *http.Request) string {
	return "isthmus-session-" + strings.Map(func(c rune) rune {
		if c < '0' || c > '9' {
			return -1
		}
		return c
	}, r.Host[strings.LastIndexByte(r.Host, ':')+1:])
}

func (s *Service) sessionKey(r *http.Request) string {
	return s.readCookie(r, sessionCookie(r)) + " " + PageSecret(r)
}

// open starts a session, sets its cookie, and returns the page's secret.
func (s *Service) open(w http.ResponseWriter, r *http.Request, id identity, until time.Time) string {
	cookie, secret := rand.Text(), rand.Text()
	s.sessions.put(cookie+" "+secret, id.Name, id, until)
	http.SetCookie(w, s.cookie(r, sessionCookie(r), cookie, until.Sub(s.config.Now())))
	s.config.Log.Info("audit", "action", "sign-in", "user", id.Name)
	return secret
}

func (s *Service) signInWithToken(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Token string `json:"token"`
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 2*longestToken)).Decode(&body); err != nil {
		http.Error(w, "invalid sign-in request: expected a JSON body with a token", http.StatusBadRequest)
		return
	}
	id, err := s.verify(r.Context(), strings.TrimSpace(body.Token))
	switch {
	case errors.Is(err, ErrUnauthenticated):
		http.Error(w, "the token is invalid, expired or meant for another audience", http.StatusUnauthorized)
	case err != nil:
		if s.rejections.Allow() {
			s.config.Log.Warn("cannot verify a token", "err", err)
		}
		http.Error(w, "the token cannot be verified now: retry in a moment", http.StatusServiceUnavailable)
	default:
		respond(w, map[string]string{"secret": s.open(w, r, id, id.until(s.config.Now().Add(s.config.Session)))})
	}
}

func (s *Service) signOut(w http.ResponseWriter, r *http.Request) {
	if _, ok := s.sessions.get(s.sessionKey(r)); ok {
		s.sessions.remove(s.sessionKey(r))
		http.SetCookie(w, s.cookie(r, sessionCookie(r), "", -time.Second))
	}
	w.WriteHeader(http.StatusNoContent)
}

// describe returns the ways to sign in, and the user if there is one.
func (s *Service) describe(w http.ResponseWriter, r *http.Request) {
	out := map[string]any{"oidc": s.config.OIDC != nil, "token": s.config.Kubernetes != nil}
	if id, ok := s.sessions.get(s.sessionKey(r)); ok {
		out["user"] = id.Name
		if viewer, err := s.permissions(r.Context(), id); err == nil {
			out["namespaces"] = viewer.View.Namespaces()
		}
	}
	respond(w, out)
}

func respond(w http.ResponseWriter, body any) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // fails only if the client is gone
}
