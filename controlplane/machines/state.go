package machines

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// The limits keep the state within a Kubernetes Secret.
	maxMachines, maxTokens, maxBarred = 2000, 1000, 200
	// tokenHistory is how long a token is listed after it has expired.
	tokenHistory = 24 * time.Hour
	// secretBytes is the length of the secrets of tokens and machines.
	secretBytes = 32
)

// States of a token.
const (
	stateOpen    = "open"
	stateUsed    = "used"
	stateExpired = "expired"
	stateRevoked = "revoked"
)

// grant is the identity of a machine's proxies.
type grant struct {
	Role      mesh.ProxyKind `json:"role"`
	Namespace string         `json:"namespace"`
	Account   string         `json:"serviceAccount"`
	Group     string         `json:"group,omitempty"`
	// GatewayRole is set if Role is mesh.Ingress, except by earlier releases.
	GatewayRole mesh.GatewayRole `json:"gatewayRole,omitempty"`
}

// role returns the role as users name it.
func (g grant) role() string { return cmp.Or(string(g.GatewayRole), string(g.Role)) }

func (g grant) proto() *adminpb.MachineGrant {
	return &adminpb.MachineGrant{Role: g.role(), Namespace: g.Namespace, ServiceAccount: g.Account, Group: g.Group}
}

// secretHash is the SHA-256 of a random secret.
type secretHash []byte

func hashOf(secret []byte) secretHash {
	sum := sha256.Sum256(secret)
	return sum[:]
}

func (h secretHash) matches(secret []byte) bool {
	return subtle.ConstantTimeCompare(h, hashOf(secret)) == 1
}

type token struct {
	grant
	reuse
	Created time.Time  `json:"created,omitzero"` // of a reusable token
	Secret  secretHash `json:"secretHash"`
	Expires time.Time  `json:"expires"`
	Revoked bool       `json:"revoked,omitempty"`
	UsedBy  string     `json:"usedBy,omitempty"`
	// Creator is the audit.User.Credential that created the token, if any.
	Creator string `json:"creator,omitempty"`
	// Barred are the last maxBarred machines that enrolled with this reusable token and were revoked.
	Barred []string `json:"barred,omitempty"`
}

func (t token) state(now time.Time) string {
	switch {
	case t.UsedBy != "":
		return stateUsed
	case t.Revoked:
		return stateRevoked
	case !now.Before(t.Expires):
		return stateExpired
	}
	return stateOpen
}

type machine struct {
	grant
	// UID distinguishes this enrollment from earlier ones with the same name. The proxies' certificates contain it.
	UID      string     `json:"uid"`
	Secret   secretHash `json:"secretHash"`
	Token    string     `json:"token"`
	Address  string     `json:"address,omitempty"`
	Enrolled time.Time  `json:"enrolled"`
	// Binding decides whether Address can change. Previous is the address before the last change.
	Binding  binding `json:"binding,omitempty"`
	Previous string  `json:"previous,omitempty"`
	// Held is set from a restore until its confirmation. The machine is rejected meanwhile.
	Held bool `json:"held,omitempty"`
	Host host `json:"host,omitzero"`
	// ExpireAfter is how many seconds the machine may be disconnected before it is removed. 0 means for ever.
	ExpireAfter int64 `json:"expireAfter,omitempty"`
}

// state is what the control plane stores. It is one value, so that using a token and enrolling a machine are one write.
// A published state never changes.
type state struct {
	Tokens   map[string]token   `json:"tokens"`   // by ID
	Machines map[string]machine `json:"machines"` // by name
	uids     map[string]bool    // of Machines that are not held
}

// clone returns a copy without the tokens that expired long ago.
func (s *state) clone(now time.Time) *state {
	next := &state{Tokens: map[string]token{}, Machines: map[string]machine{}}
	maps.Copy(next.Tokens, s.Tokens)
	maps.Copy(next.Machines, s.Machines)
	maps.DeleteFunc(next.Tokens, func(_ string, t token) bool { return now.Sub(t.Expires) > tokenHistory })
	return next
}

func (s *state) index() {
	s.uids = make(map[string]bool, len(s.Machines))
	for _, m := range s.Machines {
		if !m.Held {
			s.uids[m.UID] = true
		}
	}
}

func (s *state) addToken(id string, t token, now time.Time) error {
	if len(s.Tokens) >= maxTokens {
		maps.DeleteFunc(s.Tokens, func(_ string, t token) bool { return t.state(now) != stateOpen })
	}
	if len(s.Tokens) >= maxTokens {
		return reject(codes.ResourceExhausted, "too_many", "revoke some with 'isthmus machine token revoke', or wait until they expire",
			"the limit of %d unused enrollment tokens is reached", maxTokens)
	}
	s.Tokens[id] = t
	return nil
}

