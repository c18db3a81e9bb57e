package join

import (
	"crypto/hmac"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// retry is how long the same key may come again after a lost answer.
	retry = 60 * time.Second
	// remember is how long a token that is over stays listed.
	remember = 24 * time.Hour
	// maxTokens bounds how many are remembered.
	maxTokens  = 10000
	tokensName = ".token"
)

// record is a token as the authority stores it: not the secret.
type record struct {
	ID         string    `json:"id"` // hexadecimal
	Key        []byte    `json:"key"`
	Cluster    string    `json:"cluster"`
	Namespaces []string  `json:"namespaces,omitempty"`
	Expires    time.Time `json:"expires"`
	Used       time.Time `json:"used,omitzero"`
	UsedKey    []byte    `json:"usedKey,omitempty"` // SHA-256 of the public key it was used for
	Revoked    bool      `json:"revoked,omitempty"`
	Rejoin     bool      `json:"rejoin,omitempty"`
	Rotate     bool      `json:"rotate,omitempty"`
	Region     string    `json:"region,omitempty"`
	Creator    string    `json:"creator,omitempty"`

	Via []mesh.Tunnel `json:"via,omitempty"`
}

// Info is a token as it is listed.
type Info struct {
	ID         string
	Cluster    mesh.ClusterName
	Namespaces []string
	Expires    time.Time
	State      string // open, used, expired, revoked
	Region     string // pinned; empty: none
	Creator    string // the audit.User.Credential that created it, if any
	// Via are the ports that the token reserves at hubs.
	Via []mesh.Tunnel
	// By is who requested the action that [Tokens].Record is called for. It is zero elsewhere.
	By audit.User
}

// Tokens are the authority's tokens, one file each. Its methods may be called from several goroutines.
type Tokens struct {
	dir *store.Dir
	now func() time.Time
	// Record, if not nil, writes down what is about to be done with a token; an error stops it. It is set before the first use.
	Record func(audit.Action, Info) error

	mu      sync.Mutex // guards what follows, and serialises the files of records
	records map[string]*record
	// paces limit what the holder of a token may ask for.
	paces map[string]*rate.Limiter
}

// OpenTokens reads the tokens of a folder. The clock nil means time.Now.
func OpenTokens(dir *store.Dir, now func() time.Time) (*Tokens, error) {
	if now == nil {
		now = time.Now
	}
	t := &Tokens{dir: dir, now: now, records: map[string]*record{}, paces: map[string]*rate.Limiter{}}
	names, err := dir.List()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		id, ok := strings.CutSuffix(name, tokensName)
		if !ok {
			continue
		}
		data, err := dir.Read(name)
		if err != nil {
			return nil, err
		}
		var r record
		if err := json.Unmarshal(data, &r); err != nil || r.ID != id || len(r.Key) != keyLen {
			return nil, hint.Wrap(fmt.Errorf("token file %s is damaged", dir.Path(name)),
				"delete the file, which invalidates that token, and create a new token")
		}
		t.records[id] = &r
	}
	return t, nil
}

// Grant is what a token is made for.
type Grant struct {
	Cluster    mesh.ClusterName
	Namespaces []string      // the cluster may export; "*" is all of them
	Life       time.Duration // 0: DefaultLife
	// Rejoin lets a member back in that cannot renew its certificates any more, or has lost its state. Its namespaces are
	// what they were.
	Rejoin bool
	// Rotate, with Rejoin, has the root CA rotated after the token is used.
	Rotate bool
	// Region pins the cluster's region, which decides locality failover in every member. Empty lets the cluster choose.
	Region string
	// Via are the hubs' ports at which other members reach the cluster. It then has no address of its own.
	Via []mesh.Tunnel
	// By is who requests the token, for the audit log.
	By audit.User
}

