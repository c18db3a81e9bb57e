package machines

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
)

const (
	// maxReusableTTL is the longest lifetime of a reusable token.
	maxReusableTTL = 90 * 24 * time.Hour
	// minExpireAfter is also how long a machine must be gone before another one of its group can take its name.
	minExpireAfter, defaultExpireAfter, maxExpireAfter = time.Minute, time.Hour, 30 * 24 * time.Hour
)

// reuse holds the limits of a reusable token. It is zero for a single-use token, which is also how 0.3.0 reads either.
type reuse struct {
	// MaxMachines is how many machines can be enrolled with the token at a time.
	MaxMachines int `json:"maxMachines,omitempty"`
	// ExpireAfter becomes machine.ExpireAfter.
	ExpireAfter int64 `json:"expireAfter,omitempty"`
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }

// reuseOf validates the limits in a request for a token.
func reuseOf(r *adminpb.CreateMachineTokenRequest) (reuse, error) {
	invalid := func(fix, format string, args ...any) (reuse, error) {
		return reuse{}, reject(codes.InvalidArgument, "usage", fix, format, args...)
	}
	const reusable = "for an autoscaling group, create a reusable token with --max-machines"
	ttl, after := r.GetTtlSeconds(), cmp.Or(r.GetExpireAfterSeconds(), seconds(defaultExpireAfter))
	if r.GetMaxMachines() == 0 {
		switch {
		case ttl < 1 || ttl > seconds(maxTTL):
			return invalid("create each token shortly before it is used; "+reusable, "the token's lifetime must be between 1s and 24h")
		case r.GetExpireAfterSeconds() != 0:
			return invalid(reusable, "only the enrollments of a reusable token expire")
		}
		return reuse{}, nil
	}
	switch {
	case r.GetGrant().GetRole() == string(mesh.EastWest):
		return invalid("create a single-use token for each", "east-west gateways cannot enroll with a reusable token")
	case r.GetMaxMachines() > maxMachines:
		return invalid("lower --max-machines", "a cluster can have at most %d machines", maxMachines)
	case ttl < 1 || ttl > seconds(maxReusableTTL):
		return invalid("change --ttl", "a reusable token's lifetime must be between 1s and 2160h (90 days)")
	case after < seconds(minExpireAfter) || after > seconds(maxExpireAfter):
		return invalid("change --expire-after", "enrollments must expire after between 1m and 720h (30 days)")
	}
	return reuse{MaxMachines: int(r.GetMaxMachines()), ExpireAfter: after}, nil
}

// machinesByToken counts the enrolled machines of each token.
func (s *state) machinesByToken() map[string]int {
	n := map[string]int{}
	for _, m := range s.Machines {
		n[m.Token]++
	}
	return n
}

// tokenLimits returns the lifetime and the machines of each reusable token that is in use.
func (s *state) tokenLimits() (readings []limits.Reading) {
	used := s.machinesByToken()
	for id, t := range s.Tokens {
		if t.MaxMachines == 0 || t.Revoked || used[id] == 0 {
			continue
		}
		name := fmt.Sprintf("%s for %s/%s", id, t.Namespace, t.Account)
		readings = append(readings,
			limits.ReusableToken.Until(name, t.Created, t.Expires), limits.TokenMachines.Of(name, int64(used[id]), int64(t.MaxMachines)))
	}
	return readings
}