const newToken = "create a new one where the control plane is administered: isthmus machine token create"

// admit returns an error unless a request may enroll its machine. repeated is true if it has already done so.
func (s *state) admit(r *adminpb.EnrollRequest, now time.Time) (repeated bool, err error) {
	name, secret, id := r.GetMachine().GetName(), r.GetMachine().GetSecret(), r.GetTokenId()
	if !mesh.IsLabel(name) || len(secret) != secretBytes {
		return false, reject(codes.InvalidArgument, "invalid", "choose a name of at most 63 characters from a-z, 0-9 and '-'", "invalid machine name %.80q or secret", name)
	}
	known, exists := s.Machines[name]
	same := exists && known.Secret.matches(secret)
	if same && known.Token == id {
		return true, nil
	}
	t, ok := s.Tokens[id]
	if !ok || !t.Secret.matches(r.GetTokenSecret()) {
		return false, reject(codes.Unauthenticated, "token_unknown", newToken, "the enrollment token is unknown, or expired more than a day ago")
	}
	switch t.state(now) {
	case stateUsed:
		return false, reject(codes.Unauthenticated, "token_used", "a token enrolls one machine; "+newToken, "enrollment token %s was already used by machine %s", id, t.UsedBy)
	case stateRevoked:
		return false, reject(codes.Unauthenticated, "token_revoked", newToken, "enrollment token %s was revoked", id)
	case stateExpired:
		return false, reject(codes.Unauthenticated, "token_expired", newToken, "enrollment token %s expired at %s", id, t.Expires.UTC().Format(time.RFC3339))
	}
	replaces := exists && known.Secret.matches(r.GetReplaces())
	switch {
	case slices.Contains(t.Barred, name):
		return false, reject(codes.Unauthenticated, "token_revoked", newToken, "enrollment token %s was revoked for machine %s", id, name)
	case t.MaxMachines > 0 && known.Token != id && s.machinesByToken()[id] >= t.MaxMachines:
		return false, reject(codes.ResourceExhausted, "too_many", "wait until enrollments expire, revoke machines that are gone, or "+newToken,
			"enrollment token %s has reached its limit of %d machines", id, t.MaxMachines)
	case replaces && (known.Role != t.Role || known.Namespace != t.Namespace || known.Account != t.Account):
		return false, reject(codes.FailedPrecondition, "token_mismatch", "create a token for that identity",
			"machine %s is enrolled with role %s as %s/%s, and the token is for another identity", name, known.role(), known.Namespace, known.Account)
	case exists && !same && !replaces: // with the same secret, it is an enrollment that the machine did not finish
		return false, reject(codes.AlreadyExists, "already_exists", "choose another --name, or remove the other one with: isthmus machine revoke "+name,
			"a machine named %s is already enrolled", name)
	case !exists && len(s.Machines) >= maxMachines:
		return false, reject(codes.ResourceExhausted, "too_many", "revoke machines that are gone with 'isthmus machine revoke'", "the limit of %d machines is reached", maxMachines)
	}
	return false, nil
}

// enroll uses the token of an admitted request. m has the fields that come from neither.
func (s *state) enroll(r *adminpb.EnrollRequest, m machine) {
	name, t := r.GetMachine().GetName(), s.Tokens[r.GetTokenId()]
	if t.MaxMachines == 0 {
		t.UsedBy = name
	}
	if known, ok := s.Machines[name]; ok && known.Secret.matches(r.GetReplaces()) && known.grant == t.grant {
		m.UID = known.UID // its workloads and their certificates stay valid
	}
	m.grant, m.Token, m.Secret, m.ExpireAfter = t.grant, r.GetTokenId(), hashOf(r.GetMachine().GetSecret()), t.ExpireAfter
	s.Tokens[m.Token], s.Machines[name] = t, m
}

// authenticate returns the machine that a credential belongs to.
func (s *state) authenticate(c *adminpb.MachineCredential) (machine, error) {
	m, ok := s.Machines[c.GetName()]
	if !ok || !m.Secret.matches(c.GetSecret()) {
		return machine{}, reject(codes.Unauthenticated, adminrpc.CodeNotEnrolled, "on the machine, enroll it again with a new token: isthmus machine enroll --replace --token -",
			"machine %.80q is not enrolled, or was revoked or has expired", c.GetName())
	}
	if m.Held { // Unavailable, so that the machine retries
		return machine{}, reject(codes.Unavailable, "restore_unconfirmed", "where the control plane is administered, run: isthmus cluster confirm",
			"the control plane was restored from a backup, and machine %q has not been confirmed", c.GetName())
	}
	return m, nil
}

// reject returns a gRPC error with a stable code and a hint.
func reject(kind codes.Code, code, fix, format string, args ...any) error {
	return hint.Wrap(hint.Code(status.Errorf(kind, format, args...), code), fix)
}