// Create makes a token for d's federation and stores its public side.
func (t *Tokens) Create(d *document.Document, g Grant) (*joinpb.Token, error) {
	now := t.now()
	admits := document.Admits
	if g.Rejoin {
		admits = document.Rejoins
	}
	if err := admits(d, g.Cluster, now); err != nil {
		return nil, err
	}
	if g.Rejoin && len(g.Namespaces) > 0 {
		return nil, hint.Wrap(fmt.Errorf("create rejoin token for cluster %q: a rejoining cluster keeps its granted namespaces", g.Cluster), "omit --namespaces")
	}
	if err := document.CheckNamespaces(g.Namespaces); err != nil {
		return nil, fmt.Errorf("create token for cluster %q: %w", g.Cluster, err)
	}
	if err := document.CheckRegion(g.Region); err != nil {
		return nil, fmt.Errorf("create token for cluster %q: %w", g.Cluster, err)
	}
	if g.Life == 0 {
		g.Life = DefaultLife
	}
	if g.Life < 0 || g.Life > MaxLife {
		return nil, hint.Wrap(fmt.Errorf("create token for cluster %q: lifetime %v exceeds the limit of %v", g.Cluster, g.Life, MaxLife),
			"use a shorter --ttl, such as 15m")
	}
	authority := d.Authority()
	out := &joinpb.Token{
		Federation: string(d.Federation), Cluster: string(g.Cluster), Authority: string(authority.Name),
		Term: d.Version.Term, Seq: d.Version.Seq, Id: random(idLen), Secret: random(keyLen),
		ExpiresUnix: now.Add(g.Life).Unix(), Namespaces: g.Namespaces, Rejoin: g.Rejoin, Rotate: g.Rejoin && g.Rotate,
		Via: tunnels.Hubs(g.Via),
	}
	for _, gw := range authority.Gateways {
		out.Gateways = append(out.Gateways, gw.String())
	}
	for _, r := range d.Roots {
		if r.State != documentpb.Root_TAINTED { // nothing new may rest on it
			out.RootPins = append(out.RootPins, r.ID[:])
		}
	}
	if len(out.Gateways) == 0 {
		return nil, hint.Wrap(fmt.Errorf("create token for cluster %q: the authority %q has no gateway address", g.Cluster, authority.Name),
			"set one: isthmus cluster set-gateway HOST:PORT")
	}
	r := &record{
		ID: hex.EncodeToString(out.Id), Key: deriveKey(out.Secret, out.Id), Cluster: out.Cluster,
		Namespaces: out.Namespaces, Expires: time.Unix(out.ExpiresUnix, 0).UTC(), Rejoin: out.Rejoin, Region: g.Region,
		Rotate: out.Rotate, Creator: g.By.Credential, Via: g.Via,
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.tidy(now); err != nil {
		return nil, err
	}
	if len(t.records) >= maxTokens {
		return nil, hint.Wrap(fmt.Errorf("create token for cluster %q: the limit of %d stored tokens is reached", g.Cluster, maxTokens),
			"revoke unused tokens; list them with isthmus cluster token list")
	}
	if err := t.write(audit.TokenCreated, r, g.By); err != nil {
		return nil, err
	}
	t.records[r.ID] = r
	return out, nil
}

// tidy forgets tokens that are over for long. Callers hold t.mu.
func (t *Tokens) tidy(now time.Time) error {
	for id, r := range t.records {
		if now.Sub(r.Expires) > remember {
			if err := t.dir.Remove(id + tokensName); err != nil {
				return err
			}
			delete(t.records, id)
			delete(t.paces, id)
		}
	}
	return nil
}

// write records what is done with a token, then saves it.
func (t *Tokens) write(what audit.Action, r *record, by audit.User) error {
	if t.Record != nil {
		info := r.info(t.now())
		info.By = by
		if err := t.Record(what, info); err != nil {
			return err
		}
	}
	return t.save(r)
}

func (t *Tokens) save(r *record) error {
	data, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("store token: %w", err)
	}
	return t.dir.Write(r.ID+tokensName, data)
}

// List gives all remembered tokens, the next to expire first.
func (t *Tokens) List() []Info {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	var out []Info
	for _, r := range t.records {
		out = append(out, r.info(now))
	}
	slices.SortFunc(out, func(a, b Info) int {
		if c := a.Expires.Compare(b.Expires); c != 0 {
			return c
		}
		return strings.Compare(a.ID, b.ID)
	})
	return out
}

func (r *record) info(now time.Time) Info {
	return Info{
		ID: r.ID, Cluster: mesh.ClusterName(r.Cluster), Namespaces: r.Namespaces, Expires: r.Expires, State: r.state(now), Region: r.Region,
		Creator: r.Creator, Via: r.Via,
	}
}

func (r *record) state(now time.Time) string {
	switch {
	case r.Revoked:
		return "revoked"
	case !r.Used.IsZero():
		return "used"
	case !now.Before(r.Expires):
		return "expired"
	}
	return "open"
}

// Revoke ends the open tokens of that id or cluster name and says how many. A name that no token has is an error: the
// one that was meant would stay open.
func (t *Tokens) Revoke(idOrCluster string) (int, error) {
	return t.RevokeAs(audit.User{}, idOrCluster)
}

// RevokeAs is Revoke, recorded in the audit log as requested by user.
func (t *Tokens) RevokeAs(user audit.User, idOrCluster string) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, known := 0, false
	for _, r := range t.records {
		if r.ID != idOrCluster && r.Cluster != idOrCluster {
			continue
		}
		known = true
		if r.state(t.now()) == "open" {
			changed := *r
			changed.Revoked = true
			if err := t.write(audit.TokenRevoked, &changed, user); err != nil {
				return n, err
			}
			*r = changed
			n++
		}
	}
	if !known {
		return 0, hint.Wrap(hint.Code(fmt.Errorf("no join token has the ID or cluster name %q", idOrCluster), "not_found"), "list the tokens with isthmus cluster token list")
	}
	return n, nil
}

// End revokes all open tokens: this cluster is not the authority any more.
func (t *Tokens) End() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var failed []error
	for _, r := range t.records {
		if r.state(t.now()) != "open" {
			continue
		}
		r.Revoked = true
		failed = append(failed, t.save(r))
	}
	return errors.Join(failed...)
}

// Why a request is not admitted. Only errUsed is told apart on the wire, and only to who proved to hold the secret.
var (
	errRefused = errors.New("join token is unknown, expired or revoked, or its proof is invalid")
	errUsed    = errors.New("join token was already used")
)

// proven is a request whose MAC was right.
type proven struct {
	id  string
	rec record // a copy
}

// prove checks a request against its token: what is the same whether the token is unknown, expired, revoked or the MAC
// wrong is the same in time as well.
func (t *Tokens) prove(exporter []byte, r *joinpb.AdmitRequest) (*proven, error) {
	id := hex.EncodeToString(r.TokenId)
	t.mu.Lock()
	found, ok := t.records[id]
	rec := record{Key: make([]byte, keyLen)}
	if ok {
		rec = *found
	}
	t.mu.Unlock()
	right := hmac.Equal(r.Mac, requestMAC(rec.Key, exporter, mesh.ClusterName(rec.Cluster), r))
	if !right || !ok || rec.Revoked || !t.now().Before(rec.Expires) && rec.Used.IsZero() {
		return nil, errRefused
	}
	return &proven{id: id, rec: rec}, nil
}

// allow tells whether a token may be used to ask again already.
func (t *Tokens) allow(p *proven, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.paces[p.id] == nil {
		t.paces[p.id] = rate.NewLimiter(tokenLimit, rateLimit)
	}
	return t.paces[p.id].AllowN(now, 1)
}

// use marks a token used, on disk, before anything is signed: exactly one key gets nil. After a crash or a lost answer
// the same key may come again within a minute.
func (t *Tokens) use(p *proven, key [32]byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, ok := t.records[p.id]
	if !ok || r.Revoked {
		return errRefused
	}
	if !r.Used.IsZero() {
		return r.spent(key, t.now())
	}
	changed := *r
	changed.Used, changed.UsedKey = t.now().UTC(), key[:]
	if err := t.write(audit.TokenUsed, &changed, audit.User{}); err != nil {
		return err
	}
	*r = changed
	return nil
}

// spent says whether a used token is over for key.
func (r *record) spent(key [32]byte, now time.Time) error {
	if since := now.Sub(r.Used); since >= 0 && since < retry && hmac.Equal(r.UsedKey, key[:]) {
		return nil
	}
	return errUsed
}

// used tells whether a token was used by another key since it was proven.
func (t *Tokens) used(p *proven, key [32]byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, ok := t.records[p.id]
	return ok && !r.Used.IsZero() && r.spent(key, t.now()) != nil
}
